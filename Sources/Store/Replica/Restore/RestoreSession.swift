import MartletDurableLog
import MartletRaftCore

/// Runs a `RestoreArbiter` against a replica and its disk, in the server and in the simulator.
///
/// Each step is atomic for the replica, including its write of the record. The record changes a few
/// times for each initial member and never under ordinary load, so the write is synchronous.
package struct RestoreSession {
    /// The input of a step, besides the replica's state.
    package enum Input: Sendable {
        case poll
        /// The record of the initial member at this position.
        case record(RestoreRecord, from: Int)
        /// The cluster of the initial member at this position, which has no record.
        case cluster(UInt64, from: Int)
        /// A member without data requests to join the side with this cluster ID.
        case admission(clusterID: UInt64, member: MemberID)
    }

    package private(set) var arbiter: RestoreArbiter
    /// The record as it is on disk.
    package private(set) var durable: RestoreRecord
    /// The index up to which the log has no client entry.
    private var scannedIndex: LogIndex = 0

    /// - Parameter source: the cluster that this member fences, if any.
    package init(
        _ record: RestoreRecord, startupDeadline: Microseconds, superseding source: UInt64? = nil
    ) {
        arbiter = RestoreArbiter(record, startupDeadline: startupDeadline, superseding: source)
        durable = record
    }

    /// Handles an input and sets the replica's gate, whose effects follow with its next event.
    ///
    /// - Returns: The record to send to other members, or nil if an admission is denied.
    package mutating func step(
        _ input: Input, replica: inout Replica, disk: inout some Disk, now: Microseconds
    ) throws(LogError) -> RestoreRecord? {
        observe(replica)
        var isGranted = true
        switch input {
        case .poll: break
        case .record(let record, let index): arbiter.receive(record, from: index)
        case .cluster(let clusterID, let index): arbiter.receive(clusterID: clusterID, from: index)
        case .admission(let clusterID, let member):
            isGranted = clusterID == durable.clusterID && arbiter.admit(member, now: now)
        }
        try publish(to: &replica, &disk, now: now)
        if durable.phase == .stopped {
            observe(replica)
            arbiter.concludeStop()
            try publish(to: &replica, &disk, now: now)
        }
        return isGranted ? durable : nil
    }

    private mutating func publish(
        to replica: inout Replica, _ disk: inout some Disk, now: Microseconds
    ) throws(LogError) {
        replica.setRestoreGate(arbiter.gate(now: now), now: now)
        guard arbiter.record != durable else { return }
        try arbiter.record.save(to: &disk)
        durable = arbiter.record
    }

    private mutating func observe(_ replica: borrowing Replica) {
        var hasClientEntry = arbiter.record.hasClientWrites
        if !hasClientEntry {
            // A founder must assume that entries compacted before this scan included client writes.
            // Other members start from a snapshot, and learn about client writes from their side.
            hasClientEntry = replica.hasClientEntry(after: scannedIndex) ?? durable.isFounder
            scannedIndex = replica.node.core.commitIndex
        }
        arbiter.observe(
            hasClientEntry: hasClientEntry, joined: replica.joinedMembers,
            removed: replica.node.store.removedMemberIDs)
    }
}
