/// A map sorted by key, which is the order in which templates print and iterate over it.
public struct Map {
    /// A map key.
    public enum Key: Hashable, Sendable {
        /// An integer key. Integers sort before strings.
        case integer(Int64)
        /// A string key, ordered bytewise.
        case text([UInt8])

        /// The key as a value.
        public var value: Value {
            switch self {
            case .integer(let number): .integer(number)
            case .text(let text): .text(text)
            }
        }
    }

    /// A key and its value.
    public typealias Entry = (key: Key, value: Value)

    /// Copy-on-write storage.
    private final class Storage {
        var entries: [Entry]
        var depth: Int
        let keyType: ValueType
        let valueType: ValueType

        init(_ entries: [Entry], depth: Int, keyType: ValueType, valueType: ValueType) {
            self.entries = entries
            self.depth = depth
            self.keyType = keyType
            self.valueType = valueType
        }
    }

    private var storage: Storage

    /// Creates a map. If a key is repeated, its last entry takes precedence.
    public init(
        _ entries: some Sequence<Entry> = [], keys: ValueType = .text, values: ValueType = .any
    ) {
        let sorted = entries.enumerated().sorted {
            $0.element.key == $1.element.key
                ? $0.offset < $1.offset : $0.element.key < $1.element.key
        }
        var unique: [Entry] = []
        unique.reserveCapacity(sorted.count)
        for (_, entry) in sorted {
            if unique.last?.key == entry.key { unique.removeLast() }
            unique.append(entry)
        }
        storage = Storage(
            unique, depth: 1 + unique.reduce(0) { max($0, $1.value.depth) }, keyType: keys,
            valueType: values)
    }

    /// The entries, sorted by key.
    public var entries: [Entry] { storage.entries }
    /// The Go type of the keys.
    public var keyType: ValueType { storage.keyType }
    /// The Go type of the values.
    public var valueType: ValueType { storage.valueType }
    var depth: Int { storage.depth }

    /// The index of a key, or its insertion point.
    private func insertionIndex(of key: Key) -> Int {
        var range = 0..<storage.entries.count
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            if storage.entries[middle].key < key {
                range = middle + 1..<range.upperBound
            } else {
                range = range.lowerBound..<middle
            }
        }
        return range.lowerBound
    }

    /// The value for a key; nil if it is absent.
    public subscript(key: Key) -> Value? {
        let place = insertionIndex(of: key)
        guard place < storage.entries.count, storage.entries[place].key == key else { return nil }
        return storage.entries[place].value
    }

    /// The value for a string key; nil if it is absent.
    public subscript(key: String) -> Value? { self[.text(Array(key.utf8))] }

    /// Inserts or replaces the value for a key.
    public mutating func set(_ value: Value, for key: Key) {
        if !isKnownUniquelyReferenced(&storage) {
            storage = Storage(
                storage.entries, depth: storage.depth, keyType: keyType, valueType: valueType)
        }
        let place = insertionIndex(of: key)
        if place < storage.entries.count, storage.entries[place].key == key {
            storage.entries[place].value = value
        } else {
            storage.entries.insert((key, value), at: place)
        }
        storage.depth = max(storage.depth, 1 + value.depth)
    }
}

extension Map.Key: Comparable {
    /// Orders integers first, then strings bytewise.
    public static func < (left: Map.Key, right: Map.Key) -> Bool {
        switch (left, right) {
        case (.integer(let left), .integer(let right)): left < right
        case (.integer, .text): true
        case (.text, .integer): false
        case (.text(let left), .text(let right)): left.lexicographicallyPrecedes(right)
        }
    }
}
