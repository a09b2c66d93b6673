import EtcdWire
import KVCore
import MartletRaftCore

/// Sends the clients of a member that is behind (`LagMonitor`) elsewhere.
extension Replica {
    mutating func reviewLag() {
        guard lag.review(&node) else { return }
        watches.dismissAll(.memberBehind, node)
        // `WritePath.offer` refuses these, and all later writes.
        writes.sendUnsentWrites(&node)
    }

    /// Refuses the requests that would wait for this member to catch up.
    mutating func refuseWaitingReads() {
        if reads.pending.count > 0 { reads.failAll(node.lagRefusal, &node) }
        leases.refuseAwaitingApply(&node)
    }

    /// Whether a backup may take this member's state although its read round has failed. That is
    /// so when no member is known to have more, and when an operator must rescue this very state.
    public func allowsBackup(after failure: RequestFailure) -> Bool {
        if node.core.leader == nil && node.now >= lag.leaderKnownUntil { return true }
        if corruption.isAlarmed || node.restoreGate.mode != .open { return true }
        // A leader that cannot commit in its term confirms no reads.
        return node.core.isLeader && node.store.appliedIndex == node.core.commitIndex
            && failure.error != .tooManyRequests
    }

    /// How long a backup waits for its read round: long enough for an election.
    public var backupTimeoutMicroseconds: Microseconds {
        node.settings.raft.electionTimeoutMicroseconds * 5 / 2
    }
}
