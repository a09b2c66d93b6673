import ArgumentParser
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

extension RolloutCommand {
    /// `kvctl rollout widen`.
    struct Widen: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "widen",
            abstract: "Extend a rollout to more subscribers, or retry after a failure.",
            discussion: """
                Adds no subscriber while a selected one has failed, or has yet to apply the staged \
                values. To retry, give the current target.
                """)

        @Argument(help: "The rollout's key or key prefix.")
        var prefix: String

        @Option(
            help: ArgumentHelp(
                "Target percentage or labels: 50%, or region=eu.", valueName: "target"))
        var to: String

        @Flag(
            inversion: .prefixedNo,
            help: "Add subscribers only if the selected ones have applied the values.")
        var requireApplied: Bool = true

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let target: RolloutTarget = try Rollouts.target(to)
            let rollouts = Rollouts(try globals.makeClient(reason: reason))
            var wait = try await RolloutWait(rollouts, prefix: prefix, .once, globals)
            let stored: StoredRollout = wait.entry
            try await rollouts.store.widen(stored, to: target) {
                if requireApplied { try await approve(&wait) }
            }
            await rollouts.warnIfUnmatched(
                Rollout(prefix: stored.rollout.prefix, target: target, salt: stored.rollout.salt),
                Terminal(globals: globals))
            Output.write(
                globals.printer.result(
                    "OK",
                    [("prefix", .base64(stored.rollout.prefix)), ("to", .string("\(target)"))])
            )
        }

        private func approve(_ wait: inout RolloutWait) async throws {
            guard try await !wait.allows(\.allowsWidening) else { return }
            let waiting: String = globals.connection.suggestion(
                "kvctl rollout status \(prefix.shellQuoted) --wait")
            let cause: String =
                wait.entry.failureAdvice
                ?? "\(wait.summary). To wait for the subscribers, run: \(waiting)"
            throw CommandFailure(
                "cannot widen: \(cause). To widen the rollout anyway, add --no-require-applied")
        }
    }
}
