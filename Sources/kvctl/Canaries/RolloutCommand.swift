import ArgumentParser
import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl rollout …`.
struct RolloutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rollout", abstract: "Manage canary rollouts and rolling changes.",
        discussion: """
            Rollouts reach subscribers that use --as NAME of kvctl run or watch, \
            KVConfigurationProvider or kvagent. All other clients see the stable values.

              kvctl rollout start config --from ./new --to 10%
              kvctl rollout status config --wait
              kvctl rollout widen config --to 50%
              kvctl rollout promote config --wait

            If a subscriber fails to apply the new values, all subscribers revert to the stable \
            ones.
            """,
        subcommands: [
            Start.self, List.self, Status.self, Widen.self, Promote.self, Abort.self, Retry.self,
        ])

    /// Reads both kinds. A user may have the permissions for only one.
    fileprivate static func readAll(_ client: KVClient) async throws
        -> (Rollouts.State, [RollingChange])
    {
        let changes: [RollingChange]? = try await RollingChange.all(client)
        do {
            let state: Rollouts.State = try await Rollouts(client).state()
            if changes == nil {
                Output.note(
                    "kvctl: rolling changes are omitted without permission under martlet/apps/")
            }
            return (state, changes ?? [])
        } catch let error as KVClientError where error.kind == .refused(.permissionDenied) {
            guard let changes else { throw error }
            Output.note(
                "kvctl: canary rollouts are omitted without permission to read martlet/rollouts/ "
                    + "and martlet/instances/")
            return (Rollouts.State(), changes)
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the canary rollouts and rolling changes in progress, one per line.")

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            let (state, changes) = try await RolloutCommand.readAll(client)
            Output.write(globals.printer.rolloutList(state, changes))
            if state.entries.isEmpty, changes.isEmpty, globals.writeOut != .json {
                Output.note("kvctl: no rollout is in progress")
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status",
            abstract: "Show which readers run the current values, and which keys the others lack.",
            discussion: """
                Readers are the instances of kvctl run --app, agents, and subscribers with a name.

                With --wait, exits with 0 once all selected subscribers, and at least one, are \
                ready with the staged values, or the rollout is promoted. Values that affect any \
                subscriber must affect a selected one. It exits with 1 if a \
                subscriber fails or the rollout is aborted, and with 4 if the time runs out.

                With --app, shows the instances of kvctl run --app instead. --wait then \
                exits with 0 once all run the current values, and with 1 if the change or a \
                canary rollout to them has stopped, or the change was reverted for lack of \
                confirmation.

                  kvctl rollout status /shop/
                  kvctl rollout status --app shop --wait --timeout 5m
                """)

        @Argument(help: "The key or key prefix (default: all keys).")
        var prefix: String?

        @Option(help: ArgumentHelp("Show this application's rolling change.", valueName: "name"))
        var app: ApplicationKeys?

        @OptionGroup var waiting: WaitOptions

        @OptionGroup var globals: GlobalOptions

        func validate() throws {
            if prefix != nil, app != nil {
                throw ValidationError("give a prefix or --app, not both")
            }
            guard prefix != nil || app != nil || !waiting.wait else {
                throw ValidationError(
                    "--wait needs a rollout's prefix or --app; see kvctl rollout list")
            }
        }

        func run() async throws {
            if let app {
                return try await ApplicationStatus(app: app, waiting: waiting, globals: globals)
                    .run()
            }
            let rollouts = Rollouts(try globals.makeClient())
            let text: String = prefix ?? ""
            guard waiting.wait else {
                await noteApplication(named: text, rollouts.client)
                return try await show(text, rollouts)
            }
            var wait = try await RolloutWait(rollouts, prefix: text, waiting.begin(), globals)
            let outcome: RolloutOutcome = try await wait.run()
            let state: Rollouts.State = wait.state.overlapping(wait.entry.rollout.prefix)
            try await write(state, [], of: text, outcome, rollouts.client)
            try wait.check(outcome)
        }

        /// The argument is a prefix, but users also type an application's name.
        private func noteApplication(named name: String, _ client: KVClient) async {
            guard let keys = ApplicationKeys(argument: name),
                (try? await keys.readExisting(client)) != nil
            else { return }
            let command: String = globals.connection.suggestion(
                "kvctl rollout status --app \(name.shellQuoted)")
            Output.note("kvctl: for the application \(name.shellQuoted), run: \(command)")
        }

        private func write(
            _ state: Rollouts.State, _ changes: [RollingChange], of text: String,
            _ outcome: RolloutOutcome?, _ client: KVClient
        ) async throws {
            var causes: [[UInt8]: FailedChange] = [:]
            for entry in state.entries where !entry.failures.isEmpty {
                causes[entry.rollout.prefix] = await FailedChange(entry, client, globals)
            }
            var explained: [RollingChange] = []
            for change in changes { explained.append(await change.explained(client, globals)) }
            let readers: [Reader] = try await readers(of: text, client)
            Output.write(
                globals.printer.rollouts(state, causes, explained, readers, outcome: outcome))
        }

        private func readers(of text: String, _ client: KVClient) async throws -> [Reader] {
            let reports: [ReaderReport] = ReaderReport.all(
                try await ifPermitted { try await client.subscriberStatuses() },
                try await ifPermitted { try await ApplicationKeys.readAll(client) })
            var view = try await ReaderView(
                of: .ranges(Subtree(text: text).ranges), client, globals)
            return try await view.readers(reports)
        }

        private func ifPermitted<Item>(_ read: () async throws -> [Item]) async throws -> [Item] {
            do {
                return try await read()
            } catch let error as KVClientError where error.kind == .refused(.permissionDenied) {
                return []
            }
        }

        private func show(_ text: String, _ rollouts: Rollouts) async throws {
            let (all, allChanges) = try await RolloutCommand.readAll(rollouts.client)
            let prefix: [UInt8] = DirectoryPrefix(text.rawBytes).bytes
            let state: Rollouts.State = all.overlapping(prefix)
            let changes: [RollingChange] = allChanges.filter { $0.overlaps(prefix) }
            try await write(state, changes, of: text, nil, rollouts.client)
            guard state.entries.isEmpty, changes.isEmpty, let twin = SlashHint.twin(of: prefix)
            else { return }
            guard let other = all.overlapping(twin).entries.first else {
                return await SlashHint.note(for: prefix, rollouts.client)
            }
            let name: String = String(rawBytes: other.rollout.prefix).shellQuoted
            SlashHint.note("\(text.shellQuoted) has no rollout; did you mean \(name)?")
        }
    }

    struct Abort: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "abort", abstract: "Discard the staged values and revert all subscribers.")

        @Argument(help: "The rollout's key or key prefix.")
        var prefix: String

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let rollouts = Rollouts(try globals.makeClient(reason: reason))
            let entry = try await rollouts.find(prefix, globals).entry
            let (promoted, revisions) = try await rollouts.store.promotedPart(of: entry)
            try await rollouts.store.end(entry)
            if promoted > 0 {
                let commands: [String] = revisions.map {
                    Undo.command(
                        revision: $0, under: String(rawBytes: entry.rollout.prefix),
                        inBatches: true, Terminal(globals: globals))
                }
                Output.note(
                    "kvctl: an interrupted promotion has already made \(Words.count(promoted, "value")) stable. To revert: "
                        + commands.joined(separator: " && "))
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
