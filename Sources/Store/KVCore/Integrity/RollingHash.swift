import MartletByteCoding

/// An incremental, order-sensitive 64-bit hash.
///
/// It detects accidental divergence of members and damaged blocks, but is not collision-resistant.
/// Its values are stored in logs and snapshots and exchanged between members. Any change to the
/// algorithm must therefore raise `LogFormat.version`, `PeerHello.version` and the versions of both
/// `SnapshotFormat`s, the container's and the content's.
package struct RollingHash: Equatable, Sendable {
    /// The hash so far.
    package private(set) var value: UInt64

    package init(_ value: UInt64 = 0x6d61_7274_6c65_7431) {
        self.value = value
    }

    /// Adds eight bytes.
    @inline(__always)
    mutating func combine(_ word: UInt64) {
        let product = (value ^ word).multipliedFullWidth(by: 0x9e37_79b9_7f4a_7c15)
        value = (product.high ^ product.low) &+ 0x2545_f491_4f6c_dd1d
    }

    /// Adds a number.
    @inline(__always)
    mutating func combine(_ number: Int64) {
        combine(UInt64(bitPattern: number))
    }

    /// The input size from which four lanes are used.
    private static var laneThreshold: Int { 64 }

    /// Adds bytes and their count.
    ///
    /// Each step depends on the previous multiplication. Long inputs therefore use four independent
    /// lanes, which are combined at the end. A 256-byte value takes a third of the time, and a put
    /// 2 to 9 % less CPU time on the members.
    package mutating func combine(_ bytes: UnsafeRawBufferPointer) {
        combine(UInt64(bytes.count))
        var offset = 0
        // Each load is within the buffer by the condition of its loop.
        if bytes.count >= Self.laneThreshold {
            var second = RollingHash(value ^ 1)
            var third = RollingHash(value ^ 2)
            var fourth = RollingHash(value ^ 3)
            while offset &+ 32 <= bytes.count {
                combine(bytes.integer(UInt64.self, at: offset))
                second.combine(bytes.integer(UInt64.self, at: offset &+ 8))
                third.combine(bytes.integer(UInt64.self, at: offset &+ 16))
                fourth.combine(bytes.integer(UInt64.self, at: offset &+ 24))
                offset &+= 32
            }
            combine(second.value)
            combine(third.value)
            combine(fourth.value)
        }
        while offset &+ 8 <= bytes.count {
            combine(bytes.integer(UInt64.self, at: offset))
            offset &+= 8
        }
        if offset < bytes.count { combine(bigEndianWord(of: bytes, at: offset).byteSwapped) }
    }

    /// Adds a version's revisions, lease, key and value.
    mutating func combine(_ version: VersionStorage) {
        combine(version.modRevision)
        combine(version.createRevision)
        combine(version.version)
        combine(version.lease)
        combine(UInt64(version.keyLength))
        version.withContents { combine($0) }
    }
}
