import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges
import MartletJSONCoding
import MartletSettings

extension Printer {
    /// The rollouts, the rolling changes and the readers.
    ///
    /// - Parameters:
    ///   - causes: for the prefixes of rollouts that have failed.
    ///   - members: the result of a wait, for JSON.
    func rollouts(
        _ state: Rollouts.State, _ causes: [[UInt8]: FailedChange], _ changes: [RollingChange],
        _ readers: [Reader], members: [(String, JSON)], _ globals: GlobalOptions
    ) -> [UInt8] {
        if format == .json {
            var result: [(String, JSON)] = members
            if !changes.isEmpty { result.append(("apps", .array(changes.map { $0.json() }))) }
            result.append(("readers", .array(readers.map { $0.json(globals) })))
            return jsonLine(.object(Self.json(state) + result))
        }
        var text = TextBuilder()
        for entry in state.entries {
            let name = cell(Data(entry.rollout.prefix))
            let values = Words.count(entry.values.count, "staged value")
            text.line(
                "\(name)  \(values) for \(entry.rollout.target)"
                    + (entry.rollout.isDraft ? ", still being written" : "")
                    + (entry.isStopped ? ", STOPPED: all subscribers use the stable values" : ""))
            for failure in entry.failures {
                text.line("  failed on \(failure.instance): \(cell(Data(failure.reason.utf8)))")
            }
            if let gap = RolloutProgress(entry, state.reports).gap {
                text.line("  " + cell(Data(gap.utf8)))
            }
            for line in causes[entry.rollout.prefix]?.lines(self) ?? [] { text.line(line) }
        }
        if state.entries.isEmpty, changes.isEmpty { text.line("no rollout is in progress") }
        for change in changes { text.raw(change.title(self) + change.summary(self)) }
        return text.bytes + self.readers(readers)
    }

    /// What the listing shows of a canary rollout or a rolling change.
    private struct Summary {
        let prefix: [UInt8]
        let target, phase: String
        let staged, selected, applied, failed: Int
        let reason: String
        var untested: Int = 0
        var app: String?

        init(_ entry: StoredRollout, _ reports: [SubscriberStatus]) {
            let progress = RolloutProgress(entry, reports)
            prefix = entry.rollout.prefix
            target = "\(entry.rollout.target)"
            reason = entry.rollout.reason
            untested = progress.untestedKeys.count
            phase =
                if entry.rollout.isDraft {
                    "draft"
                } else if entry.isStopped {
                    "stopped"
                } else {
                    "running"
                }
            staged = entry.values.count
            failed = entry.failures.count
            selected = progress.selectedCount
            applied = progress.appliedCount
        }

        init(_ change: RollingChange) {
            let stopReason: String? = change.state.stopReason
            prefix = Array(change.prefixes.first ?? Data())
            target = "100%"
            reason = stopReason ?? change.state.stall ?? ""
            (phase, staged, failed) = stopReason == nil ? ("running", 0, 0) : ("stopped", 0, 1)
            selected = change.state.instances.count
            applied = change.appliedCount
            app = change.name
        }
    }

    /// One line per canary rollout and rolling change.
    func rolloutList(_ state: Rollouts.State, _ changes: [RollingChange]) -> [UInt8] {
        var items: [JSON] = []
        var table = Table(["PREFIX", "TARGET", "STATE", "STAGED", "SUBSCRIBERS", "REASON"])
        var lines = AlignedLines()
        for each in state.entries.map({ Summary($0, state.reports) }) + changes.map(Summary.init) {
            var fields: [(String, JSON)] = [
                ("prefix", .base64(each.prefix)), ("to", .string(each.target)),
                ("state", .string(each.phase)), ("values", .integer(Int64(each.staged))),
                ("selected", .integer(Int64(each.selected))),
                ("applied", .integer(Int64(each.applied))),
                ("failed", .integer(Int64(each.failed))), ("reason", .string(each.reason)),
            ]
            if let app = each.app { fields.append(("app", .string(app))) }
            items.append(.object(fields))
            let target: String = each.app.map { "--app \($0)" } ?? each.target
            let row: [String] = [
                cell(Data(each.prefix)), cell(Data(target.utf8)), each.phase,
                each.app == nil ? Words.count(each.staged, "value") : "-",
                "\(each.applied) of \(each.selected) applied"
                    + (each.untested == 0 ? "" : ", \(Words.count(each.untested, "key")) untested")
                    + (each.failed == 0 ? "" : ", \(each.failed) failed"),
                cell(Data(each.reason.utf8)),
            ]
            table.add(row)
            lines.add(row)
        }
        return switch format {
        case .json: jsonLine(.array(items))
        case .table: Array(table.text.utf8)
        case .simple: Array(lines.text.utf8)
        }
    }

    private static func json(_ state: Rollouts.State) -> [(String, JSON)] {
        [
            (
                "rollouts",
                .array(
                    state.entries.map { entry in
                        JSONObject {
                            $0.add("prefix", .base64(entry.rollout.prefix))
                            $0.add("to", .string(entry.rollout.target.description))
                            $0.add("values", .integer(Int64(entry.values.count)))
                            $0.add("draft", .bool(entry.rollout.isDraft))
                            $0.add("stopped", .bool(entry.isStopped))
                            let untested = RolloutProgress(entry, state.reports).untestedKeys
                            if !untested.isEmpty {
                                $0.add("untested", .array(untested.map { .base64($0) }))
                            }
                            $0.add(
                                "refusals",
                                .array(
                                    entry.failures.map {
                                        .object([
                                            ("instance", .string($0.instance)),
                                            ("reason", .string($0.reason)),
                                        ])
                                    }))
                        }.json
                    })
            ),
            (
                "instances",
                .array(
                    state.reports.map { report in
                        JSONObject {
                            $0.add("name", .string(report.subscriber.name))
                            $0.add("reads", .string(report.range))
                            if !report.reader.isEmpty { $0.add("reader", .string(report.reader)) }
                            $0.add("revision", .integer(report.revision))
                            $0.add("in_rollout", .bool(report.isInRollout))
                            if report.isUnready { $0.add("unready", .bool(true)) }
                            if !report.failureReason.isEmpty {
                                $0.add("refusal", .string(report.failureReason))
                            }
                        }.json
                    })
            ),
        ]
    }
}
