import EtcdWire
import KVClient

/// The members that are in contact with the leader. A probe from this machine cannot replace this
/// view: behind a load balancer or a forwarded port, it cannot reach their own addresses.
struct LeaderContact {
    /// The status of the leader, or else of a follower, which repeats what the leader has told it.
    private var status: Etcd.StatusResponse?

    /// Asks the client's endpoints concurrently, until the leader of this cluster has responded.
    init(of clusterID: UInt64, asking client: KVClient) async {
        status = await withTaskGroup(of: Etcd.StatusResponse?.self) { group in
            for index in client.endpoints.indices {
                group.addTask { try? await client.status(at: index) }
            }
            defer { group.cancelAll() }
            var follower: Etcd.StatusResponse?
            for await case let status? in group
            where status.header.clusterID == clusterID && status.leader != 0 {
                if status.leader == status.header.memberID { return status }
                follower = status
            }
            return follower
        }
    }

    /// False if no endpoint has a leader.
    var isKnown: Bool { status != nil }

    /// Whether the leader itself has said whom it hears. Any other view can be a few seconds old.
    var isFirstHand: Bool {
        guard let status, status.leader == status.header.memberID else { return false }
        return status.report.peers.contains { $0.isHeardByLeader != nil }
    }

    /// Returns a member that the leader is known to hear.
    func heard(_ member: UInt64) -> MemberDetails.Peer? {
        guard let status else { return nil }
        guard status.header.memberID != member else {
            var own = MemberDetails.Peer(id: member)
            own.isVoter = !status.isLearner
            return own
        }
        return status.report.peers.first { $0.id == member && $0.isHeardByLeader == true }
    }

    /// Whether the cluster has any sign of life from a member. If the leader's view is unknown, the
    /// responder's own connection to that member counts.
    func isRunning(_ member: UInt64) -> Bool {
        if heard(member) != nil || status?.leader == member { return true }
        let peer: MemberDetails.Peer? = status?.report.peers.first { $0.id == member }
        return peer?.isHeardByLeader == nil && peer?.roundTripMicroseconds != nil
    }
}
