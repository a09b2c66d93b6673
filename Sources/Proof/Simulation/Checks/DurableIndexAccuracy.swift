import MartletRaftCore

/// Checks that a member's log is on disk up to its durable index, because a leader counts that
/// index towards a commit.
struct DurableIndexAccuracy {
    private var seen: [MemberID: (boot: UInt64, index: LogIndex)] = [:]

    mutating func observe(
        _ member: borrowing some MemberView & ~Copyable,
        durableLogs: (MemberID) -> DurableStateModel.Log?
    ) throws(Violation) {
        let id = member.id
        let boot = member.boot
        let durable = member.durableIndex
        if let before = seen[id], before.boot == boot, before.index == durable { return }
        seen[id] = (boot, durable)
        guard durable <= member.lastIndex else {
            throw Violation(
                "DurableIndexAccuracy",
                "\(id) has durable index \(durable), but its log ends at \(member.lastIndex)")
        }
        // Skip entries that a snapshot has replaced.
        guard let mine = member.position(at: durable), let log = durableLogs(id),
            log.base.index < durable, member.position(at: durable - 1) != nil
        else { return }
        Check.durableIndexAccuracy.decided()
        guard log.position(at: durable) == mine else {
            throw Violation(
                "DurableIndexAccuracy",
                """
                \(id) considers \(mine.label) durable, but its disk has \
                \(log.position(at: durable)?.label ?? "nothing") there
                """)
        }
    }
}
