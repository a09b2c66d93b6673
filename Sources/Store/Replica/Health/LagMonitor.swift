import EtcdWire
import KVCore
import MartletRaftCore

/// Decides whether this member is behind: for three election timeouts, it has not applied an index
/// that a majority had applied. One election timeout without an overdue index ends that state.
///
/// A follower cannot tell by itself, because a heartbeat's commit index is capped at its own log.
/// The leader therefore collects the applied indexes, and tells the followers the majority's.
///
/// Only a minority can be behind: all such members lacked, one timeout ago, an index that a
/// majority had applied before. No guarantee of consistency depends on this component.
struct LagMonitor: ~Copyable {
    private static let overdueElectionTimeouts: UInt64 = 3
    private static let reviewsPerElectionTimeout: UInt64 = 5
    /// A short stall must cost no lease, but a holder that can neither write nor unlock must not keep
    /// its lock for ever.
    private static let relayElectionTimeouts: UInt64 = 20

    private(set) var nextDeadline: Microseconds = .max
    /// The applied index that each peer last reported to this member as its leader.
    private var reported: [MemberID: LogIndex] = [:]
    /// The indexes that a majority has applied and this member has not, oldest first.
    private var missing: [(index: LogIndex, dueAt: Microseconds)] = []
    /// When this member fell behind. An election does not reset it.
    private var behindSince: Microseconds?
    private var behindUntil: Microseconds = 0
    /// Until when the last report shows that the cluster has a leader. Reports overtake entries, so
    /// they also arrive while a long append makes this member give up on that leader.
    private(set) var leaderKnownUntil: Microseconds = 0

    // MARK: - Leader

    /// - Parameter index: Nil for a new connection, because the peer may have restarted.
    mutating func peerApplied(_ index: LogIndex?, _ peer: MemberID) { reported[peer] = index }

    /// Polls the followers that may lack committed entries. An idle cluster sends nothing.
    private func poll(_ node: inout NodeState) {
        let voters: Configuration = node.core.configuration
        var applied: [LogIndex] = voters.isVoter(node.id) ? [node.store.appliedIndex] : []
        var lagging: [MemberID] = []
        for (peer, _) in node.core.peerMatches {
            let index: LogIndex = reported[peer] ?? 0
            if index < node.core.commitIndex { lagging.append(peer) }
            if voters.isVoter(peer) { applied.append(index) }
        }
        let majority: LogIndex = applied.sorted().dropLast(voters.quorumSize - 1).last ?? 0
        for peer in lagging where node.connectedPeers.contains(peer) {
            let frame: [UInt8] = PeerCodec.encode(.majorityApplied(majority))
            node.effects.append(.sendPeer(to: peer, frame: frame))
        }
    }

    // MARK: - Follower

    mutating func majorityApplied(_ index: LogIndex, from leader: MemberID, _ node: inout NodeState)
    {
        if let known = node.core.leader, known != leader { return }
        let timeout: Microseconds = node.settings.raft.electionTimeoutMicroseconds
        leaderKnownUntil = node.now + timeout
        let applied: LogIndex = node.store.appliedIndex
        node.effects.append(.sendPeer(to: leader, frame: PeerCodec.encode(.applied(applied))))
        guard index > max(applied, missing.last?.index ?? 0) else { return }
        missing.append((index, node.now + Self.overdueElectionTimeouts * timeout))
        nextDeadline = min(nextDeadline, node.now + timeout / Self.reviewsPerElectionTimeout)
    }

    // MARK: - Both

    /// Updates `node.isBehind`. Returns whether this member has just fallen behind.
    mutating func review(_ node: inout NodeState) -> Bool {
        let timeout: Microseconds = node.settings.raft.electionTimeoutMicroseconds
        if node.core.isLeader { poll(&node) }
        missing.removeAll { [applied = node.store.appliedIndex] in $0.index <= applied }
        let overdue: Int = missing.count { [now = node.now] in $0.dueAt <= now }
        // The newest overdue index stands for the earlier ones.
        missing.removeFirst(max(0, overdue - 1))
        let leader: MemberID? = node.core.isLeader ? nil : node.core.leader
        if overdue > 0 { behindUntil = node.now + timeout }

        let isActive: Bool = node.core.isLeader || !missing.isEmpty || node.now < behindUntil
        nextDeadline = isActive ? node.now + timeout / Self.reviewsPerElectionTimeout : .max
        let hadLeaderRecently: Bool = !node.core.isLeader && node.now < leaderKnownUntil
        let isLed: Bool = leader != nil || hadLeaderRecently
        let isBehind: Bool = isLed && node.now < behindUntil
        behindSince = node.now < behindUntil ? behindSince ?? node.now : nil
        node.refusesRenewals =
            isBehind && node.now >= (behindSince ?? node.now) + Self.relayElectionTimeouts * timeout
        guard isBehind != node.isBehind else { return false }
        node.isBehind = isBehind
        node.effects.append(.behindChanged(isBehind ? node.lagRefusal.detail : nil))
        return isBehind
    }
}

extension NodeState {
    /// The failure of a request that this member has not executed, because it is behind.
    var lagRefusal: RequestFailure {
        let cause: String =
            if isBehindOnFullDisk {
                diskFullDetail
            } else if isDiskStalled {
                "its disk is stalled"
            } else {
                "it receives or applies the leader's entries too slowly"
            }
        return RequestFailure(
            .useAnotherMember,
            detail: "this member is behind its cluster, so use another one: \(cause)")
    }
}

extension EtcdError {
    /// Ends a watch or a waiting lock request, which its client can resume at another member.
    public static let memberBehind = EtcdError(
        code: .unavailable, message: "martlet: this member is behind its cluster")
}
