import ArgumentParser
import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

extension RolloutCommand {
    /// `kvctl rollout start`.
    struct Start: WritingCommand {
        static let configuration = CommandConfiguration(
            commandName: "start",
            abstract: "Start a rollout of one key, of a directory, or of another prefix.",
            discussion: """
                --from and --from-prefix read their source as kvctl import does; other keys are \
                unchanged. Selection is deterministic: a subscriber in 10% is also in 20%, and \
                stays selected across restarts. With --wait, it then waits as kvctl rollout status does.

                  kvctl rollout start config --from ./new --to 10%
                  kvctl rollout start prod --from-prefix staging --exclude db/ --to name=web-1
                  kvctl rollout start config/limit 300 --to tier=canary
                  kvctl rollout start config/app.yaml --file app.yaml --to 10%
                """)

        @Argument(
            help: """
                The key, or with --from or --from-prefix the key prefix; "config" then means \
                "config/".
                """)
        var prefix: String = ""

        @OptionGroup var everything: AllKeysOption

        @Argument(help: "The key's new value, or \"-\" for stdin.")
        var value: String?

        @Option(help: "Read the key's new value from this file.", completion: .file())
        var file: String?

        @Option(help: "The directory with the new values.", completion: .directory)
        var from: String?

        @Option(help: ArgumentHelp("The prefix with the new values.", valueName: "source"))
        var fromPrefix: String?

        @Option(
            help: ArgumentHelp(
                "Target percentage, labels or subscriber: 10%, region=eu,tier=canary, or name=web-1.",
                valueName: "target"))
        var to: String

        @Flag(help: "Continue if a subscriber fails to apply the values.")
        var continueOnFailure: Bool = false

        @OptionGroup var files: FileTreeOptions

        @OptionGroup var options: PlanOptions

        @OptionGroup var waiting: WaitOptions

        @OptionGroup var globals: GlobalOptions

        /// Nil for a rollout of one key.
        private var origin: ImportOrigin? {
            from.map { .directory($0) } ?? fromPrefix.map { .prefix(DirectoryPrefix($0.rawBytes)) }
        }

        func validate() throws {
            guard [value, file, from, fromPrefix].count(where: { $0 != nil }) == 1 else {
                throw ValidationError(
                    "give exactly one of a value, --file, --from and --from-prefix")
            }
            try everything.selection(prefix, .directory)
            try options.check(waiting)
            guard origin != nil || files.exclude.isEmpty else {
                throw ValidationError("--exclude requires --from or --from-prefix")
            }
            let namesKey: Bool = !prefix.isEmpty && !prefix.hasSuffix("/")
            guard origin != nil || namesKey else {
                throw ValidationError(
                    "a value needs a key; for the keys under a prefix, use --from DIRECTORY")
            }
        }

        func run(in context: WriteContext) async throws {
            let target: RolloutTarget = try Rollouts.target(to)
            var rollout = Rollout(
                prefix: origin == nil ? prefix.rawBytes : DirectoryPrefix(prefix.rawBytes).bytes,
                target: target, salt: String(UInt64.random(in: 0 ... .max), radix: 36))
            rollout.stopsOnFailure = !continueOnFailure
            rollout.reason = options.reason.text
            try await context.store.checkNoRollout(overlaps: rollout.prefix)
            var plan: ChangePlan =
                if let origin { try await plan(from: origin, context) } else {
                    try await planOneKey(context)
                }
            plan.route = .staged(rollout)
            plan.check = "kvctl rollout status"
            try await context.session.carryOut(
                plan, options.settings,
                preview: { plan, _ in
                    context.console.write(globals.printer.keys(of: plan.operations))
                })
            let rollouts = Rollouts(context.client, store: context.store)
            await rollouts.warnIfUnmatched(rollout, context.console)
            var members: [(String, JSON)] =
                [("prefix", .base64(rollout.prefix)), ("to", .string("\(target)"))]
                + Printer.json(putsOf: plan.operations)
            if options.dryRun { members.append(("dry_run", .bool(true))) }
            let values: String = Words.count(plan.operations.count, "value")
            let text: String =
                "\(options.dryRun ? "would stage" : "staged") \(values) for \(target)"
            guard waiting.wait else {
                return context.console.write(globals.printer.result(text, members))
            }
            if globals.writeOut != .json {
                context.console.write(globals.printer.result(text, members))
            }
            var wait = try await RolloutWait(rollouts, prefix: prefix, waiting.begin(), globals)
            let outcome: WaitOutcome = try await wait.run()
            globals.writeIfJSON(members + [("outcome", .string(outcome.rawValue))])
            try wait.check(outcome)
        }

        private func planOneKey(_ context: WriteContext) async throws -> ChangePlan {
            let key: [UInt8] = prefix.rawBytes
            let content = Data(
                try ValueInput.read(value, file: file, input: context.console.input) ?? [])
            let stable: Etcd.KeyValue? = try await context.store.range(.keys(.key(key))).kvs.first
            guard stable?.value != content else {
                throw CommandFailure(
                    "\(prefix.shellQuoted) already has this value, so the rollout was not started")
            }
            if stable == nil {
                let hints = SlashHint(context.store)
                context.session.note(
                    hint: await hints.hint(forKey: key, directoryAdvice: "use --from DIRECTORY"))
            }
            var put: KeyOperation = .put(key, PlannedValue(content))
            put.storedRevision = stable?.modRevision ?? 0
            return ChangePlan(computed: [put])
        }

        private func plan(from origin: ImportOrigin, _ context: WriteContext) async throws
            -> ChangePlan
        {
            let source: ImportSource = try await origin.read(
                for: everything.selection(prefix, .directory), files, context.session)
            var settings: WriteSettings = options.settings
            // The import's advice, to leave out the unreadable files, does not apply to a rollout.
            settings.allowsBatches = true
            let job = try await Import(
                source, by: try? context.client.userName(), settings, context.session)
            guard job.failureCount == 0 else {
                throw CommandFailure("some files could not be read, so the rollout was not started")
            }
            // A directory may hold only the changed files, but a prefix is a whole configuration.
            if case .prefix = origin, let stale = try? await job.staleKeys(in: context.store),
                !stale.isEmpty
            {
                context.console.note(
                    "note: a rollout cannot delete keys, so it leaves \(Words.count(stale.count, "key")) "
                        + "that \(source.wording.name) lacks: \(Words.list(stale.map(\.quoted))). Delete "
                        + "obsolete ones after the promotion")
            }
            guard !job.plan.operations.isEmpty else {
                throw CommandFailure(
                    "the \(source.wording.item)s in \(source.wording.name) match the stable values, "
                        + "so the rollout was not started")
            }
            // Only the file with a directory's own value has a key outside the prefix.
            if let own = job.plan.operations.first(where: {
                !$0.key.starts(with: source.destination.bytes)
            }) {
                let key = String(rawBytes: own.key)
                throw CommandFailure(
                    "a rollout covers only the keys under \(key)/, not \(key) itself; remove the file "
                        + "\(String(rawBytes: KeyPathMapping.ownValue)), and change that key with kvctl put"
                )
            }
            return job.plan
        }
    }
}
