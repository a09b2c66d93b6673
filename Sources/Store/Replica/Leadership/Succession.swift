import MartletRaftCore

/// A leader that steps down without a successor announces it, and its followers campaign
/// immediately.
struct Succession: ~Copyable {
    /// The term that this member leads.
    private var ownTerm: Term?

    mutating func leaderChanged(to leader: MemberID?, term: Term, _ node: inout NodeState) {
        if ownTerm == term {
            for peer in node.core.configuration.voters where node.connectedPeers.contains(peer) {
                node.effects.append(
                    .sendPeer(to: peer, frame: PeerCodec.encode(.steppedDown(term))))
            }
        }
        ownTerm = leader == node.id ? term : nil
    }
}
