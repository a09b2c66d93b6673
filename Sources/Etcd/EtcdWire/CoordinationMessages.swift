/// A `v3lockpb.LockRequest` or `v3electionpb.CampaignRequest`, read in place. `UnlockRequest` and
/// `LeaderRequest` have the same first field and no others.
public struct QueueRequest: Equatable, Sendable {
    /// The name of the lock or election; in an `UnlockRequest`, the key that holds the lock.
    public var name: ArraySlice<UInt8> = []
    /// The lease to attach the waiter's key to. With 0, the server grants its own lease.
    public var lease: Int64 = 0
    /// The value that a candidate proclaims when it is elected.
    public var value: ArraySlice<UInt8> = []

    /// Creates an empty request.
    public init() {}

    /// Decodes a message. Byte fields are slices of `bytes`.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: name = try reader.readBytes(tag)
            case 2: lease = try reader.readInt64(tag)
            case 3: value = try reader.readBytes(tag)
            default: try reader.skip(tag)
            }
        }
    }
}

/// `v3electionpb.LeaderKey`, read in place: the proof of leadership in an election.
public struct LeaderKey: Equatable, Sendable {
    /// The name of the election.
    public var name: ArraySlice<UInt8> = []
    /// The leader's key.
    public var key: ArraySlice<UInt8> = []
    /// The create revision of the leader's key.
    public var revision: Int64 = 0
    /// The lease that the leader's key is attached to.
    public var lease: Int64 = 0

    /// Creates an empty leader key.
    public init() {}

    /// Decodes a message. Byte fields are slices of `bytes`.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: name = try reader.readBytes(tag)
            case 2: key = try reader.readBytes(tag)
            case 3: revision = try reader.readInt64(tag)
            case 4: lease = try reader.readInt64(tag)
            default: try reader.skip(tag)
            }
        }
    }

    /// Appends the encoded message.
    public func encode(into out: inout [UInt8]) {
        WireWriter.appendBytes(1, name, to: &out)
        WireWriter.appendBytes(2, key, to: &out)
        WireWriter.appendInt64(3, revision, to: &out)
        WireWriter.appendInt64(4, lease, to: &out)
    }
}

/// `v3electionpb.ProclaimRequest`, read in place. `ResignRequest` is the same without a value.
public struct LeadershipRequest: Equatable, Sendable {
    /// The leader's key, or nil if the request omits it.
    public var leader: LeaderKey?
    /// The new value that the leader proclaims.
    public var value: ArraySlice<UInt8> = []

    /// Decodes a message. Byte fields are slices of `bytes`.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: leader = try LeaderKey(decoding: try reader.readBytes(tag))
            case 2: value = try reader.readBytes(tag)
            default: try reader.skip(tag)
            }
        }
    }
}
