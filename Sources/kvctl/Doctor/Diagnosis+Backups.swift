import EtcdWire

extension Diagnosis {
    /// The threshold of the alert `MartletBackupMissing`.
    private static let maxBackupAgeSeconds: UInt64 = 25 * 3_600

    /// The age of the last backup that kvctl has stored. Only the member that sent it knows of it.
    var backups: Finding {
        let reports: [MemberDetails] = responding.map(\.response.report)
            .filter { $0.lastBackupSeconds != nil }
        let age: UInt64? = reports.compactMap(Self.backupAgeSeconds).min()
        let text: String =
            age.map { "the last backup is \(Self.age($0)) old" } ?? "no backup is recorded"
        if let age, age <= Self.maxBackupAgeSeconds { return ok(.backups, text) }
        guard reports.count == cluster.members.count else {
            let reason: String =
                "\(reports.count) of \(cluster.members.count) members report theirs"
            return Finding(check: .backups, verdict: .unknown, text: "\(text), but only \(reason)")
        }
        // As for the alert, a new cluster has a day's grace.
        let uptime: UInt64 = (reports.compactMap(\.uptimeMicroseconds).max() ?? 0) / 1_000_000
        let isOverdue: Bool = (age ?? uptime) > Self.maxBackupAgeSeconds
        return Finding(
            check: .backups, verdict: isOverdue ? .warning : .unknown, text: text,
            remedies: isOverdue
                ? [Remedy("kvctl snapshot save --dir DIRECTORY", if: "and schedule it")] : [])
    }

    /// Nil without a backup, or if the member's clock has been set back since.
    private static func backupAgeSeconds(_ report: MemberDetails) -> UInt64? {
        guard let saved = report.lastBackupSeconds, let now = report.wallClockMicroseconds,
            saved > 0, saved <= now / 1_000_000
        else { return nil }
        return now / 1_000_000 - saved
    }

    private static func age(_ seconds: UInt64) -> String {
        switch seconds {
        case ..<120: "\(seconds) s"
        case ..<7_200: "\(seconds / 60) minutes"
        case ..<172_800: "\(seconds / 3_600) hours"
        default: "\(seconds / 86_400) days"
        }
    }
}
