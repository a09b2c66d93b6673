import ArgumentParser
import ClientCommand
import FoundationEssentials
import JSONCoding
import KVClient
import KVRollouts
import Settings

/// `kvctl rollout …`.
struct RolloutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rollout", abstract: "Manage canary rollouts of new values.",
        discussion: """
            Rollouts reach subscribers that use kvctl watch --as NAME, KVConfigurationProvider or \
            kvagent. All other clients see the stable values.

              kvctl rollout start config --from ./new --to 10%
              kvctl rollout status config
              kvctl rollout widen config --to 50%
              kvctl rollout promote config

            If a subscriber fails to apply the new values, all subscribers revert to the stable \
            ones.
            """,
        subcommands: [Start.self, Status.self, Widen.self, Promote.self, Abort.self])

    struct Start: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Start a rollout from the files in a directory.",
            discussion: """
                Files map to keys as in kvctl import; other keys are unchanged. Selection is \
                deterministic: a subscriber in 10% is also in 20%, and stays selected across \
                restarts.
                """)

        @Argument(help: "The key prefix; \"config\" means \"config/\".")
        var prefix: String

        @Option(help: "The directory with the new values.", completion: .directory)
        var from: String

        @Option(
            help: ArgumentHelp(
                "Target percentage or labels: 10%, or region=eu,tier=canary.", valueName: "target"))
        var to: String

        @Flag(help: "Continue if a subscriber fails to apply the values.")
        var continueOnFailure: Bool = false

        /// The former name of `--continue-on-failure`.
        @Flag(help: .hidden)
        var goOn: Bool = false

        @OptionGroup var files: FileTreeOptions

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let target = try Rollouts.target(to)
            let client = try globals.makeClient(reason: reason)
            let rollouts = Rollouts(client)
            let prefix = DirectoryPrefix(prefix.rawBytes)
            try await rollouts.checkNoOverlap(prefix.bytes)
            let tree = try files.read(from)
            var plan = ImportPlan(directory: from.rawBytes, prefix: prefix)
            try await plan.compare(tree.files, with: client)
            for failure in plan.failures { Output.printError(failure) }
            guard tree.failures.isEmpty, plan.failures.isEmpty else {
                throw CommandFailure("some files could not be read, so the rollout was not started")
            }
            guard !plan.changes.isEmpty else {
                throw CommandFailure(
                    "the files in \(from) match the stable values, so the rollout was not started")
            }
            ImportCommand.show(plan, globals.printer)
            if plan.unchangedCount > 0 {
                await UnconfirmedChanges.warn(below: prefix.bytes, except: nil, globals, client)
            }
            var rollout = Rollout(
                prefix: prefix.bytes, target: target,
                salt: String(UInt64.random(in: 0 ... .max), radix: 36))
            (rollout.stopsOnFailure, rollout.reason) = (!(continueOnFailure || goOn), reason.text)
            try await rollouts.start(
                rollout, plan, timeout: globals.connection.commandTimeout.duration)
            await rollouts.warnIfUnmatched(rollout)
            Output.write(
                globals.printer.result(
                    "staged \(Words.count(plan.changes.count, "value")) for \(target)",
                    [("prefix", .base64(prefix.bytes)), ("to", .string("\(target)"))]
                        + ImportCommand.json(plan.changes)))
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show each subscriber's applied revision and failures.")

        @Argument(help: "The key prefix (default: all rollouts).")
        var prefix = ""

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let state = try await Rollouts(try globals.makeClient()).state()
            let prefix = DirectoryPrefix(prefix.rawBytes).bytes
            Output.write(globals.printer.rollouts(state.overlapping(prefix)))
        }
    }

    struct Widen: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Extend a rollout to more subscribers, or retry after a failure.")

        @Argument(help: "The key prefix.")
        var prefix: String

        @Option(
            help: ArgumentHelp(
                "Target percentage or labels: 50%, or region=eu.", valueName: "target"))
        var to: String

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let target = try Rollouts.target(to)
            let rollouts = Rollouts(try globals.makeClient(reason: reason))
            let entry = try await rollouts.find(prefix)
            try await rollouts.widen(entry, to: target)
            await rollouts.warnIfUnmatched(
                Rollout(prefix: entry.rollout.prefix, target: target, salt: entry.rollout.salt))
            Output.write(
                globals.printer.result(
                    "OK", [("prefix", .base64(entry.rollout.prefix)), ("to", .string("\(target)"))])
            )
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Make the staged values the stable values for all clients.",
            discussion: "Without -m, the change history records the reason of `rollout start`.")

        @Argument(help: "The key prefix.")
        var prefix: String

        @OptionGroup var atomicity: AtomicOption

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            var rollouts = Rollouts(try globals.makeClient(reason: reason))
            let entry = try await rollouts.find(prefix)
            let inherited = entry.rollout.reason
            if reason.text.isEmpty, 1...ReasonOption.maximumBytes ~= inherited.utf8.count {
                var reason = reason
                reason.text = inherited
                rollouts = Rollouts(try globals.makeClient(reason: reason))
            }
            let count = try await rollouts.promote(entry, atomicity)
            Output.write(
                globals.printer.result(
                    "promoted \(Words.count(count, "value"))",
                    [
                        ("prefix", .base64(entry.rollout.prefix)),
                        ("promoted", .integer(Int64(count))),
                    ]))
        }
    }

    struct Abort: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Discard the staged values and revert all subscribers.")

        @Argument(help: "The key prefix.")
        var prefix: String

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let rollouts = Rollouts(try globals.makeClient(reason: reason))
            let entry = try await rollouts.find(prefix)
            let promoted = try await rollouts.promotedCount(entry)
            try await rollouts.end(entry)
            if promoted > 0 {
                let directory = String(rawBytes: entry.rollout.prefix).shellQuoted
                Output.note(
                    "kvctl: an interrupted promotion has already made \(Words.count(promoted, "value")) stable. To revert: "
                        + "kvctl rollback \(directory) --to \(entry.revision)")
            }
            Output.write(
                globals.printer.result(
                    "OK",
                    [
                        ("prefix", .base64(entry.rollout.prefix)),
                        ("promoted", .integer(Int64(promoted))),
                    ]))
        }
    }
}
