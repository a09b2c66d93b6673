import EtcdWire
import KVClient
import MartletClientCommand

/// The problems that members report about themselves, with their remedies.
extension Diagnosis {
    /// Returns those that belong to a check.
    func healthProblems(_ check: Finding.Check) -> [Finding] {
        responding.flatMap { member, response in
            var report: MemberDetails = response.report
            report.unreachablePeers = unreachablePeers(of: response)
            return report.problems.map { finding($0.kind, $0.text, of: member, response) }
        }.filter { $0.check == check }
    }

    /// Omits the peers that have stopped, which a follower learns only seconds later.
    func unreachablePeers(of response: MemberResponse) -> [String] {
        response.report.unreachablePeers.filter { name in
            cluster.members.contains {
                $0.name == name && ($0.response != nil || $0.leaderContact != nil)
            }
        }
    }

    private func finding(
        _ problem: HealthProblem, _ text: String, of member: MemberState, _ response: MemberResponse
    ) -> Finding {
        switch problem {
        case .dataDirectoryMissing: missingDirectory(of: member, response)
        case .dataDirectoryUnwritable:
            Finding(
                check: .disks, verdict: .wrong, member: member.name, text: text,
                remedies: [
                    Remedy(
                        "sudo ls -ld \(Self.directory(response)); findmnt --target \(Self.directory(response))",
                        on: member.host, if: "shows its owner and mode, and whether it is read-only"
                    )
                ])
        case .filesDamaged:
            Finding(
                check: .disks, verdict: .wrong, member: member.name,
                text: "\(text); do not stop it",
                remedies: [
                    Remedy("kvctl doctor --watch", if: "until it has finished"),
                    Remedy("kvctl snapshot save backup.snap", if: "if it does not finish"),
                    control(member).remedy(.showLog),
                ])
        case .diskFull:
            Finding(
                check: .disks, verdict: .wrong, member: member.name, text: text,
                remedies: [largeFiles(of: member, response)])
        case .diskStalled: stalledDisk(of: member)
        case .auditLogUnwritable:
            Finding(
                check: .disks, verdict: .wrong, member: member.name,
                text: "\(text); once that is corrected, the next audited change ends this report",
                remedies: [control(member).remedy(.showLog)])
        case .behind: lag(of: member, response)
        case .peerCertificate: badCertificate(of: member, expiry(response, within: 0) ?? text)
        case .peerUnreachable:
            Finding(
                check: .quorum, verdict: .wrong, member: member.name,
                text: "\(text); check the network, firewall and certificates between them",
                remedies: [control(member).remedy(.showLog)])
        case .tlsFile: badCertificate(of: member, text)
        case .duplicateBootstrap, .restoreMinority:
            Finding(check: .quorum, verdict: .wrong, member: member.name, text: text)
        }
    }

    private func lag(of member: MemberState, _ response: MemberResponse) -> Finding {
        let behind: String = "is behind its cluster, and sends its clients elsewhere"
        let report: MemberDetails = response.report
        // `disks` has the remedies for these, and a restart would lose deleted or damaged files.
        guard !report.isDiskStalled, !report.isDataDirectoryMissing, !report.isRepairing,
            !report.isDiskFull
        else {
            return Finding(
                check: .progress, verdict: .wrong, member: member.name,
                text: "\(behind); see its disk")
        }
        return Finding(
            check: .progress, verdict: .wrong, member: member.name, text: behind,
            remedies: [
                Remedy("kvctl doctor --watch", if: "if it has just started and is catching up"),
                control(member).remedy(.restart, if: "if it does not catch up"),
            ])
    }

    private static func directory(_ response: MemberResponse) -> String {
        (response.report.dataDirectory ?? ".").shellQuoted
    }

    func largeFiles(of member: MemberState, _ response: MemberResponse) -> Remedy {
        Remedy(
            "sudo du -xh \"$(stat -c %m \(Self.directory(response)))\" | sort -h | tail -n 20",
            on: member.host, if: "lists large files; do not remove Martlet's")
    }

    /// The process may hold the only copy of the data, so it is saved before anything stops it.
    private func missingDirectory(of member: MemberState, _ response: MemberResponse) -> Finding {
        let intact: Int = responding.count {
            !$0.state.member.isLearner && !$0.response.report.isDataDirectoryMissing
        }
        let hasMajority: Bool = 2 * intact > cluster.members.count { !$0.member.isLearner }
        let path: String = response.report.dataDirectory.map { " \($0.shellQuoted)" } ?? ""
        return Finding(
            check: .disks, verdict: .wrong, member: member.name,
            text:
                "its data directory\(path), or a file in it, was deleted or moved; its data is lost when it stops",
            remedies: [
                Remedy("kvctl snapshot save backup.snap", if: "first, while it still runs"),
                hasMajority
                    ? Remedy(
                        "kvctl member replace \(member.name.shellQuoted)",
                        if: "if the directory cannot be moved back; stop the member before")
                    : Remedy(
                        "kvctl snapshot restore --help",
                        if:
                            "if a majority of the directories is lost; stop the members before. Writes after the backup are lost too"
                    ),
            ])
    }

    /// A leader with a stalled disk transfers leadership automatically, so no remedy does that.
    private func stalledDisk(of member: MemberState) -> Finding {
        var remedies: [Remedy] = [
            Remedy(
                "sudo dmesg --level=err,warn | tail -n 20", on: member.host,
                if: "shows device and file system errors")
        ]
        // Only a majority without this member can replace it.
        if member.member.isLearner || cluster.members.count(where: { !$0.member.isLearner }) > 2 {
            remedies.append(
                Remedy(
                    "kvctl member replace \(member.name.shellQuoted)",
                    if: "if the disk does not recover, and the member is stopped"))
        }
        return Finding(
            check: .disks, verdict: .wrong, member: member.name,
            text: "its disk has stalled: a log write has been outstanding for an election timeout",
            remedies: remedies)
    }
}
