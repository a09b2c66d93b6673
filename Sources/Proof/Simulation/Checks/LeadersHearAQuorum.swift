import RaftCore

/// Checks that a leader steps down if no majority of voters has responded for an election timeout
/// (thesis 6.2). Responses from other members are ignored.
struct LeadersHearAQuorum {
    private struct Reign {
        var boot: UInt64
        var term: Term
        /// The current voters. `since` is the time of their last change.
        var voters: [MemberID] = []
        var since: Microseconds = 0
        /// The time of each member's last response.
        var heard: [MemberID: Microseconds] = [:]
    }
    private var reigns: [MemberID: Reign] = [:]
    private let patience: Microseconds

    /// - Parameter patience: An election timeout on the slowest clock.
    init(patience: Microseconds) { self.patience = patience }

    /// Records that a leader received a response that was sent in `term`.
    mutating func answered(_ leader: MemberID, by peer: MemberID, term: Term, now: Microseconds) {
        guard reigns[leader]?.term == term else { return }
        reigns[leader]!.heard[peer] = now
    }

    /// Checks a member after it has handled its timer.
    mutating func observeTimer(
        of member: borrowing some MemberView & ~Copyable, now: Microseconds
    ) throws(Violation) {
        let id = member.id
        guard member.isLeader else {
            reigns[id] = nil
            return
        }
        var reign = reigns[id] ?? Reign(boot: member.boot, term: member.term)
        if reign.boot != member.boot || reign.term != member.term {
            reign = Reign(boot: member.boot, term: member.term)
        }
        let voters = member.configuration.voters
        if reign.voters != voters { (reign.voters, reign.since) = (voters, now) }
        reigns[id] = reign
        // A configuration without voters has no quorum to check.
        guard !voters.isEmpty, now > reign.since + patience else { return }
        let hearing = voters.count { $0 == id || reign.heard[$0, default: 0] + patience >= now }
        guard 2 * hearing > voters.count else {
            throw Violation(
                "LeaderStepDown",
                "\(id) still leads in term \(member.term), but no majority has responded in time"
            )
        }
    }
}
