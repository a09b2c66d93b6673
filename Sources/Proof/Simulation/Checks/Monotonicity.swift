import MartletRaftCore

/// Checks that a running process never lowers its term, commit index or applied index, never
/// changes its vote within a term, and applies only committed entries.
struct Monotonicity {
    private struct Seen {
        var boot: UInt64
        var term: Term = 0
        var vote: MemberID?
        var commit: LogIndex = 0
        var applied: LogIndex = 0
    }
    private var seen: [MemberID: Seen] = [:]

    mutating func observe(_ member: borrowing some MemberView & ~Copyable) throws(Violation) {
        let id = member.id
        let boot = member.boot
        let now = Seen(
            boot: boot, term: member.term, vote: member.vote, commit: member.commitIndex,
            applied: member.appliedIndex)
        guard now.applied <= now.commit else {
            throw Violation(
                "Monotonicity",
                "\(id) applied \(now.applied), but its commit index is \(now.commit)")
        }
        if let before = seen[id], before.boot == boot {
            Check.monotonicity.decided()
            guard now.term >= before.term, now.commit >= before.commit,
                now.applied >= before.applied,
                now.term > before.term || before.vote == nil || now.vote == before.vote
            else {
                throw Violation("Monotonicity", "\(id) regressed from \(before) to \(now)")
            }
        }
        seen[id] = now
    }
}
