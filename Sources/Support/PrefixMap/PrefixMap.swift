/// A map from key prefixes to values with longest-prefix matching, so that a subtree can override
/// its parent's value.
///
/// Copying it takes constant time, and so does a lookup in an empty map.
public struct PrefixMap<Value> {
    /// A prefix with its value.
    public struct Entry {
        /// The key prefix; empty for all keys.
        public let prefix: [UInt8]
        /// The value for the keys under the prefix.
        public let value: Value
        /// The index of the entry with the longest proper prefix of this one; -1 for none.
        fileprivate var parent = -1
    }

    /// The entries, sorted by prefix.
    public private(set) var entries: [Entry] = []

    /// Creates an empty map.
    public init() {}

    /// Creates a map. If a prefix is repeated, its last value takes precedence.
    public init(_ values: some Sequence<(prefix: [UInt8], value: Value)>) {
        let all = Dictionary(values.map { ($0.prefix, $0.value) }, uniquingKeysWith: { $1 })
        entries = all.map { Entry(prefix: $0.key, value: $0.value) }
            .sorted { $0.prefix.lexicographicallyPrecedes($1.prefix) }
        updateParents()
    }

    /// Whether the map has no entries.
    @inlinable public var isEmpty: Bool { entries.isEmpty }

    /// Sets the value for a prefix; nil removes it.
    public mutating func set(_ value: Value?, for prefix: [UInt8]) {
        let index = countUpTo(prefix)
        if index > 0, entries[index - 1].prefix == prefix { entries.remove(at: index - 1) }
        if let value {
            entries.insert(Entry(prefix: prefix, value: value), at: countUpTo(prefix))
        }
        updateParents()
    }

    /// Recomputes the parents. In sorted order, an entry's parent always precedes it.
    private mutating func updateParents() {
        for index in entries.indices {
            var parent = index - 1
            while parent >= 0, !entries[index].prefix.starts(with: entries[parent].prefix) {
                parent = entries[parent].parent
            }
            entries[index].parent = parent
        }
    }

    /// The number of prefixes that sort before or equal to a key.
    private func countUpTo(_ key: [UInt8]) -> Int {
        var low = 0
        var high = entries.count
        while low < high {
            let middle = (low + high) / 2
            if key.lexicographicallyPrecedes(entries[middle].prefix) {
                high = middle
            } else {
                low = middle + 1
            }
        }
        return low
    }

    /// The entry with the longest prefix of a key.
    @inlinable
    public func entry(for key: some Collection<UInt8>) -> Entry? {
        isEmpty ? nil : findEntry(for: Array(key))
    }

    /// The entries of all prefixes of a key, the longest first.
    public func entries(for key: some Collection<UInt8>) -> some Sequence<Entry> {
        sequence(state: entry(for: key)) { [entries] next in
            guard let entry = next else { return nil }
            next = entry.parent >= 0 ? entries[entry.parent] : nil
            return entry
        }
    }

    @usableFromInline
    func findEntry(for key: [UInt8]) -> Entry? {
        // Any prefix of the key is either the last entry at or before the key, or an ancestor of
        // that entry.
        var index = countUpTo(key) - 1
        guard index >= 0 else { return nil }
        let prefix = entries[index].prefix
        var sharedCount = 0
        while sharedCount < min(prefix.count, key.count), prefix[sharedCount] == key[sharedCount] {
            sharedCount += 1
        }
        while index >= 0, entries[index].prefix.count > sharedCount {
            index = entries[index].parent
        }
        return index >= 0 ? entries[index] : nil
    }
}

extension PrefixMap: Sendable where Value: Sendable {}
extension PrefixMap.Entry: Sendable where Value: Sendable {}
