import KVCore
import MartletRaftCore

/// This member's reaction to a corruption alarm.
///
/// A member whose state differs from the majority's serves no data and transfers its leadership.
/// Its log is intact, so it keeps voting. An operator's resync replaces its state with the
/// leader's, after which the alarm clears. Without a majority, all members stop serving until an
/// operator chooses a state.
struct CorruptionGuard: ~Copyable {
    /// Cached from the store's alarms, because every request checks it.
    private(set) var isAlarmed: Bool = false
    /// Nothing is applied while a resync is pending, so that the snapshot that arrives is newer.
    private(set) var awaitsResync: Bool = false
    private(set) var nextDeadline: Microseconds = .max

    /// The delay before retrying a request that a peer may have missed.
    static let retryMicroseconds: Microseconds = 1_000_000

    /// Handles a change of the alarms. Returns true if this member must stop serving now.
    mutating func review(_ node: inout NodeState) -> Bool {
        guard node.store.hasCorruptionAlarm(node.id) != isAlarmed else { return false }
        isAlarmed.toggle()
        // A restart reviews its snapshot's alarm after it has replayed a request to resync.
        if !isAlarmed { awaitsResync = false }
        nextDeadline = isAlarmed ? node.now : .max
        node.effects.append(.corruptionAlarmChanged(isAlarmed ? detail(node) : nil))
        return isAlarmed
    }

    func detail(_ node: borrowing NodeState) -> String {
        let hexID = String(node.id, radix: 16)
        return node.store.hasCorruptionAlarm(0)
            ? "the members' data differs, and no majority agrees; run `kvctl alarm list`"
            : "this member's data differs from the majority's; repair it with `kvctl member resync \(hexID)`"
    }

    /// Handles an operator's request to replace a member's state.
    mutating func resync(_ member: MemberID, _ node: borrowing NodeState) {
        guard member == node.id else { return }
        awaitsResync = true
        nextDeadline = node.now
    }

    mutating func repairIfDue(_ node: inout NodeState) {
        guard isAlarmed, node.now >= nextDeadline else { return }
        nextDeadline = node.now + Self.retryMicroseconds
        if node.core.isLeader, awaitsResync || !node.store.hasCorruptionAlarm(0) {
            node.transferLeadership()
        } else if awaitsResync, let leader = node.core.leader {
            node.effects.append(
                .sendPeer(
                    to: leader,
                    frame: PeerCodec.encode(.snapshotRequest(from: node.store.appliedIndex))
                ))
        }
    }

    mutating func storeReplaced() { awaitsResync = false }
}
