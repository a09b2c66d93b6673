import MartletRaftCore

/// Checks the lease guarantees that clients rely on.
///
/// A lease never expires before its TTL has passed on the fastest clock of the run, measured from
/// when the last acknowledged renewal was sent. An ended lease is never renewed, and a live lease
/// is never reported as missing.
struct LeaseOracle {
    private struct Lease {
        var seconds: Int64
        /// When the grant was committed.
        var grantedAt: Microseconds
        /// When the last acknowledged renewal was sent.
        var renewedAt: Microseconds
        /// The latest time at which the TTL may have been reset: the commit of the grant, or the
        /// end of the last renewal request, whatever its outcome.
        var openUntil: Microseconds
        var endedAt: Microseconds?
    }
    private var leases: [Int64: Lease] = [:]
    private let driftPerMillion: UInt64
    private var leaderJumps: [(time: Microseconds, ahead: Microseconds)] = []

    init(driftPerMillion: UInt64) { self.driftPerMillion = driftPerMillion }

    /// Only a leader measures leases. A jump of its clock shortens the running TTLs by that much,
    /// also for its successors, through a checkpoint.
    mutating func leaderClockJumped(ahead: Microseconds, now: Microseconds) {
        leaderJumps.append((now, ahead))
    }

    /// The live leases, in ascending order.
    var live: [Int64] { leases.keys.filter { leases[$0]!.endedAt == nil }.sorted() }

    /// Returns the most recently granted leases, including ended ones, in ascending order.
    func recent(_ count: Int) -> [Int64] { Array(leases.keys.sorted().suffix(count)) }

    /// Returns the time by which all leases must have expired if none is renewed. A leader may
    /// start each TTL as late as `latestStart`, and may have the slowest clock of the run.
    func lastEnd(latestStart: Microseconds) -> Microseconds {
        leases.values.filter { $0.endedAt == nil }.map { lease in
            let time = Microseconds(lease.seconds) * 1_000_000
            return max(lease.renewedAt, lease.openUntil, latestStart) + time
                + time / 1_000_000 * (driftPerMillion * 1_000_000 / (1_000_000 - driftPerMillion))
        }.max() ?? 0
    }

    // MARK: - Committed entries

    mutating func granted(
        _ lease: Int64, seconds: Int64, invokedAt: Microseconds, now: Microseconds
    ) {
        leases[lease] = Lease(
            seconds: seconds, grantedAt: now, renewedAt: invokedAt, openUntil: now)
    }

    mutating func revoked(_ lease: Int64, now: Microseconds) { leases[lease]?.endedAt = now }

    mutating func expired(_ lease: Int64, now: Microseconds) throws(Violation) {
        guard let known = leases[lease] else { return }
        leases[lease]!.endedAt = now
        let fastest =
            Microseconds(known.seconds) * 1_000_000 * 1_000_000 / (1_000_000 + driftPerMillion)
        let skipped: Microseconds = leaderJumps.reduce(0) {
            $0 + ($1.time >= known.renewedAt ? $1.ahead : 0)
        }
        Check.leaseExpiry.decided()
        guard
            now + 1_000 >= known.renewedAt + fastest
                || Exemption.earlyExpiryWithClockJumps.applies(
                    if: now + 1_000 + skipped >= known.renewedAt + fastest)
        else {
            throw Violation(
                "LeaseOracle",
                """
                lease \(lease) of \(known.seconds) s expired \
                \((now - known.renewedAt) / 1_000) ms after its renewal was sent
                """)
        }
    }

    // MARK: - Responses

    /// Records that a renewal request has succeeded, failed or been abandoned.
    mutating func renewalEnded(_ lease: Int64, now: Microseconds) {
        leases[lease]?.openUntil = now
    }

    /// Checks the response to a renewal.
    mutating func renewed(
        _ lease: Int64, seconds: Int64, invokedAt: Microseconds
    ) throws(Violation) {
        guard let known = leases[lease] else {
            guard seconds <= 0 else {
                throw Violation("LeaseOracle", "lease \(lease) was renewed but never granted")
            }
            return
        }
        if seconds <= 0 {
            try checkGone(lease, known)
            return
        }
        if let ended = known.endedAt, ended < invokedAt {
            throw Violation("LeaseOracle", "lease \(lease) was renewed after it ended")
        }
        guard seconds == known.seconds else {
            throw Violation(
                "LeaseOracle", "lease \(lease) of \(known.seconds) s was renewed for \(seconds) s")
        }
        leases[lease]!.renewedAt = max(known.renewedAt, invokedAt)
    }

    /// Checks the response to a time-to-live request.
    func reported(
        _ lease: Int64, secondsLeft: Int64, granted: Int64, invokedAt: Microseconds
    ) throws(Violation) {
        guard let known = leases[lease] else {
            guard secondsLeft == -1 else {
                throw Violation("LeaseOracle", "lease \(lease) was never granted, but has a TTL")
            }
            return
        }
        if secondsLeft == -1 {
            try checkGone(lease, known)
            return
        }
        if let ended = known.endedAt, ended < invokedAt {
            throw Violation("LeaseOracle", "lease \(lease) has a TTL after it ended")
        }
        guard granted == known.seconds else {
            throw Violation(
                "LeaseOracle",
                "lease \(lease) of \(known.seconds) s is reported with \(granted) s granted")
        }
    }

    /// Checks the response to a request for the list of leases.
    func listed(_ listed: [Int64], invokedAt: Microseconds) throws(Violation) {
        guard Set(listed).count == listed.count else {
            throw Violation("LeaseOracle", "a lease is listed twice")
        }
        for lease in listed {
            guard let known = leases[lease], (known.endedAt ?? .max) >= invokedAt else {
                throw Violation("LeaseOracle", "lease \(lease) is listed after it ended")
            }
        }
        for (lease, known) in leases where known.endedAt == nil && known.grantedAt < invokedAt {
            guard listed.contains(lease) else {
                throw Violation("LeaseOracle", "live lease \(lease) is not listed")
            }
        }
    }

    private func checkGone(_ lease: Int64, _ known: Lease) throws(Violation) {
        guard known.endedAt != nil else {
            throw Violation("LeaseOracle", "live lease \(lease) is reported as missing")
        }
    }
}
