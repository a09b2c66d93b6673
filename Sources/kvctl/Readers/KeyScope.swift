import FoundationEssentials
import KVClient
import KVRollouts

/// The keys that a question about readers concerns, whether or not they exist.
enum KeyScope {
    case keys([Data])
    /// The keys in these ranges that pass the test.
    case ranges([KeyRange], where: (Data) -> Bool = { _ in true })

    /// Ranges within a reader's that cover all keys that it shares with the scope.
    func parts(in range: KeyRange) -> [KeyRange] {
        switch self {
        case .ranges(let ranges, _): return ranges.compactMap(range.intersection)
        case .keys(let keys):
            let own: [[UInt8]] = keys.map { [UInt8]($0) }.filter(range.contains)
            guard let first = own.min(by: { $0.lexicographicallyPrecedes($1) }),
                let last = own.max(by: { $0.lexicographicallyPrecedes($1) })
            else { return [] }
            return [first == last ? .key(first) : .range(first, last + [0])]
        }
    }

    /// Those of these keys that are in the scope.
    func filter(_ candidates: [Data]) -> [Data] {
        switch self {
        case .keys(let keys): candidates.isEmpty ? [] : candidates.filter(Set(keys).contains)
        case .ranges(let ranges, let isIncluded):
            candidates.filter { key in
                ranges.contains { $0.contains([UInt8](key)) } && isIncluded(key)
            }
        }
    }
}

extension KeyRange {
    /// Nil if no key is in both.
    func intersection(_ other: KeyRange) -> KeyRange? {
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
}
