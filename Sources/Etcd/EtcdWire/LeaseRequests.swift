/// Formats a lease ID for display, as sixteen hexadecimal digits.
public func leaseText(_ id: Int64) -> String {
    let digits = String(UInt64(bitPattern: id), radix: 16)
    return String(repeating: "0", count: 16 - digits.count) + digits
}

/// `etcdserverpb.LeaseGrantRequest`.
public struct LeaseGrantRequest: Equatable, Sendable {
    /// The requested time to live, in seconds.
    public var ttl: Int64 = 0
    /// The requested lease ID; with 0, the server chooses one.
    public var id: Int64 = 0

    /// Creates an empty request.
    public init() {}

    /// Decodes a message, skipping unknown fields.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: ttl = try reader.readInt64(tag)
            case 2: id = try reader.readInt64(tag)
            default: try reader.skip(tag)
            }
        }
    }

    /// The number of bytes that `encode` appends.
    public var encodedSize: Int { WireWriter.int64Size(1, ttl) + WireWriter.int64Size(2, id) }

    /// Appends the encoded message.
    public func encode(into out: inout [UInt8]) {
        WireWriter.appendInt64(1, ttl, to: &out)
        WireWriter.appendInt64(2, id, to: &out)
    }
}

/// `etcdserverpb.LeaseRevokeRequest`.
public struct LeaseRevokeRequest: Equatable, Sendable {
    /// The lease to revoke.
    public var id: Int64 = 0

    /// Creates an empty request.
    public init() {}

    /// Decodes a message, skipping unknown fields.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: id = try reader.readInt64(tag)
            default: try reader.skip(tag)
            }
        }
    }

    /// The number of bytes that `encode` appends.
    public var encodedSize: Int { WireWriter.int64Size(1, id) }

    /// Appends the encoded message.
    public func encode(into out: inout [UInt8]) {
        WireWriter.appendInt64(1, id, to: &out)
    }
}

/// `etcdserverpb.LeaseKeepAliveRequest`.
public struct LeaseKeepAliveRequest: Equatable, Sendable {
    /// The lease to renew.
    public var id: Int64 = 0

    /// Creates an empty request.
    public init() {}

    /// Decodes a message, skipping unknown fields.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: id = try reader.readInt64(tag)
            default: try reader.skip(tag)
            }
        }
    }

    /// The number of bytes that `encode` appends.
    public var encodedSize: Int { WireWriter.int64Size(1, id) }

    /// Appends the encoded message.
    public func encode(into out: inout [UInt8]) {
        WireWriter.appendInt64(1, id, to: &out)
    }
}

/// `etcdserverpb.LeaseTimeToLiveRequest`.
public struct LeaseTimeToLiveRequest: Equatable, Sendable {
    /// The lease to query.
    public var id: Int64 = 0
    /// Whether to return the attached keys too.
    public var keys = false

    /// Creates an empty request.
    public init() {}

    /// Decodes a message, skipping unknown fields.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: id = try reader.readInt64(tag)
            case 2: keys = try reader.readBool(tag)
            default: try reader.skip(tag)
            }
        }
    }

    /// The number of bytes that `encode` appends.
    public var encodedSize: Int { WireWriter.int64Size(1, id) + WireWriter.boolSize(2, keys) }

    /// Appends the encoded message.
    public func encode(into out: inout [UInt8]) {
        WireWriter.appendInt64(1, id, to: &out)
        WireWriter.appendBool(2, keys, to: &out)
    }
}
