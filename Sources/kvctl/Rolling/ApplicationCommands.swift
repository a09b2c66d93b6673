import ArgumentParser
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletRollingCore

/// The operator's side of rolling changes.
extension ApplicationKeys {
    /// `kvctl rollout status --app`.
    func showStatus(_ waiting: WaitOptions, _ globals: GlobalOptions) async throws {
        let client: KVClient = try globals.makeClient()
        var state: Application = try await readExisting(client)
        let outcome: RolloutOutcome? = waiting.wait ? try await wait(&state, waiting, client) : nil
        let change: RollingChange = await RollingChange(name: name, state: state).explained(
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

    func readExisting(_ client: KVClient) async throws -> Application {
        let state: Application = try await read(client)
        guard state.instances.isEmpty, state.failure == nil else { return state }
        throw CommandFailure(
            "no instance of \(name.shellQuoted) is running; check the name, or start one with "
                + "kvctl run --app \(name.shellQuoted)")
    }

    /// Without the probe, an instance that has not heard of a change would look up to date.
    private func wait(_ state: inout Application, _ waiting: WaitOptions, _ client: KVClient)
        async throws -> RolloutOutcome
    {
        let previous: Int64 = state.probe
        var written: Int64 = 0
        return try await waiting.poll {
            if written == 0 { written = try await client.put(probe, []).header.revision }
            state = try await read(client)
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

extension RolloutCommand {
    struct Retry: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Try a stopped or stalled rolling change again, with the same values.")

        @Option(help: ArgumentHelp("The application of kvctl run --app.", valueName: "name"))
        var app: ApplicationKeys

        @Flag(
            help:
                "Do not count unready instances against --max-unavailable, for the current change.")
        var skipUnready: Bool = false

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            noteFutility(try await app.readExisting(client))
            var operations: [KVTransaction.Operation] = [
                .delete(.key(app.failure)), .delete(.prefix(app.turn(""))), .put(app.retry, ""),
            ]
            if skipUnready { operations.append(.put(app.skip, "")) }
            let retry = KVTransaction(then: operations)
            _ = try await writing(check: "kvctl rollout status --app \(app.name.shellQuoted)") {
                () throws(KVClientError) in try await client.commit(retry)
            }
            Output.write(globals.printer.result("OK", [("app", .string(app.name))]))
        }

        private func noteFutility(_ state: Application) {
            let name: String = app.name.shellQuoted
            if state.stopReason == nil, state.stall == nil {
                Output.note("kvctl: no change of \(name) has stopped or stalled")
            } else if state.waitsForUnready, !skipUnready {
                Output.note(
                    "kvctl: the change still waits for unready instances; to go on without them, add --skip-unready"
                )
            }
        }
    }
}
