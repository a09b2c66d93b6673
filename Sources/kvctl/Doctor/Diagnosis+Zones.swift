import EtcdWire
import KVClient

/// Checks that the cluster survives the loss of any zone, and that the leader is well placed.
extension Diagnosis {
    /// A leader is distant if its round trip to a majority exceeds twice another voter's by this
    /// margin.
    private static let farMarginMicroseconds: UInt64 = 10_000

    private var topology: Topology { Topology(cluster: cluster) }

    /// Without zones, only a distant leader is reported.
    var zones: [Finding] {
        guard cluster.members.contains(where: { topology.zone(of: $0) != nil }) else {
            return distantLeader
        }
        return [layout] + essentialZones + distantLeader
    }

    private var layout: Finding {
        let leader: MemberState? = topology.leader
        let places: [String] = cluster.members.sorted { $0.name < $1.name }.map { member in
            let place: String =
                member.name + (topology.zone(of: member).map { " in \($0)" } ?? " without a zone")
            if member.member.id == leader?.member.id { return place + " (leader)" }
            let time: UInt64? = leader.flatMap { topology.roundTripMicroseconds($0, member) }
            return place + (time.map { " (\(Topology.milliseconds($0)))" } ?? "")
        }
        let isComplete: Bool = topology.voters.allSatisfy { topology.zone(of: $0) != nil }
        return Finding(
            check: .zones, verdict: isComplete ? .ok : .unknown,
            text: places.joined(separator: ", "))
    }

    private var essentialZones: [Finding] {
        let zones: [String] = topology.voters.compactMap(topology.zone)
        let total: Int = topology.voters.count
        let quorum: Int = topology.quorum
        return Set(zones).sorted().compactMap { zone in
            let count: Int = zones.count { $0 == zone }
            guard total - count < quorum else { return nil }
            return Finding(
                check: .zones, verdict: .wrong,
                text: """
                    losing zone \(zone) loses the quorum: it has \(count) of \(total) voters, and \
                    \(quorum) are needed
                    """,
                remedies: [
                    Remedy(
                        "kvctl member add NAME --peer-urls=\(peerURLTemplate)",
                        if: "spread the voters over three zones, each with fewer than half of them")
                ])
        }
    }

    private var distantLeader: [Finding] {
        let distances: [(voter: MemberState, microseconds: UInt64)] =
            topology.voters.filter { $0.response != nil }.compactMap { voter in
                topology.majorityMicroseconds(of: voter).map { (voter, $0) }
            }
        guard let leader = topology.leader, let own = topology.majorityMicroseconds(of: leader),
            let best = distances.min(by: { $0.microseconds < $1.microseconds }),
            own / 2 > best.microseconds, own - 2 * best.microseconds > Self.farMarginMicroseconds
        else { return [] }
        let hold: String =
            leader.response?.report.leaderHoldSeconds.map {
                "; move-leader keeps it the leader for \($0) s more"
            }
            ?? ""
        return [
            Finding(
                check: .zones, verdict: .wrong, member: leader.name,
                text: """
                    the leader's round trip to a majority, which every write waits for, is \
                    \(Topology.milliseconds(own)); from \(best.voter.name) it is \(Topology.milliseconds(best.microseconds))\(hold)
                    """,
                remedies: [
                    Remedy("kvctl move-leader \(String(best.voter.member.id, radix: 16))"),
                    control(leader).remedy(
                        .editSettings, if: "to prevent it, set a lower leader-priority there"),
                ])
        ]
    }
}
