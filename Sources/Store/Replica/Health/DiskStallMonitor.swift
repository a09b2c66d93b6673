import MartletRaftCore

/// Detects a hung or very slow disk: a log write that has been outstanding for an election timeout.
///
/// Heartbeats do not wait for the disk, so followers never depose such a leader. It transfers its
/// leadership if the others can commit without it.
struct DiskStallMonitor: ~Copyable {
    private typealias Write = (token: UInt64, startedAt: Microseconds)

    /// The outstanding write that is timed. When it completes, the newest one takes its place.
    private var timed: Write?
    private var newest: Write = (0, 0)
    private var nextReview: Microseconds = 0
    private var nextTransfer: Microseconds = 0

    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        if node.isDiskStalled { return nextReview }
        guard let timed else { return .max }
        return max(nextReview, timed.startedAt + node.settings.raft.electionTimeoutMicroseconds)
    }

    mutating func writeBegan(_ token: UInt64, now: Microseconds) {
        newest = (token, now)
        if timed == nil { timed = newest }
    }

    mutating func becameDurable(_ token: UInt64) {
        guard let awaited = timed?.token, token >= awaited else { return }
        timed = token < newest.token ? newest : nil
    }

    /// Returns whether a stall has begun or ended.
    mutating func review(_ node: inout NodeState) -> Bool {
        let timeout: Microseconds = node.settings.raft.electionTimeoutMicroseconds
        nextReview = node.now + timeout / 10
        // A write may also wait for space, which `DiskSpaceMonitor` reports.
        let isStalled: Bool =
            !node.log.isDiskFull && timed.map { node.now >= $0.startedAt + timeout } == true
        guard isStalled != node.isDiskStalled else { return false }
        node.isDiskStalled = isStalled
        node.effects.append(.diskStalled(isStalled))
        return true
    }

    mutating func transferIfStalled(_ node: inout NodeState) {
        guard node.isDiskStalled, node.core.isLeader, node.now >= nextTransfer else { return }
        let timeout: Microseconds = node.settings.raft.electionTimeoutMicroseconds
        let ahead: Int = node.core.peerStates.count {
            node.core.configuration.isVoter($0.member) && $0.match > node.core.durableIndex
                && $0.lastContact + timeout >= node.now
        }
        guard ahead >= node.core.configuration.quorumSize else { return }
        // A transfer blocks writes for up to one timeout, so leave them another before retrying.
        nextTransfer = node.now + 2 * timeout
        node.transferLeadership()
    }
}
