import MartletRaftCore

/// Checks that committed entries never change and that all members agree on them (thesis 3.5, state
/// machine safety). It records the index, term and hash chain of every committed entry.
struct CommittedHistory {
    /// The position at which the log starts.
    let start: LogPosition
    /// The committed positions after `start`.
    private(set) var positions: [LogPosition] = []
    private var checked: [MemberID: (boot: UInt64, commit: LogIndex)] = [:]

    init(start: LogPosition = .zero) { self.start = start }

    /// The last entry that any member has committed.
    var last: LogPosition { positions.last ?? start }

    /// Returns the committed entry at an index, or nil if there is none yet.
    func position(at index: LogIndex) -> LogPosition? {
        guard index > start.index, index <= last.index else { return nil }
        return positions[Int(index - start.index) - 1]
    }

    /// Checks a member's commit index, and returns the offsets in `positions` of the newly
    /// committed entries.
    mutating func observe(_ member: borrowing some MemberView & ~Copyable) throws(Violation)
        -> Range<Int>
    {
        let before = positions.count
        let id = member.id
        let boot = member.boot
        let commit = member.commitIndex
        if let known = checked[id], known.boot == boot, known.commit == commit {
            return before..<before
        }
        checked[id] = (boot, commit)
        Check.committedHistory.decided()
        if commit > last.index {
            for index in last.index + 1...commit {
                guard let position = member.position(at: index) else {
                    throw Violation(
                        "CommittedHistory",
                        "\(id) has commit index \(commit), but no entry \(index)")
                }
                positions.append(position)
            }
        }
        // The hash chain at the commit index covers all earlier entries.
        if let mine = member.position(at: commit), let committed = position(at: commit),
            mine != committed
        {
            throw Violation(
                "CommittedHistory",
                "\(id) has \(mine.label) committed where others have \(committed.label)")
        }
        return before..<positions.count
    }

    /// Checks that the entry at a recovered log's commit index is the committed one.
    func observeRecovery(
        of id: MemberID, commitIndex: LogIndex, positions log: [LogPosition]
    ) throws(Violation) {
        guard commitIndex > log[0].index, let committed = position(at: commitIndex) else { return }
        let mine = log[Int(commitIndex - log[0].index)]
        guard mine == committed else {
            throw Violation(
                "CommittedHistory",
                "\(id) recovered \(mine.label) as committed where others have \(committed.label)"
            )
        }
    }
}
