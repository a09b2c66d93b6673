import EtcdWire

/// The numbers of applications whose instances report a stopped or a stalled rolling change, with
/// the keys `martlet/apps/NAME/stopped/ID` and `martlet/apps/NAME/stalled/ID`.
///
/// It skips all other keys, so an application takes about one lookup, however many instances it has.
struct BlockedChangeCounts {
    /// Applications that come later in key order are not counted.
    private static let maxLookups: Int = 5_000
    /// A key costs one more lookup for so many bytes.
    private static let keyBytesPerLookup: Int = 1_024
    private static let root: [UInt8] = ReservedKeys.start + "apps/".utf8
    private static let slash: UInt8 = UInt8(ascii: "/")

    private(set) var stopped: UInt64 = 0
    private(set) var stalled: UInt64 = 0

    init(firstKey: (_ start: [UInt8], _ end: [UInt8]) -> [UInt8]?) {
        let end: [UInt8] = Self.end(of: Self.root)
        var start: [UInt8] = Self.root
        var lookups: Int = 0
        while lookups < Self.maxLookups, let key = firstKey(start, end) {
            lookups += 1 + key.count / Self.keyBytesPerLookup
            start = count(key)
        }
    }

    /// Returns the next key that could change a count.
    private mutating func count(_ key: [UInt8]) -> [UInt8] {
        guard let nameEnd = key.dropFirst(Self.root.count).firstIndex(of: Self.slash) else {
            return key + [0]
        }
        let application = [UInt8](key[...nameEnd])
        let stalledPrefix: [UInt8] = application + "stalled/".utf8
        let stoppedPrefix: [UInt8] = application + "stopped/".utf8
        if key.starts(with: stalledPrefix) { stalled += 1 }
        if key.starts(with: stoppedPrefix) { stopped += 1 }
        return [stalledPrefix, stoppedPrefix].first { key.lexicographicallyPrecedes($0) }
            ?? Self.end(of: application)
    }

    private static func end(of directory: [UInt8]) -> [UInt8] {
        directory.dropLast() + [slash + 1]
    }
}
