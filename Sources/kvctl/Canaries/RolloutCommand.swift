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
        var records = ReaderRecords()
        let denied: [KeyRange] = try await client.complete(&records)
        let lacksChanges: Bool = denied.contains(ReaderRecords.applicationRange)
        let lacksCanaries: Bool = denied.contains(where: Rollouts.ranges.contains)
        // Reading them again names the missing permission.
        if lacksChanges, lacksCanaries { _ = try await Rollouts(client).state() }
        if lacksChanges {
            Output.note("kvctl: rolling changes are omitted without permission under martlet/apps/")
        } else if lacksCanaries {
            Output.note(
                "kvctl: canary rollouts are omitted without permission to read martlet/rollouts/ "
                    + "and martlet/instances/")
            records.replace(ReaderRecords.rolloutRange, with: ([], 0))
        }
        return (Rollouts.State(records), RollingChange.all(in: records))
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
            abstract: "Show the rollouts and rolling changes of a prefix, and its readers.",
            discussion: """
                With --wait and a canary rollout, exits with 0 once all selected readers, and at \
                least one, are ready with the staged values, or the rollout is promoted. Values that \
                affect any reader must affect a selected one. It exits with 1 if a reader fails or \
                the rollout is aborted, and with 4 if the time runs out. Without a canary rollout, \
                it waits as kvctl readers --wait does.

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
            guard prefix?.isEmpty == false || app != nil || !waiting.wait else {
                throw ValidationError(
                    "--wait needs a key, a prefix or --app; see kvctl rollout list")
            }
        }

        func run() async throws {
            let rollouts = Rollouts(try globals.makeClient())
            let loop: WaitLoop = waiting.begin()
            if let app {
                let status = ApplicationStatus(app: app, globals: globals)
                guard waiting.wait else { return try await status.show(rollouts.client) }
                return try await status.wait(loop, rollouts.client)
            }
            let text: String = prefix ?? ""
            guard waiting.wait else {
                await noteApplication(named: text, rollouts.client)
                return try await show(text, rollouts)
            }
            let feed = RecordFeed(rollouts.client)
            // The wait for a canary explains a missing permission.
            let isKnown: Bool = try await loop.retrying {
                try await ifPermitted { try await feed.follow(ReaderRecords.rolloutRange) } != nil
            }
            if isKnown, (try? Rollouts.State(feed.records).find(text)) == nil {
                return try await waitForValues(of: text, loop, feed, rollouts.client)
            }
            var wait = try await RolloutWait(rollouts, prefix: text, loop, globals, feed: feed)
            let outcome: WaitOutcome = try await wait.run()
            var records: ReaderRecords = wait.records
            try await rollouts.client.complete(&records)
            try await write(
                Rollouts.State(records).overlapping(wait.entry.rollout.prefix), [], of: text,
                [("outcome", .string(outcome.rawValue))], rollouts.client)
            try wait.check(outcome)
        }

        private func waitForValues(
            of text: String, _ loop: WaitLoop, _ feed: RecordFeed, _ client: KVClient
        ) async throws {
            await noteApplication(named: text, client)
            var wait = try await ReaderWait(
                for: .current(.ranges(Subtree(text: text).ranges), name: text.shellQuoted), of: [],
                loop, client, globals, feed: feed)
            let result: ReaderWait.Result = await wait.run()
            let prefix: [UInt8] = DirectoryPrefix(text.rawBytes).bytes
            do {
                try await write(
                    Rollouts.State(wait.records).overlapping(prefix),
                    RollingChange.all(in: wait.records).filter { $0.overlaps(prefix) }, of: text,
                    wait.json(result), client)
            } catch let error as KVClientError where result.failure != nil {
                Output.printError("\(error)")
            }
            try wait.finish(result)
        }

        /// The argument is a prefix, but users also type an application's name.
        private func noteApplication(named name: String, _ client: KVClient) async {
            guard let keys = ApplicationKeys(argument: name),
                (try? await keys.readExisting(client)) != nil
            else { return }
            let command: String = globals.connection.suggestion(
                "kvctl rollout status --app \(name.shellQuoted)" + (waiting.wait ? " --wait" : ""))
            Output.note("kvctl: for the application \(name.shellQuoted), run: \(command)")
        }

        private func write(
            _ state: Rollouts.State, _ changes: [RollingChange], of text: String,
            _ members: [(String, JSON)], _ client: KVClient
        ) async throws {
            var causes: [[UInt8]: FailedChange] = [:]
            for entry in state.entries where !entry.failures.isEmpty {
                causes[entry.rollout.prefix] = await FailedChange(entry, client, globals)
            }
            var explained: [RollingChange] = []
            for change in changes { explained.append(await change.explained(client, globals)) }
            var view = try await ReaderView(of: .ranges(Subtree(text: text).ranges), client)
            let readers: [Reader] = try await view.readers(state.records.allReports)
            Output.write(
                globals.printer.rollouts(
                    state, causes, explained, readers, members: members, globals))
            if members.isEmpty, globals.writeOut != .json,
                let notice = Reader.lossNotice(readers, globals)
            {
                Output.note("kvctl: \(notice)")
            }
        }

        private func show(_ text: String, _ rollouts: Rollouts) async throws {
            let (all, allChanges) = try await RolloutCommand.readAll(rollouts.client)
            let prefix: [UInt8] = DirectoryPrefix(text.rawBytes).bytes
            let state: Rollouts.State = all.overlapping(prefix)
            let changes: [RollingChange] = allChanges.filter { $0.overlaps(prefix) }
            try await write(state, changes, of: text, [], rollouts.client)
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

        @OptionGroup var waiting: WaitOptions

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let rollouts = Rollouts(try globals.makeClient(reason: reason))
            let entry = try await rollouts.find(prefix, globals, read: rollouts.state).entry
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
            let members: [(String, JSON)] = [
                ("prefix", .base64(entry.rollout.prefix)), ("promoted", .integer(Int64(promoted))),
            ]
            if !waiting.wait || globals.writeOut != .json {
                Output.write(globals.printer.result("OK", members))
            }
            guard waiting.wait else { return }
            var wait = try await ReaderWait(
                for: .reverted(.keys(Set(entry.values.map(StoredRollout.stableKey)))), of: [],
                waiting.begin(), rollouts.client, globals)
            try await wait.run(globals.printer) { $0.result("OK", members) }
        }
    }
}
