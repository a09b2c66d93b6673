import MartletRaftCore

/// Checks that a leader has every entry that was committed before its term (thesis 3.6.3).
struct LeaderCompleteness {
    private var leaders: [MemberID: Term] = [:]

    mutating func observe(
        _ member: borrowing some MemberView & ~Copyable, history: borrowing CommittedHistory
    ) throws(Violation) {
        let term = member.term
        let id = member.id
        guard member.isLeader, leaders[id] != term else { return }
        leaders[id] = term
        Check.leaderCompleteness.decided()
        let last = history.last
        guard
            last.index == 0 || member.position(at: last.index) == last
                || Exemption.completenessOfDeposedLeader.applies(if: last.term >= term)
        else {
            let mine = member.position(at: last.index)?.label ?? "nothing"
            throw Violation(
                "LeaderCompleteness",
                "\(id) leads in term \(term) with \(mine) where \(last.label) is committed")
        }
    }
}
