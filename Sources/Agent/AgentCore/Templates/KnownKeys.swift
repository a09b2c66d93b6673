import KVClient
import TemplateFunctions

/// The parts of the store that templates ask for, as they were last heard of. A value: a template sees one state
/// while it renders.
struct KnownKeys: Sendable {
    private struct Range {
        /// In their order, for prefixes.
        var keys: [[UInt8]] = []
        var pairs: [[UInt8]: StoredPair] = [:]
    }

    /// What is known, by the prefix that is followed.
    private var ranges: [[UInt8]: Range] = [:]

    /// The prefixes that the agent has no permission to read.
    private var denied: Set<[UInt8]> = []

    /// Whether the store has refused to return this key or prefix.
    func isDenied(_ key: [UInt8]) -> Bool { denied.contains { key.starts(with: $0) } }

    /// The prefixes that have been read.
    var prefixes: Set<[UInt8]> { Set(ranges.keys) }

    /// The pair under a key, or that there is none; `notYet` if nobody has looked.
    func pair(under key: [UInt8]) -> Answer<StoredPair?> {
        guard let range = range(covering: key) else { return .notYet }
        return .known(range.pairs[key])
    }

    /// The pairs whose keys begin like this, in order.
    func pairs(startingWith prefix: [UInt8]) -> Answer<[StoredPair]> {
        guard let range = range(covering: prefix) else { return .notYet }
        let start = Self.place(of: prefix, in: range.keys)
        let found = range.keys[start...].prefix { $0.starts(with: prefix) }
        return .known(found.compactMap { range.pairs[$0] })
    }

    private func range(covering key: [UInt8]) -> Range? {
        ranges.first { key.starts(with: $0.key) }?.value
    }

    /// Where a key stands or would stand.
    private static func place(of key: [UInt8], in keys: [[UInt8]]) -> Int {
        var (low, high) = (0, keys.count)
        while low < high {
            let middle = (low + high) / 2
            if keys[middle].lexicographicallyPrecedes(key) {
                low = middle + 1
            } else {
                high = middle
            }
        }
        return low
    }

    // MARK: - News

    /// Takes in what was heard of a prefix, and names the keys that are different now.
    mutating func take(_ notice: RangeNotice, of prefix: [UInt8]) -> Set<[UInt8]> {
        switch notice {
        case .state(let pairs, _):
            let before = ranges[prefix]?.pairs ?? [:]
            var range = Range()
            for pair in pairs {
                let stored = StoredPair(pair)
                range.keys.append(stored.key)
                range.pairs[stored.key] = stored
            }
            ranges[prefix] = range
            denied.remove(prefix)
            let keys = Set(before.keys).union(range.pairs.keys)
            return keys.filter {
                before[$0]?.modificationRevision != range.pairs[$0]?.modificationRevision
            }
        case .changes(let events, _):
            var changed: Set<[UInt8]> = []
            for event in events {
                let pair = StoredPair(event.kv)
                change(pair.key, to: event.type == .put ? pair : nil, in: prefix)
                changed.insert(pair.key)
            }
            return changed
        case .interrupted(let error):
            if !error.mayPass { denied.insert(prefix) }
            return []
        case .resumed: return []
        }
    }

    private mutating func change(_ key: [UInt8], to pair: StoredPair?, in prefix: [UInt8]) {
        guard var range = ranges.removeValue(forKey: prefix) else { return }
        let wasThere = range.pairs[key] != nil
        range.pairs[key] = pair
        if wasThere != (pair != nil) {
            let place = Self.place(of: key, in: range.keys)
            if wasThere { range.keys.remove(at: place) } else { range.keys.insert(key, at: place) }
        }
        ranges[prefix] = range
    }

    /// Nobody asks for a prefix any more.
    mutating func forget(_ prefix: [UInt8]) {
        ranges[prefix] = nil
        denied.remove(prefix)
    }
}

extension StoredPair {
    fileprivate init(_ pair: Etcd.KeyValue) {
        self.init(
            key: Array(pair.key), value: Array(pair.value),
            creationRevision: UInt64(clamping: pair.createRevision),
            modificationRevision: UInt64(clamping: pair.modRevision))
    }
}
