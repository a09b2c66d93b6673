import MartletRaftCore

/// Checks that a leader commits by counting replicas only for entries of its own term (thesis
/// 3.6.2), and changes the membership only after committing such an entry (the 2015 erratum to
/// thesis 4.1).
struct CurrentTermCommit {
    private struct Leadership: Equatable {
        var boot: UInt64
        var term: Term
        var commit: LogIndex
        var configuration: LogIndex
    }
    private var seen: [MemberID: Leadership] = [:]

    mutating func observe(_ member: borrowing some MemberView & ~Copyable) throws(Violation) {
        guard member.isLeader else { return }
        let id = member.id
        let now = Leadership(
            boot: member.boot, term: member.term, commit: member.commitIndex,
            configuration: member.configurationIndex)
        let before = seen[id]
        guard before != now else { return }
        seen[id] = now
        guard let before, before.boot == now.boot, before.term == now.term else { return }
        guard now.commit > before.commit || now.configuration > before.configuration else { return }
        Check.currentTermCommit.decided()
        let committed = member.position(at: now.commit)?.term ?? 0
        guard now.commit == before.commit || committed == now.term else {
            throw Violation(
                "CurrentTermCommit",
                """
                \(id) leads in term \(now.term), but commits \(now.commit)@\(committed) by \
                counting replicas
                """
            )
        }
        guard now.configuration == before.configuration || committed == now.term else {
            throw Violation(
                "CurrentTermCommit",
                """
                \(id) changes the membership before committing an entry of its term \(now.term)
                """)
        }
    }
}
