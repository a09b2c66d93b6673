import MartletRaftCore

/// Checks that a member votes for at most one candidate per term, even across crashes (thesis 3.4),
/// and that the term of its promises never decreases.
///
/// A promise is a message that other members act on: a vote, a vote request, an append, a
/// heartbeat, or a response to one.
struct VoteDurability {
    private struct Promise {
        var term: Term
        var candidate: MemberID?
    }
    private var promises: [MemberID: Promise] = [:]

    mutating func observe(_ message: Message) throws(Violation) {
        let candidate: MemberID?
        switch message.body {
        case .voteRequest: candidate = message.from
        case .voteResponse(let granted): candidate = granted ? message.to : nil
        case .append, .appendResponse, .heartbeat, .heartbeatResponse: candidate = nil
        case .preVoteRequest, .preVoteResponse, .timeoutNow, .readIndexRequest,
            .readIndexResponse:
            return
        }
        let member = message.from
        let promised = promises[member] ?? Promise(term: 0)
        guard message.term >= promised.term else {
            throw Violation(
                "VoteDurability",
                """
                \(member) sends a message in term \(message.term) after one in term \
                \(promised.term)
                """
            )
        }
        if message.term > promised.term {
            promises[member] = Promise(term: message.term, candidate: candidate)
        } else if let candidate {
            if let earlier = promised.candidate, earlier != candidate {
                throw Violation(
                    "VoteDurability",
                    "\(member) voted for \(earlier) and \(candidate) in term \(message.term)")
            }
            promises[member]!.candidate = candidate
        }
    }

    /// Checks that a member's recovered term and vote cover its promises.
    func observeRecovery(of member: MemberID, term: Term, vote: MemberID?) throws(Violation) {
        guard let promised = promises[member] else { return }
        Check.voteDurability.decided()
        let isKept =
            term > promised.term
            || (term == promised.term
                && (promised.candidate == nil || promised.candidate == vote))
        guard isKept else {
            let candidate = promised.candidate.map { " for \($0)" } ?? ""
            throw Violation(
                "VoteDurability",
                """
                \(member) promised in term \(promised.term)\(candidate), but recovered term \
                \(term) and vote \(vote ?? 0)
                """)
        }
    }
}
