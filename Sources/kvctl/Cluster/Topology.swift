import EtcdWire
import KVClient

/// Zones, leader priorities and round-trip times, combined from the reports of all members.
struct Topology {
    let cluster: ClusterState

    var voters: [MemberState] { cluster.members.filter { !$0.member.isLearner } }
    var quorum: Int { voters.count / 2 + 1 }

    /// The member that leads the latest term.
    var leader: MemberState? {
        cluster.members.filter(\.isLeader)
            .max { ($0.response?.status.raftTerm ?? 0) < ($1.response?.status.raftTerm ?? 0) }
    }

    /// A member that is down has the zone that it last announced to its peers.
    func zone(of member: MemberState) -> String? {
        if let response = member.response { return response.report.zone }
        return reports(on: member).map(\.zone).first { !$0.isEmpty }
    }

    func priority(of member: MemberState) -> UInt64? {
        if let response = member.response { return response.report.leaderPriority }
        return reports(on: member).compactMap(\.leaderPriority).first
    }

    /// The shorter of the two members' measurements.
    func roundTripMicroseconds(_ a: MemberState, _ b: MemberState) -> UInt64? {
        [a.report(on: b), b.report(on: a)].compactMap { $0?.roundTripMicroseconds }.min()
    }

    /// The round trip that each commit would take if this voter led.
    func majorityMicroseconds(of voter: MemberState) -> UInt64? {
        let others: [UInt64] = voters.compactMap { roundTripMicroseconds(voter, $0) }
        return ([0] + others.sorted()).dropFirst(quorum - 1).first
    }

    private func reports(on member: MemberState) -> [MemberDetails.Peer] {
        cluster.members.compactMap { $0.report(on: member) }
    }

    /// A time such as `2.1 ms`.
    static func milliseconds(_ microseconds: UInt64) -> String {
        let tenths: UInt64 = microseconds / 100 + (microseconds % 100 >= 50 ? 1 : 0)
        return "\(tenths / 10).\(tenths % 10) ms"
    }
}

extension MemberState {
    /// This member's report about a peer.
    func report(on other: MemberState) -> MemberDetails.Peer? {
        response?.report.peers.first { $0.id == other.member.id }
    }
}
