import MartletRaftCore

/// Checks that members with the same applied index have the same state, also across snapshots and
/// restarts.
struct StateAgreement {
    private struct State {
        var hash: UInt64
        var revision: Int64
        /// The bytes counted towards the quota.
        var bytes: UInt64
        var member: MemberID
    }
    private var states: [LogIndex: State] = [:]
    private var applied: [MemberID: (boot: UInt64, index: LogIndex)] = [:]

    mutating func observe(_ member: borrowing some MemberView & ~Copyable) throws(Violation) {
        let id = member.id
        let boot = member.boot
        let index = member.appliedIndex
        if let known = applied[id], known.boot == boot, known.index == index { return }
        applied[id] = (boot, index)
        let state = State(
            hash: member.stateHash, revision: member.revision, bytes: member.logicalBytes,
            member: id)
        if let other = states[index] {
            Check.stateAgreement.decided()
            guard other.hash == state.hash, other.revision == state.revision,
                other.bytes == state.bytes
            else {
                throw Violation(
                    "StateAgreement",
                    """
                    \(id) and \(other.member) differ after entry \(index): revisions \(state.revision) \
                    and \(other.revision), \(state.bytes) and \(other.bytes) bytes
                    """)
            }
        } else {
            states[index] = state
        }
    }
}
