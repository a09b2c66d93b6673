import KVClient
import MartletClientCommand
import MartletSettings

/// Members that are stopped, partitioned, starting, or that reject this client.
extension Diagnosis {
    var noEndpointResponds: Finding {
        let ports: [ClosedPort] = cluster.strayEndpoints
        var remedies: [Remedy] = []
        for port in ports {
            let host: String? = (try? ServerAddress(port.url))?.host
            for remedy in Self.remedies(for: port.obstacle, MemberControl(host: host))
            where !remedies.contains(remedy) {
                remedies.append(remedy)
            }
        }
        if ports.map(\.obstacle).max() == .quorum { remedies.append(Self.restoreRemedy) }
        let state: String =
            Self.runningState(ports).map { "a member \($0)" } ?? "no endpoint responds"
        return Finding(
            check: .quorum, verdict: .wrong, text: "\(state) (\(Self.causes(ports)))",
            remedies: remedies)
    }

    var members: [Finding] {
        let wrong: [Finding] = cluster.members.compactMap { member in
            member.response.map { impairment(of: member, $0) } ?? absence(of: member)
        }
        return wrong.isEmpty ? [ok(.members, "all members respond")] : wrong
    }

    /// The remedies for a member that does not respond.
    func recoveryRemedies(of member: MemberState) -> [Remedy] {
        let obstacle = member.closedClientURLs.map(\.obstacle).max() ?? .noConnection
        // A frozen or waiting process still has its peer port open.
        let isRunning: Bool = member.closedPeerURLs.isEmpty
        if member.member.clientUrls.isEmpty, isRunning {
            return Self.remedies(for: .starting, control(member))
        }
        let isLikeSilence: Bool = obstacle <= .silence
        guard isLikeSilence else { return Self.remedies(for: obstacle, control(member)) }
        return Self.remedies(for: isRunning ? .silence : .noConnection, control(member))
    }

    static func remedies(for obstacle: ClosedPort.Obstacle, _ control: MemberControl)
        -> [Remedy]
    {
        switch obstacle {
        case .noConnection: [control.remedy(.start)]
        case .silence: [control.remedy(.restart)]
        case .otherMember: [control.remedy(.showLog, if: "shows which member runs there")]
        case .handshake:
            [
                Remedy(
                    "kvctl doctor --cacert CA_FILE --cert CERT_FILE --key KEY_FILE",
                    if:
                        "if it uses TLS; its endpoint needs https:// with TLS and http:// without"
                ),
                control.remedy(.showLog, if: "shows what it rejects or waits for"),
            ]
        case .starting: [control.remedy(.showLog, if: "shows what it waits for")]
        case .connectionLimit:
            [
                control.remedy(
                    .showLog, if: "if it is rejecting client connections, raise its open file limit"
                )
            ]
        case .delay:
            [Remedy("kvctl doctor --watch", if: "if it is only busy"), control.remedy(.showLog)]
        case .quorum:
            [
                control.remedy(
                    .showLog, if: "shows which members it cannot reach; a majority must run")
            ]
        // The member's notice has the remedy.
        case .restore: []
        case .fence:
            [
                Remedy("kvctl doctor --endpoints URLS", if: "with those of the restored cluster"),
                control.remedy(
                    .retire,
                    if: "if the restore stands; keep its data, which may have other writes"
                ),
            ]
        case .login: [Remedy("kvctl doctor --user root", if: "or another user, with its password")]
        }
    }

    /// Nil unless the ports prove that a process runs.
    private static func runningState(_ ports: [ClosedPort]) -> String? {
        switch ports.map(\.obstacle).max() {
        case nil, .noConnection, .silence: nil
        case .otherMember: "is not the member that responds at its address"
        case .handshake: "runs, but the TLS or gRPC handshake fails"
        case .starting: "runs, but is still starting or waiting to bootstrap"
        case .connectionLimit:
            "closes new connections: it is at its connection limit, or a proxy cannot reach it"
        case .delay: "runs, but does not complete the request"
        case .quorum: "runs, but is not part of a quorum"
        case .restore: "runs, but its restore is not finished"
        case .fence: "runs, but is fenced"
        case .login: "runs, but the login is missing or fails"
        }
    }

    private static func causes(_ ports: [ClosedPort]) -> String {
        ports.map { "\($0.url): \($0.cause)" }.joined(separator: "; ")
    }

    private func absence(of member: MemberState) -> Finding {
        var finding = Finding(
            check: .members, verdict: .wrong, member: member.name, text: "",
            remedies: recoveryRemedies(of: member))
        let isPeerPortOpen: Bool = member.closedPeerURLs.isEmpty
        let causes: String = Self.causes(member.closedClientURLs)
        if member.member.clientUrls.isEmpty, isPeerPortOpen {
            finding.text = """
                has never started in this cluster, but its peer port is open: it is still joining, \
                or belongs to another cluster; add its client URL to --endpoints
                """
        } else if member.member.clientUrls.isEmpty {
            finding.text = "has never started, or has not published its client URLs yet"
            let id = String(member.member.id, radix: 16)
            if isServing {
                finding.remedies.append(
                    Remedy("kvctl member remove \(id)", if: "if it was added by mistake"))
            }
        } else if let contact = member.leaderContact,
            member.closedClientURLs.allSatisfy({ $0.obstacle <= .silence })
        {
            let isCatchingUp: Bool = !contact.isVoter && !member.member.isLearner
            finding.verdict = member.isGivenEndpoint || isCatchingUp ? .wrong : .unknown
            finding.text =
                "is unreachable from here (\(causes)), but is in contact with the leader"
                + (isCatchingUp ? ", and does not vote yet" : "")
            let command: String =
                "kvctl doctor --endpoints \(member.member.clientUrls[0].shellQuoted)"
            finding.remedies = [Remedy(command, on: member.host, if: "examines it")]
        } else {
            let hint =
                isPeerPortOpen
                ? "; its peer port is open, so it is frozen or a firewall blocks its client port"
                : ""
            finding.text =
                Self.runningState(member.closedClientURLs).map { "\($0) (\(causes))" }
                ?? "does not respond (\(causes))\(hint)"
            // Only a majority can replace a member, and only one that gives no sign of life.
            let lost: [ClosedPort.Obstacle] = [.noConnection, .silence, .starting, .otherMember]
            if isServing, member.leaderContact == nil,
                member.closedClientURLs.allSatisfy({ lost.contains($0.obstacle) })
            {
                finding.remedies.append(
                    Remedy(
                        "kvctl member replace \(member.name.shellQuoted)",
                        if: "if its disk or machine is lost"))
            }
        }
        return finding
    }

    /// A member that responds, but could not take the place of a failed one in the quorum.
    private func impairment(of member: MemberState, _ response: MemberResponse) -> Finding? {
        // Other checks report these, with their own remedies.
        let isCorrupt: Bool = responding.contains {
            $0.response.alarms?.contains { $0.alarm == .corrupt && $0.memberID == member.member.id }
                == true
        }
        guard isServing, !isCorrupt, response.status.restoreNotices.isEmpty,
            !response.report.isDiskStalled, !response.report.isBehind
        else { return nil }
        // etcd's learners never serve linearizable reads.
        if let failure = response.readFailure,
            !member.member.isLearner || response.status.leader == 0
        {
            let urls: String = member.member.peerUrls.joined(separator: ",")
            return Finding(
                check: .members, verdict: .wrong, member: member.name,
                text: """
                    responds, but cannot reach the quorum (\(failure)); check the network, \
                    firewall and peer certificates between \(urls) and the other members
                    """, remedies: [control(member).remedy(.showLog)])
        }
        guard response.status.isLearner, !member.member.isLearner else { return nil }
        return Finding(
            check: .members, verdict: .wrong, member: member.name,
            text: "is catching up, and does not vote yet",
            remedies: [Remedy("kvctl doctor --watch")])
    }
}
