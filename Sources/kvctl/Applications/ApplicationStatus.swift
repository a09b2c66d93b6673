import KVClient
import MartletChanges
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
        let loop: WaitLoop = waiting.begin()
        var wait = ApplicationWait(
            app, try await loop.retrying { try await app.readExisting(client) })
        var outcome: RolloutOutcome?
        var canary: StoredRollout?
        if waiting.wait {
            outcome = try await loop.poll {
                try await wait.refresh(client, loop)
                guard wait.outcome == .applied else { return (wait.outcome, wait.progress) }
                if try await wait.isChangeReverted(client) { return (.aborted, wait.progress) }
                canary = try await wait.stoppedRollout(client)
                return (canary == nil ? .applied : .failed, wait.progress)
            }
        }
        let change: RollingChange = await wait.change.explained(client, globals)
        let printer: Printer = globals.printer
        let lost: [Reader] = wait.state.lostInstances.map {
            Reader(lost: $0.name, app: app.name, lease: $0.lease, globals)
        }
        let canaryFailure: String? = canary?.failureAdvice.map {
            "a canary rollout has stopped: \($0)"
        }
        if printer.format == .json {
            var more: [(String, JSON)] = lost.isEmpty ? [] : [("lost", .array(lost.map(\.json)))]
            if let canaryFailure { more.append(("failure", .string(canaryFailure))) }
            Output.write(printer.adding(more).jsonLine(change.json(outcome: outcome)))
        } else {
            Output.write(change.text(printer) + TerminalLines.bytes(lost.compactMap(\.lossNotice)))
        }
        if let canaryFailure { throw CommandFailure(canaryFailure) }
        if let outcome, let failure = change.failure(of: outcome, limit: loop.limit) {
            throw failure
        }
    }
}
