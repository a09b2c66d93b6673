import KVClient
import MartletTemplateFunctions

/// The cached key prefixes that templates read. It is a value type, so that a template sees one
/// consistent state while it renders.
struct KeyCache: Sendable {
    private struct Range {
        /// The keys in sorted order, for prefix queries.
        var keys: [[UInt8]] = []
        var pairs: [[UInt8]: StoredPair] = [:]
        var interruption: KVClientError?
    }

    /// The cached pairs, by watched prefix.
    private var ranges: [ArraySlice<UInt8>: Range] = [:]
    /// The distinct lengths of those prefixes, by which a key finds its range.
    private var prefixLengths: [Int] = []

    /// The prefixes that the agent has no permission to read.
    private var denied: Set<[UInt8]> = []

    /// Whether the store has denied permission to read the dependency's own prefix. The denial of a
    /// shorter prefix does not show that.
    func isDenied(_ dependency: TemplateDependency) -> Bool {
        dependency.prefix.map(denied.contains) ?? false
    }

    /// Why the cached keys of a dependency may be stale; nil while their watch runs.
    func interruption(of dependency: TemplateDependency) -> KVClientError? {
        dependency.prefix.flatMap { range(covering: $0)?.interruption }
    }

    /// The prefixes to watch for those that templates read: without overlap, unless the one that
    /// covers another is denied.
    func prefixesToWatch(for asked: Set<[UInt8]>) -> Set<[UInt8]> {
        let covering: Set<ArraySlice<UInt8>> = Set(asked.subtracting(denied).map { $0[...] })
        let lengths: [Int] = Set(covering.map(\.count)).sorted()
        return asked.filter { prefix in
            !lengths.contains { $0 < prefix.count && covering.contains(prefix[..<$0]) }
        }
    }

    func hasRead(_ prefix: [UInt8]) -> Bool { ranges[prefix[...]] != nil }

    /// The pair under a key, or nil if it does not exist; `notYet` if no prefix that covers it has
    /// been read.
    func pair(under key: [UInt8]) -> LookupResult<StoredPair?> {
        guard let range = range(covering: key) else { return .notYet }
        return .known(range.pairs[key])
    }

    /// The pairs under a key prefix, in order.
    func pairs(startingWith prefix: [UInt8]) -> LookupResult<[StoredPair]> {
        guard let range = range(covering: prefix) else { return .notYet }
        let start = Self.insertionIndex(of: prefix, in: range.keys)
        let found = range.keys[start...].prefix { $0.starts(with: prefix) }
        return .known(found.compactMap { range.pairs[$0] })
    }

    private func range(covering key: [UInt8]) -> Range? {
        // A denied prefix keeps its last keys, while a longer one may be current.
        var stale: Range?
        for length in prefixLengths where length <= key.count {
            guard let range = ranges[key[..<length]] else { continue }
            if range.interruption == nil { return range }
            stale = stale ?? range
        }
        return stale
    }

    /// The index of a key, or its insertion point.
    private static func insertionIndex(of key: [UInt8], in keys: [[UInt8]]) -> Int {
        var low = 0
        var high = keys.count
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

    // MARK: - Updates

    /// Applies an update of a prefix, and returns the keys that changed.
    mutating func apply(_ update: RangeUpdate, of prefix: [UInt8]) -> Set<[UInt8]> {
        switch update {
        case .state(let pairs, _):
            let before = ranges[prefix[...]]?.pairs ?? [:]
            var range = Range()
            for pair in pairs {
                let stored = StoredPair(pair)
                range.keys.append(stored.key)
                range.pairs[stored.key] = stored
            }
            ranges[prefix[...]] = range
            if !prefixLengths.contains(prefix.count) { prefixLengths.append(prefix.count) }
            denied.remove(prefix)
            let keys = Set(before.keys).union(range.pairs.keys)
            // After a restore, one revision can have another value.
            return keys.filter {
                before[$0]?.modificationRevision != range.pairs[$0]?.modificationRevision
                    || before[$0]?.value != range.pairs[$0]?.value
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
            if !error.isRetryable { denied.insert(prefix) }
            ranges[prefix[...]]?.interruption = error
            return []
        case .resumed:
            ranges[prefix[...]]?.interruption = nil
            return []
        }
    }

    private mutating func change(_ key: [UInt8], to pair: StoredPair?, in prefix: [UInt8]) {
        guard var range = ranges.removeValue(forKey: prefix[...]) else { return }
        let wasThere = range.pairs[key] != nil
        range.pairs[key] = pair
        if wasThere != (pair != nil) {
            let place = Self.insertionIndex(of: key, in: range.keys)
            if wasThere { range.keys.remove(at: place) } else { range.keys.insert(key, at: place) }
        }
        ranges[prefix[...]] = range
    }

    /// Drops a prefix that no template reads any longer.
    mutating func forget(_ prefix: [UInt8]) {
        ranges[prefix[...]] = nil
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
