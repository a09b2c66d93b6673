import ArgumentParser
import KVClient
import MartletChanges
import MartletClientCommand
import MartletRollingCore

extension RolloutCommand {
    struct Retry: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "retry",
            abstract: "Try a stopped or stalled rolling change again, with the same values.")

        @Option(help: ArgumentHelp("The application of kvctl run --app.", valueName: "name"))
        var app: ApplicationKeys

        @Flag(
            help:
                "Do not count unready instances against --max-unavailable, for the current change.")
        var skipUnready: Bool = false

        @OptionGroup var waiting: WaitOptions

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            noteIfIneffective(try await app.readExisting(client))
            var operations: [KVTransaction.Operation] = [
                .delete(.key(app.failure)), .delete(.prefix(app.turn(""))), .put(app.retry, ""),
            ]
            if skipUnready { operations.append(.put(app.skip, "")) }
            let retry = KVTransaction(then: operations)
            _ = try await writing(check: "kvctl rollout status --app \(app.name.shellQuoted)") {
                () throws(KVClientError) in try await client.commit(retry)
            }
            guard waiting.wait else {
                return Output.write(globals.printer.result("OK", [("app", .string(app.name))]))
            }
            try await ApplicationStatus(app: app, globals: globals).wait(waiting.begin(), client)
        }

        private func noteIfIneffective(_ state: Application) {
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
