import KVCore
import MartletDurableLog
import MartletRaftCore

/// The result of sending a snapshot.
public enum SnapshotDelivery: Equatable, Sendable {
    /// The snapshot is durable on the peer.
    case delivered
    /// The transfer failed for this reason.
    case failed(String)
    /// This member's file is damaged or missing.
    case damaged(LogError)

    /// Creates the result of a transfer that could not read its file.
    public init(_ error: LogError) {
        self = error.isLossOfData ? .damaged(error) : .failed(error.cause)
    }
}

/// A leader's snapshot transfers, and their retries.
///
/// Invariant: at most one transfer runs to each peer, and none outlasts its term. A peer receives one
/// snapshot at a time, so a second transfer would end the first, and the retry of that the second.
struct SnapshotTransfers: ~Copyable {
    /// The term of the transfers and retries below; nil if there has been none.
    private var term: Term?
    /// The files of these are kept until the transfer ends.
    private(set) var running: [(peer: MemberID, index: LogIndex)] = []
    /// The peers whose transfer failed or was postponed, and when to retry.
    private var delayedRetries: [(peer: MemberID, until: Microseconds)] = []
    /// The number of consecutive failed transfers to each peer.
    private var failures: [MemberID: Int] = [:]
    /// The snapshot that each peer is catching up from. The log after it is kept for that peer.
    var catchingUp: [MemberID: LogIndex] = [:]

    /// Cancels the transfers of a leadership that has ended, and returns whether there were any.
    mutating func cancelIfDeposed(_ node: inout NodeState) -> Bool {
        guard let term, term != node.core.term || !node.core.isLeader else { return false }
        let cancelled = running
        for (peer, _) in cancelled {
            catchingUp[peer] = nil
            node.effects.append(.cancelSnapshot(to: peer))
        }
        (self.term, running, delayedRetries, failures) = (nil, [], [], [:])
        return !cancelled.isEmpty
    }

    /// Sends the newest snapshot. If a transfer to the peer is running, its result counts for both.
    mutating func start(to peer: MemberID, _ node: inout NodeState) {
        term = node.core.term
        delayedRetries.removeAll { $0.peer == peer }
        guard !running.contains(where: { $0.peer == peer }) else { return }
        let index: LogIndex = node.core.snapshot.position.index
        running.append((peer, index))
        catchingUp[peer] = index
        node.effects.append(
            .sendSnapshot(to: peer, file: SnapshotName.file(index), term: node.core.term))
    }

    /// Reports a failure to Raft only after a delay, which delays its retry.
    mutating func postpone(_ peer: MemberID, by delay: Microseconds, _ node: borrowing NodeState) {
        term = node.core.term
        delayedRetries.append((peer, node.now + delay))
    }

    /// Handles the end of a transfer, and returns its snapshot's index; nil if it was cancelled.
    mutating func ended(
        to peer: MemberID, term: Term, _ delivery: SnapshotDelivery, _ node: inout NodeState
    ) -> LogIndex? {
        guard term == self.term, let place = running.firstIndex(where: { $0.peer == peer }) else {
            return nil
        }
        let succeeded: Bool = delivery == .delivered
        let count: Int = succeeded ? 0 : failures[peer, default: 0] + 1
        failures[peer] = count
        if !succeeded { catchingUp[peer] = nil }
        if count > 1 {
            // Repeated failures, such as a full disk on the peer, would recur.
            postpone(peer, by: node.settings.diskSpaceRetryMicroseconds, node)
        } else {
            node.core.step(.snapshotSent(to: peer, succeeded: succeeded), now: node.now)
        }
        return running.remove(at: place).index
    }

    /// Reports the delayed failures to Raft, so that it retries those transfers. It needs no
    /// deadline of its own, because a leader's heartbeat timer fires often enough.
    mutating func retryIfDue(_ node: inout NodeState) {
        let now: Microseconds = node.now
        while let place = delayedRetries.firstIndex(where: { $0.until <= now }) {
            let peer: MemberID = delayedRetries.remove(at: place).peer
            node.core.step(.snapshotSent(to: peer, succeeded: false), now: now)
        }
    }
}
