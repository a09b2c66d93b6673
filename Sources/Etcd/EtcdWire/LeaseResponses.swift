/// `etcdserverpb.LeaseGrantResponse`.
public enum LeaseGrantResponse {
    /// Appends a response with the granted lease ID and its time to live in seconds.
    @inlinable
    public static func append(
        _ header: ResponseHeader, id: Int64, ttl: Int64, to out: inout [UInt8]
    ) {
        header.appendField(to: &out)
        WireWriter.appendInt64(2, id, to: &out)
        WireWriter.appendInt64(3, ttl, to: &out)
    }
}

/// `etcdserverpb.LeaseRevokeResponse`.
public enum LeaseRevokeResponse {
    /// Appends the encoded message.
    @inlinable
    public static func append(_ header: ResponseHeader, to out: inout [UInt8]) {
        header.appendField(to: &out)
    }
}

/// `etcdserverpb.LeaseKeepAliveResponse`.
public enum LeaseKeepAliveResponse {
    /// Appends the encoded message. `ttl` is in seconds, and 0 if the lease does not exist.
    public static func append(
        _ header: ResponseHeader, id: Int64, ttl: Int64, to out: inout [UInt8]
    ) {
        let size =
            header.fieldSize + WireWriter.int64Size(2, id) + WireWriter.int64Size(3, ttl)
        FieldBuffer.append(byteCount: size, to: &out) { buffer in
            header.writeField(to: &buffer)
            buffer.write(2, id)
            buffer.write(3, ttl)
        }
    }
}

/// `etcdserverpb.LeaseTimeToLiveResponse`: the ID and TTLs, then each attached key.
public enum LeaseTimeToLiveResponse {
    /// Appends the header, the ID and the TTLs in seconds. `ttl` is the remaining time, or -1 if
    /// the lease does not exist.
    @inlinable
    public static func append(
        _ header: ResponseHeader, id: Int64, ttl: Int64, grantedTTL: Int64, to out: inout [UInt8]
    ) {
        header.appendField(to: &out)
        WireWriter.appendInt64(2, id, to: &out)
        WireWriter.appendInt64(3, ttl, to: &out)
        WireWriter.appendInt64(4, grantedTTL, to: &out)
    }

    /// Appends one element of `keys`.
    @inlinable
    public static func appendKey(_ key: UnsafeRawBufferPointer, to out: inout [UInt8]) {
        WireWriter.appendPresentBytes(5, key, to: &out)
    }
}

/// `etcdserverpb.LeaseLeasesResponse`: the header, then each lease.
public enum LeaseLeasesResponse {
    /// Appends the header.
    @inlinable
    public static func append(_ header: ResponseHeader, to out: inout [UInt8]) {
        header.appendField(to: &out)
    }

    /// Appends one element of `leases`.
    @inlinable
    public static func appendLease(id: Int64, to out: inout [UInt8]) {
        WireWriter.appendMessageHead(2, size: WireWriter.int64Size(1, id), to: &out)
        WireWriter.appendInt64(1, id, to: &out)
    }
}
