import FoundationEssentials
import KVClient
import KVRollouts

/// The keys that a command or a question concerns, whether or not they exist.
package enum KeyScope {
    case keys(Set<Data>)
    /// The keys in these ranges that pass the test.
    case ranges([KeyRange], where: (Data) -> Bool = { _ in true })

    private static let maxSingleKeys: Int = 8

    init(_ ranges: [KeyRange]) {
        let keys: Set<Data> = Set(ranges.filter(\.end.isEmpty).map { Data($0.start) })
        let wider: [KeyRange] = ranges.filter { !$0.end.isEmpty }
        guard !wider.isEmpty else {
            self = .keys(keys)
            return
        }
        self = .ranges(wider + KeyScope.keys(keys).parts(in: .prefix([]))) { key in
            keys.contains(key) || wider.contains { $0.contains([UInt8](key)) }
        }
    }

    /// Ranges within another one that cover all keys that it shares with the scope.
    package func parts(in range: KeyRange) -> [KeyRange] {
        switch self {
        case .ranges(let ranges, _): return ranges.compactMap(range.intersection)
        case .keys(let keys):
            let own: [[UInt8]] = keys.map { [UInt8]($0) }.filter(range.contains).sorted {
                $0.precedes($1)
            }
            // A user may have the permissions for only these keys.
            guard own.count > Self.maxSingleKeys else { return own.map(KeyRange.key) }
            return [.range(own[0], own[own.count - 1] + [0])]
        }
    }

    package func contains(_ key: Data) -> Bool {
        switch self {
        case .keys(let keys): keys.contains(key)
        case .ranges(let ranges, let isIncluded):
            ranges.contains { $0.contains([UInt8](key)) } && isIncluded(key)
        }
    }
}

extension KeyRange {
    /// Nil if no key is in both.
    package func intersection(_ other: KeyRange) -> KeyRange? {
        if case .key(let key) = self { return other.contains(key) ? self : nil }
        if case .key(let key) = other { return contains(key) ? other : nil }
        let first: [UInt8] = start.lexicographicallyPrecedes(other.start) ? other.start : start
        // An end of `\0` means no end.
        let ends: [[UInt8]] = [end, other.end].filter { $0 != [0] }
        guard let last = ends.min(by: { $0.lexicographicallyPrecedes($1) }) else {
            return .from(first)
        }
        return first.lexicographicallyPrecedes(last) ? .range(first, last) : nil
    }

    /// The parts before and after the keys with a prefix.
    func removing(prefix: [UInt8]) -> [KeyRange] {
        [.range([0], prefix), .from(KeyRange.prefixEnd(prefix))].compactMap(intersection)
    }
}
