import MartletRaftCore

/// The messages that members exchange when a running leader loses its leadership.
///
/// A leader that steps down without a successor announces it, and its followers campaign
/// immediately.
///
/// Followers of earlier releases retry a forwarded write only if the former leader rejects it. A
/// former leader that is shutting down therefore keeps its connections open, for at most an
/// election timeout, until each connected peer has sent an empty forward for its term.
struct Succession: ~Copyable {
    private var current: (leader: MemberID, term: Term)?
    /// The last term that this member led, and when it stopped.
    private var own: (term: Term, endedAt: Microseconds)?
    /// The latest term that each peer has finished forwarding in.
    private var drainedTerms: [MemberID: Term] = [:]

    /// Whether a peer may still be waiting for this member to reject a forwarded write.
    func owesRejections(_ node: borrowing NodeState) -> Bool {
        guard let own, node.now < own.endedAt + node.settings.raft.electionTimeoutMicroseconds
        else { return false }
        return node.connectedPeers.contains { drainedTerms[$0, default: 0] < own.term }
    }

    mutating func drained(_ term: Term, by peer: MemberID) { drainedTerms[peer] = term }

    mutating func leaderChanged(to leader: MemberID?, term: Term, _ node: inout NodeState) {
        if let ended = current, ended.leader == node.id {
            current = nil
            own = (ended.term, node.now)
            if term == ended.term { announceStepDown(in: term, &node) }
        } else if let ended = current, ended.term < term {
            current = nil
            if node.connectedPeers.contains(ended.leader) {
                let marker: [UInt8] = PeerCodec.encode(.forward(term: ended.term, envelopes: []))
                node.effects.append(.sendPeer(to: ended.leader, frame: marker))
            }
        }
        if let leader { current = (leader, term) }
    }

    private func announceStepDown(in term: Term, _ node: inout NodeState) {
        for peer in node.core.configuration.voters
        where node.peerProfiles[peer]?.features.contains(.supportsStepDown) == true {
            node.effects.append(.sendPeer(to: peer, frame: PeerCodec.encode(.steppedDown(term))))
        }
    }
}
