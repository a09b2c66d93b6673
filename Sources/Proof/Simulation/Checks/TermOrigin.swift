import MartletRaftCore

/// Checks that only candidates start terms: a pre-vote raises no member's term (thesis 9.6).
struct TermOrigin {
    private var begun: Set<Term>
    private var lastSeen: [MemberID: Term] = [:]

    /// - Parameter start: The term at the start of the log.
    init(start: Term = 0) { begun = [0, start] }

    mutating func observe(
        _ member: borrowing some MemberView & ~Copyable
    ) throws(Violation) {
        let term = member.term
        let id = member.id
        guard lastSeen[id] != term else { return }
        lastSeen[id] = term
        switch member.role {
        case .candidate, .leader: begun.insert(term)
        case .follower, .preCandidate:
            Check.termOrigin.decided()
            guard begun.contains(term) else {
                throw Violation(
                    "TermOrigin", "\(id) is in term \(term), which no candidate started"
                )
            }
        }
    }
}
