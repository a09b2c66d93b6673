/// The comparison of all members' state hashes at one entry.
///
/// The leader starts a check with its report, and each member's next report votes with its state
/// hash at that entry. The votes are in the log, so all members reach the same verdict: a member
/// that differs from the majority of voters is corrupt. If no hash has a majority, the corrupt
/// members cannot be identified.
struct StateCheck: Equatable, Sendable {
    struct Vote: Equatable, Sendable {
        var member: UInt64
        var hash: UInt64
    }

    /// The index of the compared entry; 0 before the first check.
    var index: UInt64 = 0
    /// This member's state hash at that entry.
    var hash: UInt64 = 0
    /// The store's revision at that entry.
    var revision: Int64 = 0
    /// The reported hashes, in ascending order of member ID.
    var votes: [Vote] = []
    /// Whether the check was extended because a voter had not reported yet.
    var isExtended = false

    /// The verdict of a check.
    enum Conclusion: Equatable {
        /// No hash has a majority yet, and the votes so far agree.
        case open
        /// A majority of voters agrees, and the `differing` members do not.
        case majority(agreeing: [UInt64], differing: [UInt64])
        /// The votes differ, and no hash has a majority.
        case split
    }

    mutating func note(_ vote: Vote) {
        votes.removeAll { $0.member == vote.member }
        votes.append(vote)
        votes.sort { $0.member < $1.member }
    }

    /// Evaluates the votes.
    ///
    /// - Parameter known: The members that already have a corruption alarm. Their votes do not
    ///   cause a split.
    func conclusion(voters: [UInt64], known: [UInt64] = []) -> Conclusion {
        let counted = votes.filter { voters.contains($0.member) }
        let agreed = counted.first { vote in
            counted.count { $0.hash == vote.hash } > voters.count / 2
        }
        if let agreed {
            return .majority(
                agreeing: votes.filter { $0.hash == agreed.hash }.map(\.member),
                differing: votes.filter { $0.hash != agreed.hash }.map(\.member))
        }
        let open = counted.filter { !known.contains($0.member) }
        return open.contains { $0.hash != open[0].hash } ? .split : .open
    }
}

extension Store {
    /// Applies a member report, and returns the alarms that it raised or cleared.
    mutating func apply(_ report: MemberReport, body: ArraySlice<UInt8>) -> [Alarm] {
        membership.reports.note(report.directory)
        combine(.memberReport, body)
        var changed: [Alarm] = []
        let check = membership.reports.check
        if check.index > 0, report.checkIndex == check.index {
            membership.reports.check.note(
                StateCheck.Vote(member: report.directory.member, hash: report.stateHash))
            changed = updateCorruptionAlarms(isOver: false)
        }
        guard report.opensCheck else { return changed }
        if check.index > 0, !check.isExtended, !hasEveryVoterReported {
            // A missing vote may arrive soon and decide the majority.
            membership.reports.check.isExtended = true
            return changed
        }
        changed += updateCorruptionAlarms(isOver: true)
        membership.reports.check = StateCheck(
            index: appliedIndex, hash: stateHash, revision: revision)
        return changed
    }

    private var voters: [UInt64] { members.filter { $0.role == .voter }.map(\.id) }

    private var hasEveryVoterReported: Bool {
        let votes = membership.reports.check.votes
        return voters.allSatisfy { voter in votes.contains { $0.member == voter } }
    }

    private var conclusion: StateCheck.Conclusion {
        membership.reports.check.conclusion(
            voters: voters, known: raisedAlarms.filter { $0.kind == .corrupt }.map(\.member))
    }

    /// Raises and clears corruption alarms according to the votes so far.
    ///
    /// - Parameter isOver: Whether the check accepts no more votes.
    private mutating func updateCorruptionAlarms(isOver: Bool) -> [Alarm] {
        var alarmed = raisedAlarms.filter { $0.kind == .corrupt }.map(\.member)
        switch conclusion {
        case .open: return []
        case .majority(let agreeing, let differing):
            // After a cluster-wide alarm, members that have not voted keep the alarm.
            if alarmed.contains(0) { alarmed = members.map(\.id) }
            alarmed = alarmed.filter { !agreeing.contains($0) && $0 != 0 }
            alarmed += differing.filter { !alarmed.contains($0) }
        case .split:
            guard isOver, !alarmed.contains(0) else { return [] }
            alarmed.append(0)
        }
        let former = raisedAlarms
        raisedAlarms.removeAll { $0.kind == .corrupt }
        raisedAlarms += alarmed.map { Alarm(member: $0, kind: .corrupt) }
        sortAlarms()
        return raisedAlarms.filter { !former.contains($0) }
            + former.filter { !raisedAlarms.contains($0) }
    }

    /// Corrupts the state hash, for tests. See `Replica.corruptState`.
    package mutating func corruptStateHash() { hasher.combine(UInt64(1)) }

    /// Returns whether a corruption alarm covers a member, which must then reject requests.
    public func hasCorruptionAlarm(_ member: UInt64) -> Bool {
        raisedAlarms.contains { $0.kind == .corrupt && ($0.member == member || $0.member == 0) }
    }

    /// Returns the compared entry and this member's hash there, or nil if there is no check or the
    /// member has already reported that hash. After a resync the hash differs, so it reports again.
    public func pendingStateCheck(of member: UInt64) -> (index: UInt64, hash: UInt64)? {
        let check = membership.reports.check
        guard check.index > 0,
            !check.votes.contains(.init(member: member, hash: check.hash))
        else { return nil }
        return (check.index, check.hash)
    }

    /// Whether the leader should start a check: the revision has changed since the last one, or its
    /// votes are split.
    public var needsStateCheck: Bool {
        let check = membership.reports.check
        return check.revision != revision || conclusion == .split
    }
}
