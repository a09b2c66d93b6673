import MartletRaftCore

/// Leader priority: announces this member's placement, orders campaigns, and returns leadership to
/// a preferred voter.
///
/// Priority never affects votes. Leadership cannot flap, because it moves only to a strictly higher
/// priority, only after the target has been healthy for a while, and with exponential backoff after
/// a failure. While all priorities are the default, this component has no timer.
struct LeaderPreference: ~Copyable {
    /// How long a target must have been healthy and caught up.
    static let settleElectionTimeouts: UInt64 = 3
    /// The backoff after a failed transfer, or after a member has failed as the leader. It doubles
    /// with each further failure.
    static let firstBackoffElectionTimeouts: UInt64 = 5
    /// A member's backoff is reset once it has been the leader for this long.
    static let provenElectionTimeouts: UInt64 = 60
    private static let reviewsPerElectionTimeout: UInt64 = 4

    private struct Backoff {
        let pause: Microseconds
        var retryAt: Microseconds
    }

    private struct Tenure {
        let leader: MemberID
        let term: Term
        let since: Microseconds
    }

    private(set) var nextDeadline: Microseconds = .max
    /// Set once the process is shutting down.
    var isShuttingDown: Bool = false
    private var announced: (canLead: Bool, time: Microseconds) = (false, 0)
    private var lastReview: (time: Microseconds, commitIndexes: (LogIndex, LogIndex)) = (0, (0, 0))
    private var healthySince: [MemberID: Microseconds] = [:]
    /// The backoff of each member. It outlives this member's term, which a failed transfer may end.
    private var backoffs: [MemberID: Backoff] = [:]
    /// The latest transfer, until the next leader is known. It is treated as failed until then, and
    /// its target's earlier backoff is restored if it succeeds.
    private var attempt: (target: MemberID, earlier: Backoff?)?
    /// The other member that this one follows.
    private var followed: Tenure?
    /// The last leader that was lost, and its earlier backoff. If it turns out to be the leader
    /// still, it has not failed: only this member was partitioned.
    private var lost: (tenure: Tenure, earlier: Backoff?)?
    /// The term that an operator gave this member with MoveLeader.
    private var hold: (term: Term, until: Microseconds) = (0, 0)

    // MARK: - Events

    mutating func peerConnected(_ peer: MemberID, _ node: inout NodeState) {
        healthySince[peer] = nil
        announce(to: peer, &node)
        peersChanged(&node)
    }

    mutating func receive(
        _ placement: MemberPlacement, canLead: Bool, from peer: MemberID, _ node: inout NodeState
    ) {
        // Announcements are repeated every election timeout, and one loss is tolerated.
        node.placements.announcements[peer] = PeerPlacements.Announcement(
            placement: placement, canLead: canLead,
            validUntil: node.now + node.settings.raft.electionTimeoutMicroseconds * 5 / 2)
        if !canLead { healthySince[peer] = nil }
        peersChanged(&node)
    }

    mutating func leaderChanged(to leader: MemberID?, term: Term, _ node: inout NodeState) {
        healthySince = [:]
        backOffIfLeaderFailed(currentTerm: term, node)
        guard let leader else { return }
        if let lost, lost.tenure.term == term {
            followed = lost.tenure
            backoffs[leader] = lost.earlier
        } else if leader != node.id {
            followed = Tenure(leader: leader, term: term, since: node.now)
        }
        if let attempt, leader == attempt.target { backoffs[leader] = attempt.earlier }
        attempt = nil
        lost = nil
        // The backoff ends when the member becomes the leader, but its next failure still doubles
        // it.
        backoffs[leader]?.retryAt = 0
        peersChanged(&node)
    }

    /// Backs off from the former leader if it timed out, stepped down, or transferred leadership
    /// because it was unfit to lead.
    private mutating func backOffIfLeaderFailed(currentTerm: Term, _ node: borrowing NodeState) {
        guard let tenure = followed.take() else { return }
        let leader: MemberID = tenure.leader
        lost = (tenure, backoffs[leader])
        let timeout: Microseconds = node.settings.raft.electionTimeoutMicroseconds
        if node.now >= tenure.since + Self.provenElectionTimeouts * timeout {
            backoffs[leader] = nil
        }
        if tenure.term == currentTerm || node.now >= node.core.lastLeaderContact + timeout
            || node.placements.canLead(leader, now: node.now) == false
        {
            backOff(from: leader, node)
        }
    }

    private mutating func backOff(from member: MemberID, _ node: borrowing NodeState) {
        let first: Microseconds =
            Self.firstBackoffElectionTimeouts * node.settings.raft.electionTimeoutMicroseconds
        let doubled: Microseconds = 2 * (backoffs[member]?.pause ?? 0)
        let pause: Microseconds = max(
            first, min(doubled, node.settings.maxLeaderBackoffMicroseconds))
        backoffs[member] = Backoff(pause: pause, retryAt: node.now + pause)
    }

    mutating func peersChanged(_ node: inout NodeState) {
        node.core.step(.campaignOrder(campaignOrder(node)), now: node.now)
        if nextDeadline == .max, node.usesPriorities { nextDeadline = node.now }
    }

    /// Keeps leadership here for a while, if this member leads in `term`.
    mutating func hold(term: Term, _ node: borrowing NodeState) {
        hold = (term, node.now + node.settings.leaderHoldMicroseconds)
    }

    /// When the hold on this leader ends; nil if there is none.
    func holdEnd(_ node: borrowing NodeState) -> Microseconds? {
        guard node.core.isLeader else { return nil }
        return hold.term == node.core.term && node.now < hold.until ? hold.until : nil
    }

    mutating func review(_ node: inout NodeState) {
        let timeout: Microseconds = node.settings.raft.electionTimeoutMicroseconds
        nextDeadline =
            node.usesPriorities ? node.now + timeout / Self.reviewsPerElectionTimeout : .max
        if canLead(node) != announced.canLead || node.now >= announced.time + timeout {
            announced = (canLead(node), node.now)
            for peer in node.core.configuration.members where node.connectedPeers.contains(peer) {
                announce(to: peer, &node)
            }
        }
        peersChanged(&node)
        // If this process was paused, it has no information about its peers' health during the
        // pause.
        if node.now > lastReview.time + timeout { healthySince = [:] }
        node.placements.caughtUpIndex = lastReview.commitIndexes.0
        lastReview = (node.now, (lastReview.commitIndexes.1, node.core.commitIndex))
        if node.core.isLeader { transferIfDue(&node) }
    }

    // MARK: - Announcements and campaigns

    private func canLead(_ node: borrowing NodeState) -> Bool {
        let voters: Configuration = node.core.configuration
        let reachable: Int = voters.voters.count {
            $0 == node.id || node.connectedPeers.contains($0)
        }
        return reachable >= voters.quorumSize && !node.log.isDiskFull && !isShuttingDown
            && !node.isDiskStalled && !node.store.hasCorruptionAlarm(node.id)
    }

    private func announce(to peer: MemberID, _ node: inout NodeState) {
        let message: PeerMessage = .placement(node.settings.placement, canLead: canLead(node))
        node.effects.append(.sendPeer(to: peer, frame: PeerCodec.encode(message)))
    }

    /// Returns this member's order among the voters that would campaign if the leader failed.
    private func campaignOrder(_ node: borrowing NodeState) -> Raft.CampaignOrder {
        let rivals: [UInt8] = node.core.configuration.voters.filter {
            $0 != node.core.leader && node.connectedPeers.contains($0)
                && node.placements.canLead($0, now: node.now) != false
        }.map(node.placements.priority)
        if rivals.allSatisfy({ $0 == node.leaderPriority }) { return .equal }
        let isUnfit: Bool = node.log.isDiskFull || node.store.hasCorruptionAlarm(node.id)
        return isUnfit || rivals.contains { $0 > node.leaderPriority } ? .deferred : .first
    }

    // MARK: - Transfers

    private mutating func transferIfDue(_ node: inout NodeState) {
        let timeout: Microseconds = node.settings.raft.electionTimeoutMicroseconds
        let preferred: [MemberID] = node.eligibleSuccessors.filter {
            node.placements.priority(of: $0) > node.leaderPriority
                && node.placements.canLead($0, now: node.now) == true
        }
        healthySince = Dictionary(
            uniqueKeysWithValues: preferred.map { ($0, healthySince[$0] ?? node.now) })
        guard !node.core.isTransferring, holdEnd(node) == nil else { return }
        let open: [MemberID] = preferred.filter { member in
            let retryAt: Microseconds = backoffs[member]?.retryAt ?? 0
            return node.now >= retryAt
        }
        // Waiting for the highest priority saves a second transfer.
        let highest: UInt8? = open.first.map(node.placements.priority)
        let target: MemberID? = open.first {
            node.placements.priority(of: $0) == highest
                && node.now >= healthySince[$0]! + Self.settleElectionTimeouts * timeout
        }
        guard let target else { return }
        attempt = (target, backoffs[target])
        backOff(from: target, node)
        node.effects.append(.transferringToPreferred(target))
        node.core.step(.transferLeadership(to: target), now: node.now)
    }
}

extension NodeState {
    fileprivate var usesPriorities: Bool {
        leaderPriority != MemberPlacement.defaultPriority
            || core.configuration.members.contains {
                placements.priority(of: $0) != MemberPlacement.defaultPriority
            }
    }
}
