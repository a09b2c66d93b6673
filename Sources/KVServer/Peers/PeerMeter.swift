/// What is counted of the link to one peer.
struct PeerMeter {
    var sentBytes: UInt64 = 0
    var receivedBytes: UInt64 = 0
    /// Attempts to connect, lost connections and dropped frames.
    var failures: UInt64 = 0
    var roundTrips = Histogram(from: 0.0001, doubled: 15)
    /// The latest round trips on the current connection.
    var recentMicroseconds: [UInt64] = []

    private static let recentCount: ClosedRange<Int> = 3...8

    /// The shortest recent round trip, which shows the distance rather than the load.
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

/// A question that a peer's process sends back as it came (`PeerAbilities.echoes`).
///
/// The kernel's own estimate of a round trip won't do: on a connection that is written to from one side
/// only, it has the 40 ms in it by which the other kernel may delay its acknowledgements.
enum PeerEcho {
    /// The first byte of no other frame on a link that is open.
    private static let tag: UInt8 = 0xff

    static let frame: [UInt8] = [tag]

    static func isEcho(_ frame: [UInt8]) -> Bool { frame.first == tag }
}
