/// The keys that a request applies to.
public enum KeyRange: Hashable, Sendable {
    /// One key.
    case key([UInt8])
    /// All keys with this prefix.
    case prefix([UInt8])
    /// This key and all greater ones.
    case from([UInt8])
    /// The half-open interval from the first key to the second.
    case range([UInt8], [UInt8])

    /// The request's `key` field.
    public var start: [UInt8] {
        switch self {
        case .key(let key), .range(let key, _): key
        case .prefix(let key), .from(let key): key.isEmpty ? [0] : key
        }
    }

    /// The request's `range_end` field: empty for one key, and `\0` for no upper bound.
    public var end: [UInt8] {
        switch self {
        case .key: []
        case .from: [0]
        case .range(_, let end): end
        case .prefix(let prefix): Self.prefixEnd(prefix)
        }
    }

    /// The smallest key that is greater than all keys with this prefix, or `\0` (no upper bound) if
    /// there is none.
    public static func prefixEnd(_ prefix: [UInt8]) -> [UInt8] {
        var end = prefix
        while let last = end.last {
            guard last == 0xff else {
                end[end.count - 1] = last + 1
                return end
            }
            end.removeLast()
        }
        return [0]
    }
}
