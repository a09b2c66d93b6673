import Bounds
import KVCore
import RaftCore

/// Schedules the checkpoints of leases with a last will. A last will must run on time, so a leader
/// change may add only a twentieth of the shortest such TTL, or one second.
///
/// A round visits these leases shard by shard, in steps, when a checkpoint is due or the last wills
/// have changed.
struct WillCheckpoints {
    private struct Round {
        let startedAt: Microseconds
        /// False if the round only looks for the shortest TTL.
        let isRecording: Bool
        var shard: Int = 0
        var shortestSeconds: Int64 = .max
    }

    private static let shareOfTTL: Microseconds = 20

    private var round: Round?
    /// When the round continues.
    private var nextStep: Microseconds = .max
    /// `.max` while there are no wills.
    private var nextCheckpoint: Microseconds = .max
    /// The total size of the last wills when the last round began. A different size indicates a
    /// change.
    private var plannedBytes: UInt64 = 0

    var nextDeadline: Microseconds { round == nil ? nextCheckpoint : nextStep }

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
        for lease in leases {
            let seconds: Int64 = node.store.lease(lease)?.grantedSeconds ?? .max
            current.shortestSeconds = min(current.shortestSeconds, seconds)
        }
        if current.shard < LeaseShard.count {
            Bound.willShards.reached()
            round = current
            nextStep = node.now + Replica.backgroundStepMicroseconds
        } else if current.shortestSeconds == .max {
            nextCheckpoint = .max
        } else {
            let share = Microseconds(current.shortestSeconds) * 1_000_000 / Self.shareOfTTL
            nextCheckpoint = min(nextCheckpoint, current.startedAt + max(share, 1_000_000))
        }
        return current.isRecording ? leases : []
    }

    private mutating func beginRound(_ node: borrowing NodeState) -> Round? {
        let isDue: Bool = node.now >= nextCheckpoint
        guard isDue || node.store.lastWillBytes != plannedBytes else { return nil }
        plannedBytes = node.store.lastWillBytes
        if isDue { nextCheckpoint = .max }
        return Round(startedAt: node.now, isRecording: isDue)
    }
}
