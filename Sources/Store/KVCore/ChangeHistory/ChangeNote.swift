import MartletByteCoding

/// The author, time and reason of a change, where known. It is informational: correctness does not
/// depend on it.
public struct ChangeNote: Equatable, Sendable {
    /// The leader's timestamp, in milliseconds since 1970; 0 if unknown.
    public var time: UInt64 = 0
    /// The user name; empty while authentication is disabled.
    public var user: [UInt8] = []
    /// The client's address.
    public var address: [UInt8] = []
    /// The reason that the client gave.
    public var reason: [UInt8] = []
    /// Whether an application or an expiring lease made the change. Recorded from cluster version
    /// 6.
    public var isAutomatic = false
    /// The command that made a manual change. Recorded from cluster version 8.
    public var identity: ChangeIdentity?

    /// The bit of the stored time that holds `isAutomatic`.
    private static let automaticBit: UInt64 = 1 << 63
    /// The bit of the stored time that is set if an identity follows.
    private static let identityBit: UInt64 = 1 << 62

    /// Creates an empty note.
    public init() {}

    /// Creates a note from an entry's envelope, without an identity.
    init(of envelope: Envelope) {
        let extras = EntryExtras(decoding: envelope.extras)
        time = envelope.time
        user = [UInt8](envelope.user)
        address = extras.address
        reason = extras.reason ?? []
    }

    /// Appends the time as u64, then the user, address and reason, each prefixed with its length
    /// u16, and then the identity if there is one.
    func append(to bytes: inout [UInt8]) {
        var stored: UInt64 = time & ~Self.identityBit
        if isAutomatic { stored |= Self.automaticBit }
        if identity != nil { stored |= Self.identityBit }
        bytes.append(littleEndian: stored)
        for part in [user, address, reason] {
            bytes.append(littleEndian: UInt16(part.count))
            bytes += part
        }
        identity?.append(to: &bytes)
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let stored = try reader.integer(UInt64.self)
        time = stored & ~(Self.automaticBit | Self.identityBit)
        isAutomatic = stored & Self.automaticBit != 0
        func text(_ reader: inout ByteReader) throws(MalformedBytes) -> [UInt8] {
            [UInt8](try reader.bytes(Int(try reader.integer(UInt16.self))))
        }
        user = try text(&reader)
        address = try text(&reader)
        reason = try text(&reader)
        if stored & Self.identityBit != 0 { identity = try ChangeIdentity(&reader) }
    }
}
