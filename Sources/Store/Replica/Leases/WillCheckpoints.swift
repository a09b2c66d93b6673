import KVCore
import MartletBounds
import MartletRaftCore

/// Schedules the checkpoints of leases with a last will. A last will must run on time, so a leader
/// change may add only a twentieth of the shortest such TTL, or one second.
///
/// A round visits these leases shard by shard, in steps, when a term begins and when a
/// checkpoint is due.
struct WillCheckpoints {
    private struct Round {
        let startedAt: Microseconds
        /// False if the round only looks for the shortest TTL.
        let isRecording: Bool
        var shard: Int = 0
    }

    private static let shareOfTTL: Microseconds = 20

    private var round: Round?
    /// When the round continues.
    private var nextStep: Microseconds = .max
    /// `.max` while there are no wills.
    private var nextCheckpoint: Microseconds = .max
    /// Whether the wills of earlier terms have had their round.
    private var hasPlanned: Bool = false

    var nextDeadline: Microseconds { round == nil ? nextCheckpoint : nextStep }

    /// Schedules the next checkpoint early enough for a lease with a last will.
    mutating func include(
        _ lease: Int64, from start: Microseconds? = nil, _ node: borrowing NodeState
    ) {
        guard let seconds = node.store.lease(lease)?.grantedSeconds else { return }
        let share: Microseconds = Microseconds(seconds) * 1_000_000 / Self.shareOfTTL
        nextCheckpoint = min(nextCheckpoint, (start ?? node.now) + max(share, 1_000_000))
    }

    /// Takes a step, if one is due. Returns the leases whose remaining time is to be recorded now.
    mutating func takeDue(_ node: borrowing NodeState) -> [Int64] {
        guard var current = round.take() ?? beginRound(node) else { return [] }
        var leases: [Int64] = []
        while current.shard < LeaseShard.count,
            leases.count < node.settings.workLimits.checkpointedLeases
        {
            leases += node.store.leasesWithWills(inShard: current.shard)
            current.shard += 1
        }
        for lease in leases { include(lease, from: current.startedAt, node) }
        if current.shard < LeaseShard.count {
            Bound.willShards.reached()
            round = current
            nextStep = node.now + Replica.backgroundStepMicroseconds
        }
        return current.isRecording ? leases : []
    }

    private mutating func beginRound(_ node: borrowing NodeState) -> Round? {
        let isDue: Bool = node.now >= nextCheckpoint
        guard isDue || !hasPlanned else { return nil }
        hasPlanned = true
        if isDue { nextCheckpoint = .max }
        return Round(startedAt: node.now, isRecording: isDue)
    }
}
