import EtcdWire
import KVCore

/// Who asked for a membership change. The leader records it in the entry, for the audit log.
struct ChangeAuthor {
    /// The fields that a follower appends to the request that it forwards. A leader of release
    /// 0.11.0 skips them, but would reject a longer peer message.
    private static let userField: UInt32 = 1_000
    private static let extrasField: UInt32 = 1_001

    /// Sequence 0 marks the leader's own promotion of a staging member.
    let origin: Origin
    var user: [UInt8] = []
    /// The encoded `EntryExtras`.
    var extras: [UInt8] = []

    /// Returns the request with this author. Empty fields are sent too, because the last
    /// occurrence counts, and the client may have sent its own.
    func appended(to body: [UInt8]) -> [UInt8] {
        var body: [UInt8] = body
        for (field, value) in [(Self.userField, user), (Self.extrasField, extras)] {
            WireWriter.appendMessageHead(field, size: value.count, to: &body)
            body += value
        }
        return body
    }
}

extension ChangeAuthor {
    /// Reads the author of a forwarded request, within the lengths that an entry can hold.
    init(origin: Origin, forwarded body: ArraySlice<UInt8>) throws(WireError) {
        self.init(origin: origin)
        var reader = WireReader(body)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case Self.userField: user = Array(try reader.readBytes(tag).prefix(Int(UInt16.max)))
            case Self.extrasField: extras = Array(try reader.readBytes(tag).prefix(Int(UInt16.max)))
            default: try reader.skip(tag)
            }
        }
    }
}
