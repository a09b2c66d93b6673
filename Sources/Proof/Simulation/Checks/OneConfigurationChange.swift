import MartletRaftCore

/// Checks that a leader's log has at most one uncommitted configuration (thesis 4.1).
struct OneConfigurationChange {
    func observe(
        _ member: borrowing some MemberView & ~Copyable, history: borrowing CommittedHistory
    ) throws(Violation) {
        guard member.isLeader else { return }
        let count = member.configurationCount(after: history.last.index)
        if count > 0 { Check.oneConfigurationChange.decided() }
        guard count <= 1 else {
            throw Violation(
                "OneConfigurationChange",
                "\(member.id) has \(count) uncommitted configurations in term \(member.term)")
        }
    }
}
