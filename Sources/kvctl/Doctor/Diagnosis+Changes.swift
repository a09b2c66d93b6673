import KVClient
import MartletClientCommand
import MartletSettings

/// Rolling changes that have stopped or stalled.
extension Diagnosis {
    var changes: [Finding] {
        switch cluster.blockedChanges {
        case .success(let changes): return changes.map(Self.finding)
        case .failure(let error):
            let text: String =
                error.kind == .refused(.permissionDenied)
                ? "rolling changes are not checked without read permission under martlet/apps/"
                : "cannot read the rolling changes: \(error.cause)"
            return [Finding(check: .changes, verdict: .unknown, text: text)]
        }
    }

    private static func finding(_ change: BlockedChange) -> Finding {
        let name: String = change.application.shellQuoted
        return Finding(
            check: .changes, verdict: .warning,
            text: "the rolling change of \(name) has \(change.state.rawValue): \(change.cause)",
            remedies: [Remedy("kvctl rollout status --app \(name)")])
    }
}
