import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletRollingCore
import MartletSettings

/// An application's rolling change, as `kvctl rollout` shows it.
struct RollingChange {
    let name: String
    let state: Application
    /// The instances that have left during a wait, before they were up to date.
    var unchecked: [String] = []
    private var causes: [FailedChange] = []
    /// What releases a change that has stopped or stalled.
    private(set) var retryCommand: String?

    init(name: String, state: Application) {
        self.name = name
        self.state = state
    }

    /// Those that are in progress or have stopped.
    static func all(in records: ReaderRecords) -> [RollingChange] {
        records.applications.sorted { $0.key < $1.key }.map { RollingChange(name: $0, state: $1) }
            .filter {
                $0.state.stopReason != nil || $0.state.stall != nil || $0.state.hasAbandonedChange
                    || $0.state.statuses.contains(where: \.isInChange)
            }
    }

    var prefixes: [Application.Prefix] {
        state.proven.filter(\.value.record.isOpen).keys.sorted { $0.lexicographicallyPrecedes($1) }
    }

    var appliedCount: Int { state.statuses.count { $0.state == .ready } }

    func overlaps(_ prefix: [UInt8]) -> Bool {
        prefix.isEmpty || prefixes.contains { $0.starts(with: prefix) || prefix.starts(with: $0) }
    }

    private var unharmed: [String] {
        state.statuses.filter(state.isReadyWithFailedValues).map(\.name)
    }

    /// A stop takes precedence.
    var stall: String? { state.stopReason == nil ? state.stall : nil }
    private var skipsUnready: Bool { stall != nil && state.waitsForUnready }
    private var unready: [String] { state.statuses.filter(\.isUnready).map(\.name) }

    /// Adds what has changed if the change has stopped, and the command that releases it.
    func explained(_ client: KVClient, _ globals: GlobalOptions) async -> RollingChange {
        var result: RollingChange = self
        result.causes = await SuspectChanges.explain(state, under: prefixes, client, globals)
        if state.stopReason != nil || stall != nil { result.retryCommand = retryCommand(globals) }
        return result
    }

    func retryCommand(_ globals: GlobalOptions) -> String {
        globals.connection.suggestion(
            "kvctl rollout retry --app \(name.shellQuoted)\(skipsUnready ? " --skip-unready" : "")")
    }

    /// Why a wait for this change has not succeeded; nil if it has.
    func failure(of outcome: WaitOutcome, limit: DurationArgument) -> String? {
        let retry: String = retryCommand.map { ", or run: \($0)" } ?? ""
        guard outcome != .failed else {
            return "the change has stopped (\(state.stopReason ?? "")); correct the values\(retry)"
        }
        guard outcome == .timedOut else { return nil }
        let rest: String =
            if let stall = state.stallWithNames {
                "the change is stalled (\(stall)); repair the instances\(retry)"
            } else if state.instances.isEmpty {
                "no instance is running; start one with kvctl run --app \(name.shellQuoted)"
            } else {
                "the change continues"
            }
        return "timed out after \(limit); \(rest)"
    }

    func title(_ printer: Printer) -> [UInt8] {
        var title = TextBuilder()
        title.line("rolling change of --app \(printer.cell(Data(name.utf8)))")
        return title.bytes
    }

    func text(_ printer: Printer) -> [UInt8] { summary(printer) + table(printer) }

    /// What holds the change, and what to do about it.
    func summary(_ printer: Printer) -> [UInt8] {
        var head = TextBuilder()
        if let reason = state.stopReason { head.line("STOPPED by \(reason)") }
        for line in causes.flatMap({ $0.lines(printer) }) { head.line(line) }
        if !unharmed.isEmpty {
            head.line(
                "  ready with these values: \(Words.list(unharmed)). If new code needs them, "
                    + "do not undo; finish its deployment")
        }
        if let stall { head.line("STALLED: \(stall)") }
        if let retryCommand {
            head.line("  to \(skipsUnready ? "go on without them" : "try again"): \(retryCommand)")
        }
        if !unready.isEmpty {
            let names: String = unready.joined(separator: ", ")
            head.line("UNREADY or still starting, which counts against --max-unavailable: \(names)")
        }
        return head.bytes
    }

    private func table(_ printer: Printer) -> [UInt8] {
        let statuses: [Application.Instance] = state.statuses
        var columns: [(title: String, cell: (Application.Instance) -> String)] = [
            ("INSTANCE", { $0.name }),
            ("REVISION", { "\($0.revision)" }),
            // It is the change that has stopped. The program runs.
            ("STATE", { $0.state == .stopped ? "held" : $0.state.rawValue }),
            ("AVAILABLE", { $0.available ? "yes" : "no" }),
        ]
        if statuses.contains(where: { $0.lastFailure != nil }) {
            columns.append(("LAST FAILURE", { $0.lastFailure ?? "" }))
        }
        let rows: [[String]] = statuses.map { status in columns.map { $0.cell(status) } }
        return printer.columns(columns.map(\.title), rows)
    }

    func json(outcome: WaitOutcome? = nil) -> JSON {
        let instances: [JSON] = state.statuses.map { status in
            let failure: [(String, JSON)] =
                status.lastFailure.map { [("last_failure", .string($0))] } ?? []
            return .object(
                [
                    ("name", .string(status.name)), ("revision", .integer(status.revision)),
                    ("state", .string(status.state.rawValue)),
                    ("available", .bool(status.available)), ("healthy", .bool(status.isHealthy)),
                ] + failure)
        }
        return JSONObject {
            $0.add("app", .string(name))
            $0.add("instances", .array(instances))
            if let stopReason = state.stopReason { $0.add("failure", .string(stopReason)) }
            if let stall { $0.add("stall", .string(stall)) }
            if let retryCommand { $0.add("retry", .string(retryCommand)) }
            if !unharmed.isEmpty { $0.add("works_on", .array(unharmed.map { .string($0) })) }
            if !causes.isEmpty { $0.add("changes", .array(causes.map(\.json))) }
            if !unchecked.isEmpty { $0.add("unchecked", .array(unchecked.map { .string($0) })) }
            if let outcome { $0.add("outcome", .string(outcome.rawValue)) }
        }.json
    }
}
