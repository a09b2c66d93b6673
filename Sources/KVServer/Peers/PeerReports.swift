import EtcdWire
import RaftCore
import Replica

extension MemberDetails {
    /// Adds this member's zone and priority, and what it knows about its peers.
    mutating func addPlacement(_ replica: ReplicaLoop, _ network: PeerNetwork) {
        let status: MemberStatus = replica.status
        let lags: [MemberID: ReplicationLag.Lag] = replica.peerLags
        zone = status.placements[status.id].flatMap { $0.zone.isEmpty ? nil : $0.zone }
        leaderPriority = status.placements[status.id].map { UInt64($0.leaderPriority) }
        leaderHoldSeconds = status.leaderHoldMicroseconds.map { ($0 + 999_999) / 1_000_000 }
        peers = network.meters.map { id, meter in
            var peer: Peer = Peer(id: id)
            peer.zone = status.placements[id]?.zone ?? ""
            peer.leaderPriority = status.placements[id].map { UInt64($0.leaderPriority) }
            peer.roundTripMicroseconds = meter.roundTripMicroseconds
            peer.lagEntries = lags[id]?.entries
            peer.lagMicroseconds = lags[id]?.microseconds
            return peer
        }
    }
}
