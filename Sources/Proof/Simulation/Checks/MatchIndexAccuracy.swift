import MartletRaftCore

/// Checks that each peer's log is on disk up to the leader's match index for it, and that a match
/// index never decreases within a term (thesis 3.5).
struct MatchIndexAccuracy {
    private struct Pair: Hashable {
        var leader: MemberID
        var peer: MemberID
    }
    private var counted: [Pair: (term: Term, match: LogIndex)] = [:]

    mutating func observe(
        _ member: borrowing some MemberView & ~Copyable,
        durableLogs: (MemberID) -> DurableStateModel.Log?
    ) throws(Violation) {
        guard member.isLeader else { return }
        let term = member.term
        let leader = member.id
        for (peer, match) in member.peerMatches {
            let pair = Pair(leader: leader, peer: peer)
            let before = counted[pair]
            if let before, before.term == term {
                guard match >= before.match else {
                    throw Violation(
                        "MatchIndexAccuracy",
                        """
                        \(leader) lowered the match index of \(peer) from \(before.match) to \
                        \(match)
                        """
                    )
                }
                if match == before.match { continue }
            }
            counted[pair] = (term, match)
            // A delayed response may describe a log that a newer leader has since truncated.
            guard match > 0, let log = durableLogs(peer), log.base.index < match,
                !Exemption.matchOfTruncatedLog.applies(if: log.vote.term > term)
            else { continue }
            Check.matchIndexAccuracy.decided()
            let mine = member.position(at: match)
            guard mine == nil || log.position(at: match) == mine else {
                throw Violation(
                    "MatchIndexAccuracy",
                    """
                    \(leader) has match index \(mine?.label ?? "\(match)") for \(peer), whose \
                    durable log ends at \(log.last.label)
                    """)
            }
        }
    }
}
