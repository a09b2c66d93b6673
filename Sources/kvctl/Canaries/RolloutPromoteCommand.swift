import ArgumentParser
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

extension RolloutCommand {
    /// `kvctl rollout promote`.
    struct Promote: WritingCommand {
        static let configuration = CommandConfiguration(
            commandName: "promote",
            abstract: "Make the staged values the stable values for all clients.",
            discussion: """
                Fails unless all selected subscribers, and at least one, have applied the staged \
                values. Without -m, the change history records the reason of `rollout start`.

                With --wait, it waits for those subscribers, promotes, and then waits for all other \
                readers, as put --wait does.
                """)

        @Argument(help: "The rollout's key or key prefix.")
        var prefix: String

        @Flag(
            inversion: .prefixedNo, help: "Promote only values that the subscribers have applied.")
        var requireApplied: Bool = true

        @OptionGroup var atomicity: AtomicOption

        @OptionGroup var options: WriteOptions

        @OptionGroup var globals: GlobalOptions

        private func approve(_ wait: RolloutWait) throws(CommandFailure) {
            guard wait.progress.verdict != .proven else {
                if let gap = wait.progress.gap { Output.printError("warning: \(gap)") }
                return
            }
            guard requireApplied else { return }
            let commands: [String] = ["--wait", "--no-require-applied"].map {
                globals.connection.suggestion("kvctl rollout promote \(prefix.shellQuoted) \($0)")
            }
            throw CommandFailure(
                "cannot promote: \(wait.entry.firstFailure ?? wait.summary). To wait for "
                    + "the subscribers, run: \(commands[0]). To promote untested values, run: \(commands[1])"
            )
        }

        func run(in context: WriteContext) async throws {
            let loop: WaitLoop = options.waiting.begin()
            var wait = try await RolloutWait(
                Rollouts(context.client, store: context.store), prefix: prefix, loop, globals)
            if options.waiting.wait {
                let outcome: WaitOutcome = try await wait.run()
                try wait.check(outcome)
                guard outcome != .promoted else {
                    throw CommandFailure("another client has already promoted this rollout")
                }
            } else if requireApplied {
                _ = try await wait.allows { $0 == .proven }
            }
            let stored: StoredRollout = wait.entry
            let values: String = Words.count(stored.values.count, "value")
            let members: [(String, JSON)] = [
                ("prefix", .base64(stored.rollout.prefix)),
                ("promoted", .integer(Int64(stored.values.count))),
            ]
            try await context.carryOut(
                try await context.session.promotion(of: stored), options.settings(atomicity),
                options,
                loop: loop, approve: { try approve(wait) },
                report: { result in
                    guard result.isDryRun else {
                        return { $0.result("promoted \(values)", members) }
                    }
                    context.console.write(globals.printer.keys(of: result.operations))
                    return {
                        $0.result("would promote \(values)", members + [("dry_run", .bool(true))])
                    }
                })
        }
    }
}
