import KVCore
import MartletRaftCore

/// A change of the voters that the leader holds back until the new quorum has proven that it is in
/// contact and caught up. Earlier contact proves neither: the member may have stopped since.
final class QuorumChange {
    let change: MembershipChange
    let author: ChangeAuthor
    let term: Term
    /// Members must echo this round, which began after the request.
    let round: UInt64
    /// Members must hold this entry, which was committed when the request arrived.
    let index: LogIndex
    let deadline: Microseconds

    init(_ change: MembershipChange, by author: ChangeAuthor, core: inout Raft, now: Microseconds) {
        self.change = change
        self.author = author
        term = core.term
        round = core.probePeers(now: now)
        index = max(core.commitIndex, 1)
        // Entries may wait one round trip for the replication window, and take another.
        deadline = now + 2 * core.settings.electionTimeoutMicroseconds
    }
}

/// Measures whether staging members keep up with the log, in rounds (thesis 4.2.1).
struct CatchUpRound {
    private var target: LogIndex = 0
    private var end: Microseconds = 0

    /// Returns the index that a member must reach within the current round.
    mutating func target(of core: borrowing Raft, now: Microseconds) -> LogIndex {
        if now >= end {
            target = max(core.commitIndex, 1)
            end = now + 2 * core.settings.electionTimeoutMicroseconds
        }
        return max(target, core.configurationIndex)
    }
}
