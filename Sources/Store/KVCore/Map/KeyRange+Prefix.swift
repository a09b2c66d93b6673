/// Ranges in relation to key prefixes.
extension KeyRange {
    /// All keys that begin with a prefix.
    init(prefix: ArraySlice<UInt8>) {
        let end = prefix.lastIndex { $0 < 255 }.map { prefix[..<$0] + [prefix[$0] + 1] }
        self.init(key: prefix.isEmpty ? [0] : prefix, rangeEnd: end ?? [0])
    }

    /// Returns the range of suffixes of this range's keys that begin with `prefix`, or nil if none
    /// can.
    func suffixes(after prefix: [UInt8]) -> KeyRange? {
        let isInside = start.starts(with: prefix)
        guard isInside || (!isSingle && compareBytes(start, prefix[...]) < 0), !isEmpty else {
            return nil
        }
        var suffixes = self
        suffixes.start = isInside ? start.dropFirst(prefix.count) : []
        if case .before(let end) = bound {
            guard compareBytes(end, prefix[...]) > 0 else { return nil }
            suffixes.bound =
                end.starts(with: prefix) ? .before(end.dropFirst(prefix.count)) : .unbounded
        }
        return suffixes
    }

    /// A prefix that all keys of the range share.
    var commonPrefix: ArraySlice<UInt8> {
        switch bound {
        case .single: return start
        case .unbounded: return []
        case .before(let last):
            if KeyRange(prefix: start).end.reaches(end) { return start }
            return start.prefix(zip(start, last).prefix { $0 == $1 }.count)
        }
    }
}
