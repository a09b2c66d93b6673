import EtcdWire
import Glibc
import KVCore

/// Counts the subscribers whose status, `martlet/instances/NAME/RANGE`, reports a failure. It leaves
/// the instances of applications to `BlockedChangeCounts`.
enum FailedSubscribers {
    /// Statuses beyond either limit are not counted. Their traces use up half of each.
    private static let maxStatuses: Int64 = 20_000
    private static let maxBytes: Int = 4 << 20
    private static let slash: UInt8 = UInt8(ascii: "/")

    static func count(read: (_ start: [UInt8], _ end: [UInt8], _ limit: Int64) -> [KeyVersion])
        -> UInt64
    {
        let root: [UInt8] = ReservedKeys.instances
        var names: Set<ArraySlice<UInt8>> = []
        var bytes: Int = 0
        for status in read(root, root.dropLast() + [slash + 1], maxStatuses) {
            bytes += status.byteCount
            guard bytes <= maxBytes else { break }
            guard reportsFailure(status.value), let key = StatusKey(status.key[...]) else {
                continue
            }
            names.insert(key.name)
        }
        return UInt64(names.count)
    }

    /// It relies on how `KVRollouts.SubscriberStatus` writes its JSON, with the labels last. Parsing
    /// every status would hold up the event loop.
    private static func reportsFailure(_ status: [UInt8]) -> Bool {
        (status + [0]).withUnsafeBytes { bytes in
            guard let text = bytes.assumingMemoryBound(to: CChar.self).baseAddress,
                let failure = strstr(text, #""refusal":"#)
            else { return false }
            let isLabel: Bool = strstr(text, #""labels":"#).map { $0 < failure } ?? false
            return !isLabel && strstr(text, #""inApp":true"#) == nil
        }
    }
}
