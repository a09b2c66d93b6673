import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore

/// Requests compactions, and frees compacted history in bounded steps. `AutoCompactionPolicy` is
/// its policy.
///
/// Invariant: a leader has at most one compaction for retention or space in flight.
struct Compactor: ~Copyable {
    private var policy: AutoCompactionPolicy
    /// The index of the last proposed compaction. No other is proposed until it is applied.
    private var proposedAt: LogIndex = 0
    /// Whether compacted history is still in memory.
    private(set) var isTrimming: Bool = false

    init(_ policy: HistorySettings) { self.policy = AutoCompactionPolicy(policy) }

    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        var deadline = policy.nextSample
        if node.store.logicalBytes > node.settings.history.memoryBudgetBytes {
            deadline = min(deadline, policy.nextMemoryReview)
        }
        return isTrimming ? min(deadline, node.now + Replica.backgroundStepMicroseconds) : deadline
    }

    /// Whether there is memory for a write. Compacts first if the write would exceed the quota.
    @inline(__always)
    mutating func admitWrite(byteCount: Int, _ node: inout NodeState) -> Bool {
        let bytes = UInt64(node.core.uncommittedBytes + byteCount)
        if node.store.logicalBytes + bytes > node.store.versionRecord.quotaBytes {
            compactIfDue(adding: bytes, &node)
        }
        return !isTrimming || policy.admitWhileTrimming(byteCount)
    }

    /// Samples the current revision, and proposes a compaction if this member is the leader and one
    /// is due.
    mutating func compactIfDue(adding bytes: UInt64 = 0, _ node: inout NodeState) {
        policy.sample(node.store.revision, now: node.now)
        guard node.core.isLeader, node.store.appliedTerm == node.core.term,
            node.store.appliedIndex >= proposedAt,
            let (revision, reason) = policy.target(in: node.store, adding: bytes, now: node.now)
        else { return }
        let entry = node.makeEntry(.compact, Self.compaction(to: revision)[...])
        guard case .accepted(let index) = node.proposeHere(entry) else { return }
        proposedAt = index
        reportCompaction(to: revision, reason, &node)
    }

    /// Requests a compaction if this member is short of memory. Memory limits differ between
    /// members, so followers do this too.
    mutating func compactForMemory(_ node: inout NodeState, _ corruption: borrowing CorruptionGuard)
    {
        let pause = node.settings.raft.electionTimeoutMicroseconds
        guard
            let revision = policy.targetForMemory(
                in: node.store, now: node.now, retryAfter: pause),
            node.core.leader != nil, !node.log.isDiskFull, !corruption.isAlarmed
        else { return }
        node.proposeInternal(.compact, Self.compaction(to: revision))
        reportCompaction(to: revision, .memory, &node)
    }

    private static func compaction(to revision: Int64) -> [UInt8] {
        var request = CompactionRequest()
        request.revision = revision
        var body: [UInt8] = []
        request.encode(into: &body)
        return body
    }

    private func reportCompaction(
        to revision: Int64, _ reason: Compaction.Reason, _ node: inout NodeState
    ) {
        node.effects.append(
            .compacting(
                Compaction(
                    revision: revision, reason: reason, logicalBytes: node.store.logicalBytes,
                    quotaBytes: node.store.versionRecord.quotaBytes)))
    }

    mutating func compactionApplied() { isTrimming = true }

    /// Frees compacted history in bounded steps.
    mutating func trimHistory(_ node: inout NodeState) {
        guard isTrimming, !node.backgroundApply.isRunning else { return }
        switch node.store.compactStep(budget: node.settings.workLimits.trimmedVersions) {
        case .finished:
            isTrimming = false
            policy.bytesWhileTrimming = 0
        case .more, .heldByView: break
        }
    }
}
