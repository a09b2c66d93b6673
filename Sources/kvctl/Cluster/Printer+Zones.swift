import EtcdWire
import KVClient
import MartletJSONCoding

extension Printer {
    /// `member list --zones`: a row and a round-trip column for each member.
    func zones(_ topology: Topology) -> [UInt8] {
        let members: [MemberState] = topology.cluster.members.sorted { $0.name < $1.name }
        guard format != .json else {
            let rows: [JSON] = members.map { Self.json($0, among: members, topology) }
            return jsonLine(.object([("members", .array(rows))]))
        }
        var table = Table(
            ["ID", "NAME", "ZONE", "PRIORITY", "ROLE", "LAG"] + members.map { "RTT \($0.name)" })
        for member in members {
            let lag: UInt64? = topology.leader?.report(on: member)?.lagMicroseconds
            let times: [UInt64?] =
                [lag] + members.map { topology.roundTripMicroseconds(member, $0) }
            table.add(
                [
                    String(member.member.id, radix: 16), member.name,
                    topology.zone(of: member) ?? "-",
                    topology.priority(of: member).map(String.init) ?? "-",
                    Self.role(of: member, topology)
                        + (member.response == nil ? ", unreachable" : ""),
                ] + times.map { $0.map(Topology.milliseconds) ?? "-" })
        }
        return Array(table.text.utf8)
    }

    private static func role(of member: MemberState, _ topology: Topology) -> String {
        if member.member.isLearner { return "learner" }
        return member.member.id == topology.leader?.member.id ? "leader" : "voter"
    }

    private static func json(
        _ member: MemberState, among members: [MemberState], _ topology: Topology
    ) -> JSON {
        let lag: MemberDetails.Peer? = topology.leader?.report(on: member)
        let roundTrips: [JSON] = members.compactMap { other in
            topology.roundTripMicroseconds(member, other).map {
                .object([("ID", .unsigned(other.member.id)), ("microseconds", .unsigned($0))])
            }
        }
        let fields: [(String, JSON?)] = [
            ("ID", .unsigned(member.member.id)), ("name", .string(member.member.name)),
            ("zone", topology.zone(of: member).map(JSON.string)),
            ("leaderPriority", topology.priority(of: member).map(JSON.unsigned)),
            ("role", .string(role(of: member, topology))),
            ("reachable", .bool(member.response != nil)),
            ("lagEntries", lag?.lagEntries.map(JSON.unsigned)),
            ("lagMicroseconds", lag?.lagMicroseconds.map(JSON.unsigned)),
            ("roundTrips", .array(roundTrips)),
        ]
        return .object(fields.compactMap { name, value in value.map { (name, $0) } })
    }
}
