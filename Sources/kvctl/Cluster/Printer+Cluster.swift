import EtcdMessages
import KVClient
import MartletJSONCoding

extension Printer {
    func members(_ response: Etcd.MemberListResponse) -> [UInt8] {
        if showsFields {
            return Fields.of(response.header) {
                for member in response.members {
                    $0.add(["ID": member.id, "Name": Fields.quoted(member.name.utf8)])
                    for url in member.peerUrls { $0.add(["PeerURL": Fields.quoted(url.utf8)]) }
                    for url in member.clientUrls { $0.add(["ClientURL": Fields.quoted(url.utf8)]) }
                    $0.add(["IsLearner": member.isLearner])
                    $0.endItem()
                }
            }
        }
        switch format {
        case .simple:
            var text = TextBuilder()
            for member in response.members {
                text.line(Array(Self.row(member).joined(separator: ", ").utf8))
            }
            return text.bytes
        case .table:
            var table = Table([
                "ID", "STATUS", "NAME", "PEER ADDRS", "CLIENT ADDRS", "IS LEARNER",
            ])
            for member in response.members { table.add(Self.row(member)) }
            return Array(table.text.utf8)
        case .json:
            return jsonLine(
                JSONObject {
                    $0.add("header", Self.json(response.header))
                    $0.add("members", .array(response.members.map(Self.json)))
                }.json)
        }
    }

    /// etcdctl's format, which omits a member ID of 0.
    func alarms(_ response: Etcd.AlarmResponse) -> [UInt8] {
        switch format {
        case .simple, .table:
            var text = TextBuilder()
            for alarm in response.alarms {
                let member = alarm.memberID == 0 ? "" : "memberID:\(alarm.memberID) "
                text.line("\(member)alarm:\(alarm.alarm.name) ")
            }
            return text.bytes
        case .json:
            return jsonLine(
                JSONObject {
                    $0.add("header", Self.json(response.header))
                    if !response.alarms.isEmpty {
                        $0.add(
                            "alarms",
                            .array(
                                response.alarms.map { alarm in
                                    JSONObject {
                                        if alarm.memberID != 0 {
                                            $0.add("memberID", alarm.memberID)
                                        }
                                        $0.add("alarm", Int64(alarm.alarm.rawValue))
                                    }.json
                                }))
                    }
                }.json)
        }
    }

    /// An added member, and the variables to start it with.
    func added(_ response: Etcd.MemberAddResponse, name: String) -> [UInt8] {
        guard format != .json else {
            return jsonLine(
                JSONObject {
                    $0.add("header", Self.json(response.header))
                    $0.add("member", Self.json(response.member))
                    $0.add("members", .array(response.members.map(Self.json)))
                }.json)
        }
        var text = TextBuilder()
        text.line(Self.sentence(response.header, id: response.member.id, how: "added to"))
        text.line("")
        for line in JoinSettings(response, name: name).variables { text.line(line) }
        return text.bytes
    }

    /// A removed, updated or promoted member.
    func changed(
        _ header: Etcd.ResponseHeader, _ members: [Etcd.Member], id: UInt64, how: String
    ) -> [UInt8] {
        guard format != .json else {
            return jsonLine(
                JSONObject {
                    $0.add("header", Self.json(header))
                    $0.add("members", .array(members.map(Self.json)))
                }.json)
        }
        return Array((Self.sentence(header, id: id, how: how) + "\n").utf8)
    }

    private static func sentence(
        _ header: Etcd.ResponseHeader, id: UInt64, how: String
    ) -> String {
        func hex(_ number: UInt64) -> String {
            let digits = String(number, radix: 16)
            return String(repeating: " ", count: 16 - digits.count) + digits
        }
        return "Member \(hex(id)) \(how) cluster \(hex(header.clusterID))"
    }

    private static func row(_ member: Etcd.Member) -> [String] {
        [
            String(member.id, radix: 16), member.name.isEmpty ? "unstarted" : "started",
            member.name, member.peerUrls.joined(separator: ","),
            member.clientUrls.joined(separator: ","), "\(member.isLearner)",
        ]
    }

    private static func json(_ member: Etcd.Member) -> JSON {
        JSONObject {
            $0.add("ID", member.id)
            $0.add("name", .string(member.name))
            $0.add("peerURLs", .array(member.peerUrls.map(JSON.string)))
            $0.add("clientURLs", .array(member.clientUrls.map(JSON.string)))
            if member.isLearner { $0.add("isLearner", .bool(true)) }
        }.json
    }
}
