import KVCore
import MartletBounds
import MartletRaftCore

/// The leader's side of leases: proposes their expiry, and checkpoints their remaining TTL.
///
/// Invariant: the clock runs only from the apply of this leader's no-op to the end of its term.
struct LeaseExpirer: ~Copyable {
    var clock = LeaseClock()
    /// For each lease, the unapplied entry that clears its checkpoint, and the arrival time of the
    /// latest renewal that waits for that entry.
    private var clearing: [Int64: (index: LogIndex, renewal: Microseconds)] = [:]
    /// When the clock started.
    private var startedAt: Microseconds = 0
    /// When this member applied the first entry of the current and of the previous term. The start
    /// of the process is treated as the start of a term.
    private var termStarts: (previous: Microseconds, current: Microseconds) = (0, 0)
    /// Whether each `LeaseShard` is still to be loaded into the clock; empty when none is.
    private var isUnloaded: [Bool] = []

    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        guard isActive(node) else { return .max }
        guard !isUnloaded.isEmpty else { return clock.nextDeadline }
        return min(clock.nextDeadline, node.now + Replica.backgroundStepMicroseconds)
    }

    private func isActive(_ node: borrowing NodeState) -> Bool {
        node.core.isLeader && clock.isRunning
    }

    mutating func termBegan(now: Microseconds) { termStarts = (termStarts.current, now) }

    /// Keeps a lease alive while its renewal is pending. This member's state may lag, so the
    /// permission is checked again before the renewal is acknowledged.
    mutating func hold(for read: LeaseRead, _ node: borrowing NodeState) {
        guard clock.isRunning,
            (try? node.store.checkRenewal(of: read.lease, by: read.principal)) != nil
        else { return }
        load(shard: LeaseShard.of(read.lease), node)
        clock.hold(read.lease, for: read.receivedAt, until: read.deadline.time)
    }

    mutating func stepDown() {
        clock.stop()
        clearing.removeAll()
    }

    /// Starts the clock once this term's no-op is applied, when all leases of earlier terms are
    /// known.
    mutating func start(_ node: borrowing NodeState) {
        clock.start(now: node.now, checkpointEvery: node.settings.leaseCheckpointMicroseconds)
        startedAt = node.now
        isUnloaded = Array(repeating: true, count: LeaseShard.count)
        loadNext(node)
    }

    /// Loads a bounded number of leases. None can expire within an election timeout of the start.
    private mutating func loadNext(_ node: borrowing NodeState) {
        var count = 0
        for shard in isUnloaded.indices {
            guard count < node.settings.workLimits.checkpointedLeases else {
                return Bound.leaseShards.reached()
            }
            count += load(shard: shard, node)
        }
        isUnloaded = []
    }

    /// Loads a shard's leases from earlier terms into the clock, and returns their number.
    @discardableResult
    mutating func load(shard: Int, _ node: borrowing NodeState) -> Int {
        guard !isUnloaded.isEmpty, isUnloaded[shard] else { return 0 }
        isUnloaded[shard] = false
        let leases = node.store.leases(inShard: shard)
        for lease in leases where clock.deadline(of: lease.id) == nil {
            let seconds = lease.remainingSeconds > 0 ? lease.remainingSeconds : lease.grantedSeconds
            clock.set(
                lease.id, grantedSeconds: lease.grantedSeconds,
                deadline: startedAt + microseconds(seconds)
                    + node.settings.raft.electionTimeoutMicroseconds,
                hasCheckpoint: lease.remainingSeconds > 0)
            // Each new leader restarts the TTL. If leaders change faster than the TTL, the lease
            // can expire only with a checkpoint.
            let previousTerm: Microseconds = termStarts.current - termStarts.previous
            if previousTerm < microseconds(seconds) + 2
                * node.settings.raft.electionTimeoutMicroseconds
            {
                clock.inherit(lease.id, promisedUntil: startedAt + microseconds(seconds))
            }
        }
        return leases.count
    }

    private func microseconds(_ seconds: Int64) -> Microseconds {
        Microseconds(seconds) * 1_000_000
    }

    mutating func leaseGranted(_ lease: LeaseInfo, _ node: borrowing NodeState) {
        clock.set(
            lease.id, grantedSeconds: lease.grantedSeconds,
            deadline: node.now + microseconds(lease.grantedSeconds), hasCheckpoint: false)
    }

    mutating func leaseEnded(_ lease: Int64) {
        clock.remove(lease)
        clearing[lease] = nil
    }

    mutating func leasesCheckpointed(_ checkpointed: [LeaseInfo]) {
        for lease in checkpointed where lease.remainingSeconds > 0 {
            clock.setCheckpoint(lease.id, isPresent: true)
        }
    }

    /// Proposes the expiry of due leases, many per entry, and any due checkpoints.
    mutating func expireIfDue(_ node: inout NodeState) {
        guard isActive(node) else { return }
        loadNext(node)
        proposeExpiry(
            of: clock.takeDue(now: node.now, limit: node.settings.workLimits.expiredLeases), &node)
        checkpointLeases(&node)
        checkpointWills(&node)
    }

    private mutating func proposeExpiry(of due: [Int64], _ node: inout NodeState) {
        guard !due.isEmpty else { return }
        let fitting = node.store.expiryBatchCount(due, within: node.settings.workLimits)
        for lease in due[fitting...] { clock.requeue(lease) }
        let ids = Array(due[..<fitting])
        let entry = node.makeEntry(
            .leaseExpiry, LeaseExpiry(term: node.core.term, ids: ids).encode()[...])
        guard case .accepted = node.proposeHere(entry) else {
            // A leadership transfer is in progress or too much is uncommitted, so retry shortly.
            for lease in ids { clock.requeue(lease) }
            return clock.pause(until: node.now + Self.expiryRetryMicroseconds)
        }
    }

    /// The delay before a rejected expiry is proposed again.
    static let expiryRetryMicroseconds: Microseconds = 100_000

    private mutating func checkpointLeases(_ node: inout NodeState) {
        let limit = node.settings.workLimits.checkpointedLeases
        record(clock.takeCheckpoint(now: node.now, limit: limit), &node)
    }

    private mutating func checkpointWills(_ node: inout NodeState) {
        let due: [Int64] = clock.willCheckpoints.takeDue(node)
        if !due.isEmpty { record(clock.checkpoint(of: due, now: node.now), &node) }
    }

    /// Proposes checkpoint entries with the remaining TTLs of leases.
    private mutating func record(
        _ checkpoint: [(lease: Int64, secondsLeft: Int64)], _ node: inout NodeState
    ) {
        let all = checkpoint.filter { lease, secondsLeft in
            guard let known = node.store.lease(lease), clearing[lease] == nil else { return false }
            return secondsLeft < known.grantedSeconds
        }
        let limit = node.settings.workLimits.checkpointedLeases
        for start in stride(from: 0, to: all.count, by: limit) {
            if start > 0 { Bound.recordedLeases.reached() }
            let part = all[start..<min(start + limit, all.count)]
            let items = part.map {
                LeaseCheckpoint.Item(id: $0.lease, remainingSeconds: $0.secondsLeft)
            }
            node.proposeInternal(.leaseCheckpoint, LeaseCheckpoint(items: items).encode())
            // From now on, a renewal must clear the checkpoint, whether or not it has been applied.
            for item in items { clock.setCheckpoint(item.id, isPresent: true) }
        }
    }

    /// Returns true once an entry that clears a lease's checkpoint is applied. This must precede a
    /// renewal, because the next leader would otherwise resume from the checkpoint.
    ///
    /// It then renews the lease for all waiting renewals. Otherwise, with high latency, each of
    /// them could find a new checkpoint at every attempt.
    mutating func clearCheckpoint(for read: LeaseRead, _ node: inout NodeState) -> Bool {
        let lease = read.lease
        if let (index, earlier) = clearing[lease] {
            let renewal = max(earlier, read.receivedAt)
            guard index <= node.store.appliedIndex else {
                clearing[lease] = (index, renewal)
                return false
            }
            clearing[lease] = nil
            clock.setCheckpoint(lease, isPresent: false)
            _ = clock.renew(lease, from: renewal, now: node.now)
            return true
        }
        return false
    }

    /// Proposes the entries that `clearCheckpoint` waits for, with many leases in each.
    mutating func proposeClearing(for reads: [LeaseRead], _ node: inout NodeState) {
        var renewals: [Int64: Microseconds] = [:]
        for read in reads where clearing[read.lease] == nil {
            renewals[read.lease] = max(renewals[read.lease] ?? 0, read.receivedAt)
        }
        let leases: [Int64] = renewals.keys.sorted()
        let limit: Int = node.settings.workLimits.checkpointedLeases
        for start in stride(from: 0, to: leases.count, by: limit) {
            let part: ArraySlice<Int64> = leases[start...].prefix(limit)
            let checkpoint = LeaseCheckpoint(
                items: part.map { LeaseCheckpoint.Item(id: $0, remainingSeconds: 0) })
            let entry: [UInt8] = node.makeEntry(.leaseCheckpoint, checkpoint.encode()[...])
            guard case .accepted(let index) = node.proposeHere(entry) else { return }
            for lease in part { clearing[lease] = (index, renewals[lease] ?? 0) }
        }
    }

    /// The sort key that orders leases by expiry on the leader's clock. Followers do not see
    /// renewals, so they order leases by granted TTL.
    var expiryOrder: @Sendable (LeaseInfo) -> Microseconds {
        { [items = clock.items] lease in
            items[lease.id]?.deadline ?? Microseconds(lease.grantedSeconds) * 1_000_000
        }
    }
}
