import KVClient
import MartletChanges
import MartletClientCommand
import MartletSettings

/// Rolling changes that have stopped or stalled, rejected values, and lost readers.
extension Diagnosis {
    var changes: [Finding] {
        Self.findings(
            cluster.blockedChanges.map { $0.map(Self.finding) }, of: "rolling changes",
            under: "martlet/apps/")
            + Self.findings(
                cluster.rejections.map { $0.map(Self.finding) }, of: "subscribers",
                under: "martlet/instances/")
            + lostReaders
    }

    private var lostReaders: [Finding] {
        let lost: [Reader] = cluster.lostReaders
        guard !lost.isEmpty else { return [] }
        return [
            Finding(
                check: .changes, verdict: .warning,
                text:
                    "lost, and perhaps still serving old values: \(Reader.titles(of: lost)). "
                    + "Restore their access, or forget those that are gone for good",
                remedies: [Remedy(Reader.commandToForget(lost))])
        ]
    }

    private static func findings(
        _ result: Result<[Finding], KVClientError>, of subject: String, under prefix: String
    ) -> [Finding] {
        switch result {
        case .success(let findings): return findings
        case .failure(let error):
            let text: String =
                error.kind == .refused(.permissionDenied)
                ? "\(subject) are not checked without read permission under \(prefix)"
                : "cannot read the \(subject): \(error.cause)"
            return [Finding(check: .changes, verdict: .unknown, text: text)]
        }
    }

    private static func finding(_ rejected: RejectedValues) -> Finding {
        let range: String = rejected.range.shellQuoted
        let others: String = rejected.otherCount > 0 ? " and \(rejected.otherCount) more" : ""
        return Finding(
            check: .changes, verdict: .warning,
            text:
                "the values of \(range) have failed on \(rejected.subscriber.shellQuoted)\(others): "
                + rejected.cause,
            remedies: [Remedy("kvctl rollout status \(range)")])
    }

    private static func finding(_ change: BlockedChange) -> Finding {
        let name: String = change.application.shellQuoted
        return Finding(
            check: .changes, verdict: .warning,
            text: "the rolling change of \(name) has \(change.state.rawValue): \(change.cause)",
            remedies: [Remedy("kvctl rollout status --app \(name)")])
    }
}
