import NIOCore

/// Timeouts for exchanges between members. They scale with the election timeout, so that every
/// exchange completes on a link whose round-trip time is below it.
struct PeerTimeouts: Sendable {
    var election = TimeAmount.seconds(1)

    /// The timeout for the TCP handshake, which takes one round trip.
    var connect: TimeAmount { scaled(2) }
    /// The timeout from an open connection to its first frame, including up to two round trips of
    /// TLS.
    var handshake: TimeAmount { scaled(5) }
    /// How long sent bytes may stay unacknowledged.
    var acknowledgement: TimeAmount { scaled(5) }
    /// How long an echo may be outstanding before the connection is replaced.
    var echo: TimeAmount { scaled(3) }
    /// How long a snapshot transfer may make no progress.
    var snapshot: TimeAmount { max(SnapshotFrames.progressTimeout, scaled(10)) }
    /// How long a joining member tries to reach its cluster, whose members may also be starting.
    var join: TimeAmount { max(.seconds(60), scaled(20)) }
    /// How long a joining member retries a peer that may not have applied its addition yet.
    var joinRejection: TimeAmount { scaled(5) }

    /// Returns the timeout from an open connection to the response to its first frame.
    func response(isSecure: Bool) -> TimeAmount { scaled(isSecure ? 4 : 2) }

    private func scaled(_ roundTrips: Int) -> TimeAmount { max(election, .seconds(1)) * roundTrips }
}
