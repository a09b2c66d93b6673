import RaftCore

/// A leader that a majority of the voters hasn't answered for an election timeout steps down
/// (thesis 6.2), whoever else answers it.
struct LeadersHearAQuorum {
    private struct Reign {
        var boot: UInt64
        var term: Term
        /// Whose answers count, and since when.
        var voters: [MemberID] = []
        var since: Microseconds = 0
        /// When each member last answered.
        var heard: [MemberID: Microseconds] = [:]
    }
    private var reigns: [MemberID: Reign] = [:]
    private let patience: Microseconds

    /// - Parameter patience: an election timeout on the slowest clock.
    init(patience: Microseconds) { self.patience = patience }

    /// An answer that was sent in a term reached a member.
    mutating func answered(_ leader: MemberID, by peer: MemberID, term: Term, now: Microseconds) {
        guard reigns[leader]?.term == term else { return }
        reigns[leader]!.heard[peer] = now
    }

    /// A member looked at its clock, and has drawn its conclusions.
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
        // Without voters it has nothing to lead.
        guard !voters.isEmpty, now > reign.since + patience else { return }
        let hearing = voters.count { $0 == id || reign.heard[$0, default: 0] + patience >= now }
        guard 2 * hearing > voters.count else {
            throw Violation(
                "LeadersHearAQuorum",
                "\(id) still leads in term \(member.term), and no majority has answered it for long"
            )
        }
    }
}
