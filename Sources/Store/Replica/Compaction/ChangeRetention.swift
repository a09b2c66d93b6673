import KVCore
import MartletByteCoding
import MartletRaftCore

/// Expires the change history by age. Only the leader proposes this.
struct ChangeRetention: ~Copyable {
    private var nextReview: Microseconds = 0

    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        node.core.isLeader ? nextReview : .max
    }

    /// The maximum span of history that expires in one review. A clock that is years ahead thus
    /// expires one day of history per hour, rather than all of it at once.
    private static let maxExpiredMilliseconds: UInt64 = 86_400_000

    /// Proposes the expiry of change records that are older than the retention period.
    mutating func expireIfDue(_ node: inout NodeState) {
        guard node.now >= nextReview else { return }
        nextReview = node.now + node.settings.changeExpiryIntervalMicroseconds
        guard node.core.isLeader, node.store.appliedTerm == node.core.term,
            node.settings.changeRetentionMilliseconds > 0,
            node.store.changeHistoryBytes > 0
        else { return }
        let wall = node.entryClock.wall(now: node.now)
        guard wall > node.settings.changeRetentionMilliseconds,
            let revision = node.store.expiredRevision(
                before: wall - node.settings.changeRetentionMilliseconds, now: wall,
                atOnce: Self.maxExpiredMilliseconds)
        else { return }
        var body: [UInt8] = []
        body.append(littleEndian: revision)
        node.proposeInternal(.historyExpiry, body)
    }
}
