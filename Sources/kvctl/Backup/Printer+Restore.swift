import KVCore
import MartletJSONCoding
import MartletReplica

/// The result of a restore.
struct RestoreReport {
    let source: String
    let directory: String
    let members: InitialMembers
    let oldRevision: Int64
    let state: RestoredState
    let fencing: FencingPlan?

    var keyCount: Int64 { Int64(state.view.liveKeyCount) }
    var users: [String] { state.view.auth.userNames.map { String(decoding: $0, as: UTF8.self) } }
    var isAuthEnabled: Bool { state.view.auth.isEnabled }
}

extension FencingPlan {
    /// The names and peer URLs of the members to fence.
    var targetList: String {
        targets.map { Printer.member($0.name, at: $0.peerURLs) }.joined(separator: ", ")
    }
}

extension Printer {
    static func member(_ name: String, at urls: [String]) -> String {
        "\(name.isEmpty ? "an unstarted member" : name) (\(urls.joined(separator: ",")))"
    }

    func restored(_ report: RestoreReport) -> [UInt8] {
        let members = report.members
        let identity = report.members.identity
        guard format != .json else {
            return jsonLine(
                JSONObject {
                    $0.add("dataDir", .string(report.directory))
                    $0.add("clusterID", identity.clusterID)
                    $0.add("memberID", identity.memberID)
                    $0.add("revision", .integer(report.state.view.revision))
                    $0.add("totalKey", .integer(report.keyCount))
                    $0.add("leases", .integer(Int64(report.state.leaseCount)))
                    $0.add("users", .array(report.users.map { .string($0) }))
                    $0.add("authEnabled", .bool(report.isAuthEnabled))
                    if let plan = report.fencing { $0.add("fencesClusterID", plan.sourceClusterID) }
                }.json)
        }
        var text = TextBuilder()
        text.line(
            """
            Restored \(report.source) to \(report.directory): \
            \(Self.count(report.keyCount, "key")), \(Self.count(Int64(report.state.leaseCount), "lease"))
            """)
        text.line("Revision \(report.oldRevision) became \(report.state.view.revision)")
        if report.oldRevision <= Int32.max, report.state.view.revision > Int32.max {
            text.line("If clients hold revisions in 32 bits, restore with a small --bump-revision")
        }
        if !report.users.isEmpty {
            text.line(
                """
                Users and passwords are those of the source, so repeat any later deletion or change: \
                \(report.users.joined(separator: ", "))
                """)
        }
        if !report.isAuthEnabled {
            text.line("Authentication is off: every client can read and write all keys")
        }
        if let plan = report.fencing {
            text.line(
                """
                Once started, this member fences cluster \(String(plan.sourceClusterID, radix: 16)): \
                \(plan.targetList)
                """)
        }
        guard members.all.count > 1 else { return text.bytes }
        let cluster = members.all.flatMap { member in member.urls.map { "\(member.name)=\($0)" } }
        let others = members.all.map(\.name).filter { $0 != members.name }
        text.line("")
        text.line(
            """
            Restore \(others.joined(separator: ", ")) from the same source, then start all members. A member with \
            an empty data directory can join once a restored one runs. It needs these settings:
            """)
        text.line("")
        text.line("ETCD_INITIAL_CLUSTER=\"\(cluster.joined(separator: ","))\"")
        text.line("ETCD_INITIAL_CLUSTER_STATE=\"existing\"")
        return text.bytes
    }

    private static func count(_ number: Int64, _ noun: String) -> String {
        "\(number) \(noun)\(number == 1 ? "" : "s")"
    }
}
