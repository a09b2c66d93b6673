import EtcdWire
import KVClient
import MartletClientCommand
import MartletSettings

/// Derives problems and their remedies from a cluster's state. Performs no I/O.
struct Diagnosis {
    let cluster: ClusterState

    var findings: [Finding] {
        guard !cluster.members.isEmpty else {
            return fencedEndpoints.isEmpty ? [noEndpointResponds] : fencedEndpoints
        }
        guard !isSuperseded else { return superseded }
        guard splits.isEmpty else { return restore + (isRestoreWaiting ? [] : splits) }
        guard fencedSources.isEmpty else { return findings(.quorum) + fencedSources + fencing }
        return Finding.Check.allCases.flatMap(findings)
    }

    private func findings(_ check: Finding.Check) -> [Finding] {
        switch check {
        case .quorum:
            (restore.isEmpty || isServing ? [quorum] : []) + restore + healthProblems(.quorum)
        case .members: members
        case .ports: ports
        case .progress: progress
        case .alarms: alarms
        case .space: [space]
        case .disks: disks
        case .clocks: clocks
        case .versions: versions
        case .files: files
        case .users: users
        case .memory: memory
        case .tls: tls
        case .zones: zones
        case .fencing: fencing
        case .backups: [backups]
        case .changes: changes
        }
    }

    // MARK: - Quorum, ports and progress

    private var quorum: Finding {
        let voters = cluster.members.filter { !$0.member.isLearner }
        let needed = voters.count / 2 + 1
        let present = voters.filter { $0.response != nil }
        let heard: Int = voters.count { $0.leaderContact?.isVoter == true }
        let verb: String = heard == 1 ? "is" : "are"
        let count: String =
            "\(present.count) of \(voters.count) voters respond"
            + (heard > 0
                ? ", and \(heard) more \(verb) in contact with the leader"
                : "")
        // A stalled member still confirms reads.
        let storing: Int = heard + present.count { $0.response?.report.isDiskStalled != true }
        if present.count >= needed, storing < needed {
            return Finding(
                check: .quorum, verdict: .wrong,
                text: "\(count), but only \(storing) can store writes, and the quorum is \(needed)",
                remedies: voters.filter { $0.response == nil }.flatMap(recoveryRemedies))
        }
        if isServing {
            let leader =
                cluster.members.first { $0.isLeader }.map { ", \($0.name) is the leader" } ?? ""
            guard !responding.contains(where: { !unreachablePeers(of: $0.response).isEmpty }) else {
                return Finding(
                    check: .quorum, verdict: .wrong,
                    text: "\(count)\(leader), but some voters cannot reach each other")
            }
            let healthy: Int = present.count {
                $0.response?.readFailure == nil && $0.response?.status.isLearner == false
                    && $0.response?.report.isDiskStalled == false
            }
            let spare = max(healthy + heard - needed, 0)
            let number: String = spare == 0 ? "no" : "\(spare)"
            let noun: String = spare == 1 ? "failure" : "failures"
            return Finding(
                check: .quorum, verdict: .ok,
                text: "\(count)\(leader); tolerates \(number) more \(noun)")
        }
        guard present.count >= needed else {
            return Finding(
                check: .quorum, verdict: .wrong,
                text: "\(count), but the quorum is \(needed): writes are unavailable",
                remedies: voters.filter { $0.response == nil }.flatMap(recoveryRemedies) + [
                    Self.restoreRemedy
                ])
        }
        let causes = Set(present.compactMap { $0.response?.readFailure }).sorted()
        return Finding(
            check: .quorum, verdict: .wrong,
            text: """
                \(count), but none serves reads (\(causes.joined(separator: "; "))): they cannot reach \
                each other, or an election is in progress
                """,
            remedies: [Remedy("kvctl doctor --watch", if: "if the outage has just started")]
                + present.map { control($0).remedy(.showLog) })
    }

    /// Whether any member serves linearizable reads.
    var isServing: Bool { responding.contains { $0.response.readFailure == nil } }

    /// Whether this machine reaches the cluster only through a balancer or a forwarded port.
    private var isBehindOneAddress: Bool {
        cluster.members.contains { $0.leaderContact != nil }
            && cluster.members.allSatisfy {
                $0.closedClientURLs.count == $0.member.clientUrls.count
            }
    }

    /// Checks the ports of responding members. A member that is down is reported by `members`.
    private var ports: [Finding] {
        var found: [Finding] = cluster.strayEndpoints.map { port in
            Finding(
                check: .ports, verdict: .wrong,
                text: "the endpoint \(port.url) reaches no member of this cluster: \(port.cause)",
                remedies: knownEndpoints.isEmpty
                    ? [] : [Remedy("kvctl doctor --endpoints \(knownEndpoints)")])
        }
        if isBehindOneAddress {
            found.append(
                Finding(
                    check: .ports, verdict: .unknown,
                    text: """
                        no advertised client URL is reachable from here; unless you connect through \
                        a proxy, check advertise-client-urls
                        """))
        }
        for member in cluster.members {
            guard let response = member.response else { continue }
            if response.report.isDialedWithTLS { found.append(tlsCaller(of: member)) }
            for port in member.closedClientURLs where !isBehindOneAddress {
                found.append(
                    Finding(
                        check: .ports, verdict: .wrong, member: member.name,
                        text: """
                            advertises the client URL \(port.url), but is not reachable there from here: \
                            \(port.cause)
                            """,
                        remedies: [
                            control(member).remedy(
                                .editSettings,
                                if: "set advertise-client-urls to an address that clients can reach"
                            )
                        ]))
            }
            if let finding = loopbackRegistration(of: member) {
                found.append(finding)
                continue
            }
            // If the member is up to date, its peers can reach the port even though this machine
            // cannot.
            let keepsUp = response.status.leader != 0 && !response.report.isBehind
            for port in member.closedPeerURLs { found.append(closed(port, of: member, keepsUp)) }
        }
        return found.isEmpty ? [ok(.ports, "all client and peer ports are open")] : found
    }

    /// Reports a member that serves other machines, but is registered at a loopback address.
    /// Several members that are all registered there are a cluster on one machine.
    private func loopbackRegistration(of member: MemberState) -> Finding? {
        guard member.isRegisteredAtLoopback,
            cluster.members.count == 1 || !cluster.members.allSatisfy(\.isRegisteredAtLoopback),
            let host = member.member.clientUrls.lazy.compactMap(Self.remoteHost).first,
            let registered = member.member.peerUrls.first
        else { return nil }
        let port: Int = (try? ServerAddress(registered))?.port ?? 2_380
        let url: String =
            "\(registered.isPlaintextURL ? "http" : "https")://"
            + "\(host.contains(":") ? "[\(host)]" : host):\(port)"
        let id = String(member.member.id, radix: 16)
        return Finding(
            check: .ports, verdict: cluster.members.count == 1 ? .warning : .wrong,
            member: member.name,
            text: """
                serves clients at \(host), but its peer URL is \(registered), where no member on \
                another machine can reach it
                """,
            remedies: [
                Remedy(
                    "kvctl member update \(id) --peer-urls=\(url.shellQuoted)",
                    if: "if it listens for peers there; see its listen-peer-urls")
            ])
    }

    /// Returns the host of a URL, unless it leads every machine to itself.
    fileprivate static func remoteHost(of url: String) -> String? {
        guard let host = (try? ServerAddress(url))?.host.lowercased() else { return nil }
        let isOwn: Bool =
            ["localhost", "::1", "::", "0.0.0.0"].contains(host) || host.hasPrefix("127.")
        return isOwn ? nil : host
    }

    private func tlsCaller(of member: MemberState) -> Finding {
        Finding(
            check: .ports, verdict: .warning, member: member.name,
            text: """
                its peer port has no TLS, but keeps getting TLS connections: either from a monitoring \
                probe, or from a cluster that uses TLS and expects one of its members here
                """,
            remedies: [control(member).remedy(.showLog, if: "shows the caller's address")])
    }

    private func closed(_ port: ClosedPort, of member: MemberState, _ keepsUp: Bool) -> Finding {
        let id = String(member.member.id, radix: 16)
        let update = Remedy(
            "kvctl member update \(id) --peer-urls=\(peerURLTemplate)",
            if: "if it listens at another address")
        guard cluster.members.count > 1 else {
            return Finding(
                check: .ports, verdict: .unknown, member: member.name,
                text: """
                    its peer URL \(port.url) is unreachable from here (\(port.cause)); a second \
                    member would need it
                    """, remedies: [update])
        }
        guard !keepsUp else {
            return Finding(
                check: .ports, verdict: .unknown, member: member.name,
                text: "\(port.url) is unreachable from here (\(port.cause)), but its peers reach it"
            )
        }
        return Finding(
            check: .ports, verdict: .wrong, member: member.name,
            text: "its peers cannot reach it at \(port.url): \(port.cause)",
            remedies: [
                update,
                control(member).remedy(
                    .editSettings,
                    if: "if listen-peer-urls is wrong"),
            ])
    }

    /// Stands for a new peer URL in a remedy.
    var peerURLTemplate: String {
        let isSecure: Bool = !cluster.members.flatMap(\.member.peerUrls).allSatisfy(
            \.isPlaintextURL)
        return "\(isSecure ? "https" : "http")://HOST:PORT"
    }

    private var knownEndpoints: String {
        let urls = cluster.members.filter { $0.response != nil }.flatMap(\.member.clientUrls)
        return urls.joined(separator: ",")
    }

    /// Each member's own verdict, by which it also sends its clients away.
    private var progress: [Finding] {
        let wrong: [Finding] = healthProblems(.progress)
        // etcd, or a member without a leader, gives no verdict. Its failed read is reported.
        let silent: [MemberState] = responding.filter { $0.response.readFailure != nil }.map(
            \.state)
        return summary(.progress, wrong, silent: silent, "all responding members are up to date")
    }

    // MARK: - Shared findings

    func ok(_ check: Finding.Check, _ text: String) -> Finding {
        Finding(check: check, verdict: .ok, text: text)
    }

    /// Returns the problems, or else "unknown" if some members do not report the data, or else
    /// "ok".
    func summary(
        _ check: Finding.Check, _ problems: [Finding], silent: [MemberState], _ text: String
    ) -> [Finding] {
        if !problems.isEmpty { return problems }
        let silent: [MemberState] = silent + cluster.members.filter { $0.leaderContact != nil }
        guard silent.isEmpty else {
            let names = silent.map(\.name).joined(separator: ", ")
            return [Finding(check: check, verdict: .unknown, text: "not reported by \(names)")]
        }
        return [ok(check, text)]
    }

    /// The members that respond.
    var responding: [(state: MemberState, response: MemberResponse)] {
        cluster.members.compactMap { member in member.response.map { (member, $0) } }
    }
}

extension MemberState {
    /// The member's name, or its ID if it has never started.
    var name: String { member.name.isEmpty ? String(member.id, radix: 16) : member.name }

    /// The machine it runs on.
    var host: String? {
        let url = member.peerUrls.first ?? member.clientUrls.first
        return url.flatMap { (try? ServerAddress($0))?.host }
    }

    fileprivate var isRegisteredAtLoopback: Bool {
        member.peerUrls.allSatisfy { Diagnosis.remoteHost(of: $0) == nil }
    }

    var isLeader: Bool { response.map { $0.status.leader == member.id } ?? false }
}
