import EtcdWire
import MartletByteCoding
import MartletRaftCore

/// The traffic counters and round-trip times of the link to one peer.
struct PeerMeter {
    /// Whether the link is established.
    var isActive: Bool = false
    var sentBytes: UInt64 = 0
    var receivedBytes: UInt64 = 0
    /// The number of failed connection attempts, lost connections and dropped frames.
    var failures: UInt64 = 0
    var roundTrips = Histogram(from: 0.0001, doubled: 15)
    /// The most recent round-trip times on the current connection.
    var recentMicroseconds: [UInt64] = []
    /// The members that the peer heard at its latest echo on this connection, if it was the leader.
    var heardMembers: [MemberID]?
    /// The peer's latest report of its erasure.
    var erasure: MemberDetails.Erasure?

    private static let recentCount: ClosedRange<Int> = 3...8

    /// The shortest recent round-trip time, which reflects network distance rather than load.
    var roundTripMicroseconds: UInt64? {
        Self.recentCount.contains(recentMicroseconds.count) ? recentMicroseconds.min() : nil
    }

    mutating func addRoundTrip(nanoseconds: Int64) {
        roundTrips.add(Double(nanoseconds) / 1e9)
        recentMicroseconds =
            recentMicroseconds.suffix(Self.recentCount.upperBound - 1)
            + [UInt64(nanoseconds / 1_000)]
    }
}

/// A ping that the peer's process responds to. The request ends with the sender's store ID u64, if it
/// has one. A leader's response ends with the members that it hears (count u32, IDs × u64), so that
/// any member can tell an operator.
///
/// For the same reason, a report of the sender's erasure follows each request: the tag, applied index
/// u64, revision i64, flags u8 (1 full disk, 2 yielded files). It gets no response, except that 0.11.0
/// takes it for a request.
///
/// The kernel's own round-trip estimate is unsuitable: on a one-way connection it includes up to 40
/// ms of delayed acknowledgement.
enum PeerEcho {
    /// No other frame on an established link starts with this byte.
    private static let tag: UInt8 = 0xff

    static func isEcho(_ frame: [UInt8]) -> Bool { frame.first == tag }

    static func request(storeID: UInt64?) -> [UInt8] {
        var bytes: [UInt8] = [tag]
        if let storeID { bytes.append(littleEndian: storeID) }
        return bytes
    }

    static func storeID(in request: [UInt8]) -> UInt64? {
        try? request.dropFirst().parsed { reader throws(MalformedBytes) in try reader.integer() }
    }

    static func report(_ erasure: MemberDetails.Erasure) -> [UInt8] {
        var bytes: [UInt8] = [tag]
        bytes.append(littleEndian: erasure.appliedIndex)
        bytes.append(littleEndian: erasure.revision)
        bytes.append((erasure.isDiskFull ? 1 : 0) | (erasure.keepsYieldedFiles ? 2 : 0))
        return bytes
    }

    static func erasure(in report: [UInt8]) -> MemberDetails.Erasure? {
        try? report.dropFirst().parsed { reader throws(MalformedBytes) in
            let (index, revision, flags): (UInt64, Int64, UInt8) = (
                try reader.integer(), try reader.integer(), try reader.integer()
            )
            var erasure = MemberDetails.Erasure(
                appliedIndex: index, revision: revision, isDiskFull: flags & 1 != 0)
            erasure.keepsYieldedFiles = flags & 2 != 0
            return erasure
        }
    }

    static func response(heard members: [MemberID]?) -> [UInt8] {
        var bytes: [UInt8] = [tag]
        guard let members else { return bytes }
        bytes.append(littleEndian: UInt32(members.count))
        for member in members { bytes.append(littleEndian: member) }
        return bytes
    }

    static func heardMembers(in response: [UInt8]) -> [MemberID]? {
        try? response.dropFirst().parsed { reader throws(MalformedBytes) in
            try reader.list(elementBytes: 8) { reader throws(MalformedBytes) in
                try reader.integer(MemberID.self)
            }
        }
    }
}
