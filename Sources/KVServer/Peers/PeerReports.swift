import EtcdWire
import RaftCore
import Replica

extension MemberDetails {
    /// Adds this member's zone and priority, and each peer's placement, round-trip time and lag.
    mutating func addPlacement(_ replica: ReplicaLoop, _ network: PeerNetwork) {
        let own: MemberPlacement = replica.placement
        let lags: [MemberID: ReplicationLag.Lag] = replica.peerLags
        zone = own.zone.isEmpty ? nil : own.zone
        leaderPriority = UInt64(own.leaderPriority)
        leaderHoldSeconds = replica.status.leaderHoldMicroseconds.map { ($0 + 999_999) / 1_000_000 }
        peers = network.meters.map { id, meter in
            var peer: Peer = Peer(id: id)
            let placement: MemberPlacement? = replica.placement(of: id)
            peer.zone = placement?.zone ?? ""
            peer.leaderPriority = placement.map { UInt64($0.leaderPriority) }
            peer.roundTripMicroseconds = meter.roundTripMicroseconds
            peer.lagEntries = lags[id]?.entries
            peer.lagMicroseconds = lags[id]?.microseconds
            return peer
        }
    }
}
