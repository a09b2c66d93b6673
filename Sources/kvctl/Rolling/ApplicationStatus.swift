import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletRollingCore

/// `kvctl rollout status --app`: shows a rolling change, and with `--wait` waits for its outcome.
struct ApplicationStatus {
    let app: ApplicationKeys
    let waiting: WaitOptions
    let globals: GlobalOptions

    func run() async throws {
        let client: KVClient = try globals.makeClient()
        var state: Application = try await app.readExisting(client)
        let outcome: RolloutOutcome? = waiting.wait ? try await wait(&state, client) : nil
        let change: RollingChange = await RollingChange(name: app.name, state: state).explained(
            client, globals)
        let printer: Printer = globals.printer
        Output.write(
            printer.format == .json
                ? printer.jsonLine(change.json(outcome: outcome)) : change.text(printer))
        let retry: String = change.retryCommand.map { ", or run: \($0)" } ?? ""
        switch outcome {
        case nil, .applied, .promoted: break
        case .failed:
            throw CommandFailure(
                "the change has stopped (\(state.stopReason ?? "")); correct the values\(retry)"
            )
        case .aborted:
            throw CommandFailure(
                "an unconfirmed change was reverted, or the store was restored; "
                    + "see kvctl history, and write the values again")
        case .timedOut:
            let rest: String =
                change.stall.map { "the change is stalled (\($0)); repair the instances\(retry)" }
                ?? "the change continues"
            throw CommandFailure(
                "timed out after \(waiting.limit); \(rest)", status: ExitStatus.timedOut)
        }
    }

    /// Writes the probe key, and polls until the change has an outcome. Each instance reads its
    /// values again, and then copies the probe's revision into its status. Without the probe, an
    /// instance that has not seen the change yet would look up to date.
    private func wait(_ state: inout Application, _ client: KVClient) async throws -> RolloutOutcome
    {
        let previous: Int64 = state.probe
        var written: Int64 = 0
        return try await waiting.poll {
            if written == 0 { written = try await client.put(app.probe, []).header.revision }
            state = try await app.read(client)
            var outcome: RolloutOutcome? = state.outcome(ofProbe: written).map(RolloutOutcome.init)
            if outcome == .applied,
                try await RevertCheck(state, client).isLatestChangeReverted(
                    before: written, since: previous)
            {
                outcome = .aborted
            }
            let count: Int = state.statuses.count { $0.state == .ready && $0.probe >= written }
            return (
                outcome, "\(count) of \(Words.count(state.instances.count, "instance")) up to date"
            )
        }
    }
}

extension RolloutOutcome {
    fileprivate init(_ outcome: Application.Outcome) {
        switch outcome {
        case .applied: self = .applied
        case .failed: self = .failed
        case .aborted: self = .aborted
        }
    }
}
