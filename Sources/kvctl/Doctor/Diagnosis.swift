import ClientCommand
import EtcdWire
import KVClient
import Settings

/// Concludes from a cluster's state what is wrong with it, and what mends it. The part without I/O.
struct Diagnosis {
    let cluster: ClusterState

    var findings: [Finding] {
        guard !cluster.members.isEmpty else { return [nobodyAnswers] }
        guard !isSuperseded else { return superseded }
        guard splits.isEmpty else { return restore + splits }
        guard fencedSources.isEmpty else { return findings(.quorum) + fencedSources + fencing }
        return Finding.Check.allCases.flatMap(findings)
    }

    private func findings(_ check: Finding.Check) -> [Finding] {
        switch check {
        case .quorum: restore.isEmpty || isServing ? [quorum] + restore : restore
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
        case .tls: certificates
        case .zones: zones
        case .fencing: fencing
        }
    }

    // MARK: - Who is there

    private var quorum: Finding {
        let voters = cluster.members.filter { !$0.member.isLearner }
        let needed = voters.count / 2 + 1
        let present = voters.filter { $0.answer != nil }
        let count = "\(present.count) of \(voters.count) voters answer"
        if isServing {
            let leader = cluster.members.first { $0.isLeader }.map { ", \($0.name) leads" } ?? ""
            let healthy: Int = present.count {
                $0.answer?.readFailure == nil && $0.answer?.status.isLearner == false
            }
            let spare = max(healthy - needed, 0)
            return Finding(
                check: .quorum, verdict: .ok,
                text: "\(count)\(leader); \(spare == 0 ? "none" : "\(spare)") of these may fail")
        }
        guard present.count >= needed else {
            return Finding(
                check: .quorum, verdict: .wrong,
                text: "\(count), and \(needed) are needed: nothing can be written",
                remedies: voters.filter { $0.answer == nil }.flatMap(revival) + [
                    Remedy(
                        "kvctl snapshot restore --help",
                        if:
                            "a majority of the disks is lost; writes that its source lacks are lost too"
                    )
                ])
        }
        let causes = Set(present.compactMap { $0.answer?.readFailure }).sorted()
        return Finding(
            check: .quorum, verdict: .wrong,
            text: """
                \(count), but none serves (\(causes.joined(separator: "; "))): they don't reach one \
                another, or are electing a leader right now
                """,
            remedies: [Remedy("kvctl doctor --watch", if: "it has just begun")]
                + present.map { Remedy(Self.logCommand, on: $0.host) })
    }

    /// Whether a member reads what a majority agrees on.
    var isServing: Bool { present.contains { $0.answer.readFailure == nil } }

    /// Ports of members that do answer: those of others are closed because they are down.
    private var ports: [Finding] {
        var found: [Finding] = cluster.strayEndpoints.map { port in
            Finding(
                check: .ports, verdict: .wrong,
                text: "the endpoint \(port.url) isn't this cluster's: \(port.cause)",
                remedies: [Remedy("kvctl doctor --endpoints \(knownEndpoints)")])
        }
        for member in cluster.members {
            guard let answer = member.answer else { continue }
            for port in member.closedClientURLs {
                found.append(
                    Finding(
                        check: .ports, verdict: .wrong, member: member.name,
                        text: """
                            sends clients to \(port.url), which doesn't lead to it from here: \
                            \(port.cause)
                            """,
                        remedies: [
                            Remedy(
                                """
                                sudoedit /etc/martlet/martlet.yaml && \(Self.restartCommand)
                                """, on: member.host,
                                if: "advertise-client-urls has to say where clients reach it")
                        ]))
            }
            // What can't be reached from here may well be from where the others are: then it keeps up.
            let keepsUp = answer.status.leader != 0 && answer.missingEntries == 0
            for port in member.closedPeerURLs { found.append(closed(port, of: member, keepsUp)) }
        }
        return found.isEmpty ? [ok(.ports, "all client and peer ports are open")] : found
    }

    private func closed(_ port: ClosedPort, of member: MemberState, _ keepsUp: Bool) -> Finding {
        guard !keepsUp else {
            return Finding(
                check: .ports, verdict: .unknown, member: member.name,
                text: "\(port.url) isn't open from here (\(port.cause)); the others do reach it")
        }
        let id = String(member.member.id, radix: 16)
        return Finding(
            check: .ports, verdict: .wrong, member: member.name,
            text: "its peers don't reach it at \(port.url): \(port.cause)",
            remedies: [
                Remedy(
                    "kvctl member update \(id) --peer-urls=http://HOST:PORT",
                    if: "it listens elsewhere"),
                Remedy(
                    "sudoedit /etc/martlet/martlet.yaml && \(Self.restartCommand)", on: member.host,
                    if: "listen-peer-urls is wrong"),
            ])
    }

    private var knownEndpoints: String {
        let urls = cluster.members.filter { $0.answer != nil }.flatMap(\.member.clientUrls)
        return urls.joined(separator: ",")
    }

    private var progress: [Finding] {
        let wrong = cluster.members.compactMap { member -> Finding? in
            guard let missing = member.answer?.missingEntries, missing > 0 else { return nil }
            guard member.answer?.report.isDiskStalled != true else {
                return Finding(
                    check: .progress, verdict: .wrong, member: member.name,
                    text: "lacks the last \(missing) entries, because its disk has stalled")
            }
            return Finding(
                check: .progress, verdict: .wrong, member: member.name,
                text: "lacks the last \(missing) entries",
                remedies: [
                    Remedy("kvctl doctor --watch", if: "it was started just now, and catches up"),
                    Remedy(Self.restartCommand, on: member.host, if: "the number doesn't fall"),
                ])
        }
        return wrong.isEmpty ? [ok(.progress, "all that answer have applied the same")] : wrong
    }

    // MARK: - What commands there are

    static let startCommand = "sudo systemctl start martlet"
    static let logCommand = "sudo journalctl -u martlet -n 50"
    static let restartCommand = "sudo systemctl restart martlet"

    func ok(_ check: Finding.Check, _ text: String) -> Finding {
        Finding(check: check, verdict: .ok, text: text)
    }

    /// What is wrong; or else who doesn't tell; or else that all is well.
    func summary(
        _ check: Finding.Check, _ wrong: [Finding], silent: [MemberState], _ text: String
    ) -> [Finding] {
        if !wrong.isEmpty { return wrong }
        guard silent.isEmpty else {
            let names = silent.map(\.name).joined(separator: ", ")
            return [Finding(check: check, verdict: .unknown, text: "\(names) can't tell")]
        }
        return [ok(check, text)]
    }

    /// Members that answer.
    var present: [(state: MemberState, answer: MemberAnswer)] {
        cluster.members.compactMap { member in member.answer.map { (member, $0) } }
    }
}

extension MemberState {
    /// How people call it.
    var name: String { member.name.isEmpty ? String(member.id, radix: 16) : member.name }

    /// The machine it runs on.
    var host: String? {
        let url = member.peerUrls.first ?? member.clientUrls.first
        return url.flatMap { (try? ServerAddress($0))?.host }
    }

    var isLeader: Bool { answer.map { $0.status.leader == member.id } ?? false }
}
