import KVClient
import MartletClientCommand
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
        if waiting.wait {
            outcome = try await loop.poll {
                try await wait.refresh(client)
                if wait.outcome == .applied, try await wait.isChangeReverted(client) {
                    return (.aborted, wait.progress)
                }
                return (wait.outcome, wait.progress)
            }
        }
        let change: RollingChange = await wait.change.explained(client, globals)
        let printer: Printer = globals.printer
        Output.write(
            printer.format == .json
                ? printer.jsonLine(change.json(outcome: outcome)) : change.text(printer))
        if let outcome, let failure = change.failure(of: outcome, limit: loop.limit) {
            throw failure
        }
    }
}
