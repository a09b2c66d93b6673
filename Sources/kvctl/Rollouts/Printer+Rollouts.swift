import FoundationEssentials
import JSONCoding
import KVClient
import KVRollouts
import Settings

extension Printer {
    /// The rollouts, followed by each subscriber's status.
    ///
    /// - Parameter outcome: the result of a wait.
    func rollouts(_ state: Rollouts.State, outcome: RolloutWait.Outcome? = nil) -> [UInt8] {
        if format == .json {
            let result: [(String, JSON)] = outcome.map { [("outcome", .string($0.rawValue))] } ?? []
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
        }
        if state.entries.isEmpty { text.line("no rollout is in progress") }
        var lines = AlignedLines()
        for report in state.reports {
            let labels = report.subscriber.labels.sorted { $0.key < $1.key }
                .map { "\($0.key)=\($0.value)" }
            lines.add([
                "  " + report.subscriber.name, cell(Data(report.label.utf8)),
                report.revision == 0 ? "" : "revision \(report.revision)",
                report.isInRollout ? "staged values" : "",
                report.failureReason.isEmpty
                    ? "" : "FAILED: \(cell(Data(report.failureReason.utf8)))",
                labels.joined(separator: ","),
            ])
        }
        text.raw(Array(lines.text.utf8))
        return text.bytes
    }

    /// One line per rollout.
    func rolloutList(_ state: Rollouts.State) -> [UInt8] {
        var items: [JSON] = []
        var table: Table = Table(["PREFIX", "TARGET", "STATE", "STAGED", "SUBSCRIBERS", "REASON"])
        var lines: AlignedLines = AlignedLines()
        for entry in state.entries {
            let rollout: Rollout = entry.rollout
            let progress: RolloutProgress = RolloutProgress(entry, state.reports)
            let phase: String = rollout.isDraft ? "draft" : entry.isStopped ? "stopped" : "running"
            items.append(
                .object([
                    ("prefix", .base64(rollout.prefix)), ("to", .string("\(rollout.target)")),
                    ("state", .string(phase)), ("values", .integer(Int64(entry.values.count))),
                    ("selected", .integer(Int64(progress.selectedCount))),
                    ("applied", .integer(Int64(progress.appliedCount))),
                    ("failed", .integer(Int64(entry.failures.count))),
                    ("reason", .string(rollout.reason)),
                ]))
            let row: [String] = [
                cell(Data(rollout.prefix)), cell(Data("\(rollout.target)".utf8)), phase,
                Words.count(entry.values.count, "value"),
                "\(progress.appliedCount) of \(progress.selectedCount) applied"
                    + (entry.failures.isEmpty ? "" : ", \(entry.failures.count) failed"),
                cell(Data(rollout.reason.utf8)),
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
                            $0.add("values", Int64(entry.values.count))
                            $0.add("draft", .bool(entry.rollout.isDraft))
                            $0.add("stopped", .bool(entry.isStopped))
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
                            $0.add("revision", report.revision)
                            $0.add("in_rollout", .bool(report.isInRollout))
                            if !report.failureReason.isEmpty {
                                $0.add("refusal", .string(report.failureReason))
                            }
                        }.json
                    })
            ),
        ]
    }
}
