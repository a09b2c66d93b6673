import MartletRaftCore

/// Checks that a leader steps down if no majority of voters has responded for an election timeout
/// (thesis 6.2). Responses from other members are ignored.
struct LeaderStepDown {
    private struct Tenure {
        var boot: UInt64
        var term: Term
        /// The current voters. `since` is the time of their last change.
        var voters: [MemberID] = []
        var since: Microseconds = 0
        /// The time of each member's last response.
        var lastResponse: [MemberID: Microseconds] = [:]
    }
    private var tenures: [MemberID: Tenure] = [:]
    private let timeout: Microseconds

    /// - Parameter timeout: An election timeout on the slowest clock.
    init(timeout: Microseconds) { self.timeout = timeout }

    /// Records that a leader received a response that was sent in `term`.
    mutating func recordResponse(
        _ leader: MemberID, by peer: MemberID, term: Term, now: Microseconds
    ) {
        guard tenures[leader]?.term == term else { return }
        tenures[leader]!.lastResponse[peer] = now
    }

    /// Checks a member after it has handled its timer.
    mutating func observeTimer(
        of member: borrowing some MemberView & ~Copyable, now: Microseconds
    ) throws(Violation) {
        let id = member.id
        guard member.isLeader else {
            tenures[id] = nil
            return
        }
        var tenure = tenures[id] ?? Tenure(boot: member.boot, term: member.term)
        if tenure.boot != member.boot || tenure.term != member.term {
            tenure = Tenure(boot: member.boot, term: member.term)
        }
        let voters = member.configuration.voters
        if tenure.voters != voters {
            tenure.voters = voters
            tenure.since = now
        }
        tenures[id] = tenure
        // A configuration without voters has no quorum to check.
        guard !voters.isEmpty, now > tenure.since + timeout else { return }
        Check.leaderStepDown.decided()
        let hearing = voters.count {
            $0 == id || tenure.lastResponse[$0, default: 0] + timeout >= now
        }
        guard 2 * hearing > voters.count else {
            throw Violation(
                "LeaderStepDown",
                "\(id) still leads in term \(member.term), but no majority has responded in time"
            )
        }
    }
}
