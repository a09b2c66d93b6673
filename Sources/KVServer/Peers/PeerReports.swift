import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

extension MemberDetails {
    /// Adds this member's zone and priority, and each peer's placement, round-trip time, lag and
    /// contact with this member and the leader.
    mutating func addPlacement(_ replica: ReplicaLoop, _ network: PeerNetwork) {
        let own: MemberPlacement = replica.placement
        let lags: [MemberID: ReplicationLag.Lag] = replica.peerLags
        zone = own.zone.isEmpty ? nil : own.zone
        leaderPriority = UInt64(own.leaderPriority)
        leaderHoldSeconds = replica.status.leaderHoldMicroseconds.map { ($0 + 999_999) / 1_000_000 }
        let status: MemberStatus = replica.status
        let heard: [MemberID]? =
            replica.heardMembers
            ?? network.meters.first { $0.peer == status.leader }?.meter.heardMembers
        peers = network.meters.map { id, meter in
            var peer = Peer(id: id)
            let placement: MemberPlacement? = replica.placement(of: id)
            peer.zone = placement?.zone ?? ""
            peer.leaderPriority = placement.map { UInt64($0.leaderPriority) }
            peer.roundTripMicroseconds = meter.roundTripMicroseconds
            peer.lagEntries = lags[id]?.entries
            peer.lagMicroseconds = lags[id]?.microseconds
            peer.erasure = meter.erasure
            peer.isHeardByLeader = heard?.contains(id)
            peer.isVoter = status.members.contains { $0.id == id && $0.role == .voter }
            return peer
        }
        guard !status.isLearner else { return }
        unreachablePeers = status.members.filter { member in
            member.role == .voter && heard?.contains(member.id) == true
                && network.meters.contains { $0.peer == member.id && !$0.meter.isActive }
        }.map { $0.name.isEmpty ? String($0.id, radix: 16) : $0.name }
    }
}
