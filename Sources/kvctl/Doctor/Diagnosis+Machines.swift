import EtcdMessages
import EtcdWire
import KVClient
import MartletClientCommand

/// Checks of the store and of the members' machines.
extension Diagnosis {
    /// Clients notice syncs slower than this. etcd warns at the same threshold.
    static let slowSyncMicroseconds: UInt64 = 100_000
    /// The disk space that the next log segments need, regardless of the data size.
    static let logSpaceBytes: UInt64 = 128 << 20
    /// A larger clock skew makes timestamps of different members hard to compare. Correctness does
    /// not depend on clocks.
    static let clockToleranceMicroseconds: Int64 = 1_000_000
    /// The percentage of the client file descriptor limit at which the check fails.
    static let fileWarningPercent: UInt64 = 80

    // MARK: - The store

    private var newest: MemberResponse? {
        responding.map(\.response).max { $0.status.raftAppliedIndex < $1.status.raftAppliedIndex }
    }

    var space: Finding {
        guard let status = newest?.status else { return unknown(.space, "no member responds") }
        let report = SpaceReport(status)
        guard let quota = report.quotaBytes, let percent = report.percent(report.usedBytes) else {
            let used = Printer.size(report.usedBytes)
            return report.isQuotaKnown
                ? ok(.space, "\(used) in use, and no quota")
                : unknown(.space, "\(used) in use; the server does not report its quota")
        }
        let text = "\(percent)% of the quota of \(Printer.size(quota)) in use"
        // Exclude the revision history, which is compacted automatically when space is short.
        let lasting = report.historyBytes.map { report.usedBytes - $0 } ?? report.usedBytes
        guard let lastingPercent = report.percent(lasting),
            lastingPercent >= SpaceReport.fullPercent
        else { return ok(.space, text) }
        let compaction = Remedy(
            "kvctl compaction \(report.revision)", if: "if the revision history can be discarded")
        let share = report.historyBytes == nil ? "" : ", \(lastingPercent)% by keys and leases"
        return Finding(
            check: .space, verdict: .wrong, text: text + share,
            remedies: [Remedy("kvctl space", if: "lists the deletions that free the most space")]
                + (report.historyBytes == nil ? [compaction] : []) + memoryRemedies)
    }

    /// The voters whose memory limit sets the quota, because no larger one fits.
    private var votersAtMemoryLimit: [MemberState] {
        responding.filter { member, response in
            guard !member.member.isLearner, let budget = response.report.memoryBudgetBytes
            else { return false }
            return SpaceReport(response.status).quotaBytes == Int64(clamping: budget)
        }.map(\.state)
    }

    private var memoryRemedies: [Remedy] {
        votersAtMemoryLimit.map {
            control($0).remedy(
                .restart, if: "after raising the memory limit of \($0.name), which sets the quota")
        }
    }

    var alarms: [Finding] {
        let reported = responding.compactMap(\.response.alarms)
        guard !reported.isEmpty else { return [unknown(.alarms, "no member reports its alarms")] }
        var found: [Finding] = []
        for alarm in reported.joined() {
            let member = cluster.members.first { $0.member.id == alarm.memberID }
            let finding = finding(alarm.alarm, member)
            if !found.contains(finding) { found.append(finding) }
        }
        return found.isEmpty ? [ok(.alarms, "no alarm is active")] : found
    }

    private func finding(_ alarm: Etcdserverpb_AlarmType, _ member: MemberState?) -> Finding {
        var finding = Finding(
            check: .alarms, verdict: .wrong, member: member?.name ?? "", text: "",
            remedies: [Remedy("kvctl alarm disarm")])
        switch alarm {
        case .corrupt:
            finding.text = "CORRUPT: its data has diverged from the other members"
            if let member {
                finding.remedies = [
                    control(member).remedy(.stop),
                    Remedy(
                        "kvctl member replace \(member.name.shellQuoted)", if: "after stopping it"),
                ]
            } else {
                finding.text = "CORRUPT: two members differ, and no majority shows which is right"
                finding.remedies = [
                    Remedy(
                        "kvctl member resync NAME",
                        if:
                            "if no further member can start and the trusted one is the leader; NAME's data is lost"
                    )
                ]
            }
        case .nospace:
            finding.text = "NOSPACE: writes that need space are rejected"
            if space.verdict == .wrong {
                finding.remedies = [Remedy("kvctl space", if: "shows how to free space")]
            }
        case .none, .UNRECOGNIZED: finding.text = "\(alarm) is active"
        }
        return finding
    }

    // MARK: - Machines

    var disks: [Finding] {
        let problems: [Finding] = healthProblems(.disks)
        var wrong: [Finding] = []
        for (member, response) in responding {
            if let worst = problems.first(where: { $0.member == member.name }) {
                wrong.append(worst)
            } else if let sync = response.report.syncMicroseconds, sync >= Self.slowSyncMicroseconds
            {
                wrong.append(slowDisk(of: member, sync))
            }
            let needed: UInt64 = Self.neededFreeBytes(response)
            if let free = response.report.freeDiskBytes, free < needed {
                wrong.append(
                    Finding(
                        check: .disks, verdict: .wrong, member: member.name,
                        text: """
                            has \(Printer.size(Int64(clamping: free))) of free disk space, but may need \
                            \(Printer.size(Int64(clamping: needed))) for its log and snapshots
                            """,
                        remedies: [largeFiles(of: member, response)]))
            }
        }
        let silent = responding.filter { $0.response.report.freeDiskBytes == nil }.map(\.state)
        let slowest = responding.compactMap(\.response.report.syncMicroseconds).max()
        let text = slowest.map { "sync latency is at most \(Self.time($0))" }
        return summary(
            .disks, wrong, silent: silent,
            "all have enough free space; " + (text ?? "no recent writes"))
    }

    /// The data directory can grow to the deployment guide's size. Even beyond that, the next
    /// snapshot needs room.
    private static func neededFreeBytes(_ response: MemberResponse) -> UInt64 {
        let data: UInt64 = UInt64(max(response.status.dbSize, 0)) + (response.report.keptBytes ?? 0)
        let peak: UInt64 = 4 * data + 2 * logSpaceBytes
        let used: UInt64 = min(response.report.dataBytes ?? peak, peak)
        return max(peak - used, data + logSpaceBytes)
    }

    private func slowDisk(of member: MemberState, _ sync: UInt64) -> Finding {
        var remedies = [
            Remedy(
                "sudo iotop -obn 3", on: member.host,
                if: "shows the other processes that use the disk")
        ]
        // A commit waits for the leader's disk and the fastest follower's.
        let successor = responding.first { other, response in
            let isOtherVoter: Bool = other.member.id != member.member.id && !other.member.isLearner
            let isWorking: Bool = response.readFailure == nil && !response.report.isDiskStalled
            let syncTime = response.report.syncMicroseconds ?? 0
            return isOtherVoter && isWorking && syncTime < Self.slowSyncMicroseconds
        }
        if member.isLeader, let successor {
            let id = String(successor.state.member.id, radix: 16)
            remedies.insert(
                Remedy("kvctl move-leader \(id)", if: "to restore write latency immediately"),
                at: 0)
        }
        return Finding(
            check: .disks, verdict: .wrong, member: member.name,
            text: "its disk is slow: a sync takes \(Self.time(sync))", remedies: remedies)
    }

    var memory: [Finding] {
        let wrong = responding.compactMap { member, response -> Finding? in
            guard let limit = response.report.memoryLimitBytes,
                let budget = response.report.memoryBudgetBytes,
                SpaceReport(response.status).quotaBytes ?? .max > budget
            else { return nil }
            let quota: Int64? = SpaceReport(response.status).quotaBytes
            // The member has subtracted this from `budget`.
            let clients: String? = response.report.clientMemoryLimitBytes.map {
                " beside the client memory budget of \(Printer.size(Int64(clamping: $0)))"
            }
            let change: String =
                "set quota-backend-bytes: \(budget)"
                + (clients == nil ? "" : " or lower client-memory-bytes,")
            // The change history may use a tenth of the quota.
            let evicts: Bool = response.report.keptBytes ?? 0 > budget / 10
            let condition: String =
                evicts
                ? "raise the limit; or \(change) on all members and restart them, if the oldest records of the change history may be lost"
                : "\(change) and restart, or raise the limit"
            var remedies: [Remedy] = [control(member).remedy(.editSettings, if: condition)]
            // A learner's flag does not count, and no flag lowers the quota below this size.
            let used: Int64 = SpaceReport(response.status).usedBytes
            let isTooLarge: Bool = used + used / 4 > budget
            if member.member.isLearner || isTooLarge {
                remedies = [control(member).remedy(.restart, if: "after raising its memory limit")]
            }
            if isTooLarge {
                remedies.append(
                    Remedy("kvctl space", if: "the quota stays a quarter above the data in use"))
            }
            return Finding(
                check: .memory, verdict: quota == nil ? .warning : .wrong, member: member.name,
                text: """
                    its memory limit of \(Printer.size(Int64(clamping: limit))) holds \
                    \(Printer.size(Int64(clamping: budget))) of data\(clients ?? ""), \
                    but \(quota.map { "the quota is \(Printer.size($0))" } ?? "there is no quota")
                    """,
                remedies: remedies)
        }
        let names: String = votersAtMemoryLimit.map(\.name).joined(separator: ", ")
        return summary(
            .memory, wrong,
            silent: responding.filter { $0.response.report.memoryLimitBytes == nil }.map(\.state),
            names.isEmpty
                ? "no quota exceeds a memory limit"
                : "the quota is what fits the memory limit of \(names)")
    }

    var clocks: [Finding] {
        let readings = responding.compactMap { member, response in
            response.clock.map { (member, $0) }
        }
        // Trust the median. With an even number of members, the local clock (offset 0) breaks the
        // tie.
        var leads = readings.map(\.1.offsetMicroseconds)
        if leads.count % 2 == 0 { leads.append(0) }
        let right = leads.sorted()[leads.count / 2]
        let wrong = readings.compactMap { member, reading -> Finding? in
            let lead = reading.offsetMicroseconds - right
            guard abs(lead) > Self.clockToleranceMicroseconds + reading.errorMicroseconds else {
                return nil
            }
            let direction = lead > 0 ? "ahead" : "behind"
            return Finding(
                check: .clocks, verdict: .wrong, member: member.name,
                text: "its clock is \(Self.time(lead.magnitude)) \(direction)",
                remedies: [Remedy("sudo timedatectl set-ntp true", on: member.host)])
        }
        return summary(
            .clocks, wrong, silent: responding.filter { $0.response.clock == nil }.map(\.state),
            "all clocks are in sync")
    }

    var files: [Finding] {
        let wrong = responding.compactMap { member, response -> Finding? in
            let report = response.report
            guard let open = report.openFiles, let most = report.clientFileLimit,
                let limit = report.openFileLimit, open * 100 >= most * Self.fileWarningPercent
            else { return nil }
            return Finding(
                check: .files, verdict: .wrong, member: member.name,
                text: "has \(open) open files, and rejects new clients at \(most)",
                remedies: [
                    control(member).remedy(.raiseFileLimit(limit * 4))
                ])
        }
        return summary(
            .files, wrong,
            silent: responding.filter { $0.response.report.openFiles == nil }.map(\.state),
            "all members are well below their open file limit")
    }

    private func unknown(_ check: Finding.Check, _ text: String) -> Finding {
        Finding(check: check, verdict: .unknown, text: text)
    }

    private static func time(_ microseconds: UInt64) -> String {
        switch microseconds {
        case ..<10_000: "\(microseconds / 1_000).\(microseconds / 100 % 10) ms"
        case ..<10_000_000: "\(microseconds / 1_000) ms"
        default: "\((microseconds + 500_000) / 1_000_000) s"
        }
    }
}
