import ArgumentParser
import FoundationEssentials
import KVClient
import KVRollouts
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

extension RolloutCommand {
    /// `kvctl rollout start`.
    struct Start: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "start",
            abstract: "Start a rollout of one key, of a directory, or of another prefix.",
            discussion: """
                --from and --from-prefix read their source as kvctl import does; other keys are \
                unchanged. Selection is deterministic: a subscriber in 10% is also in 20%, and \
                stays selected across restarts.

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

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        /// Nil for a rollout of one key.
        private var origin: ImportSource.Origin? {
            from.map { .directory($0) } ?? fromPrefix.map { .prefix(DirectoryPrefix($0.rawBytes)) }
        }

        func validate() throws {
            guard [value, file, from, fromPrefix].count(where: { $0 != nil }) == 1 else {
                throw ValidationError(
                    "give exactly one of a value, --file, --from and --from-prefix")
            }
            try everything.check(prefix)
            guard origin != nil || files.exclude.isEmpty else {
                throw ValidationError("--exclude requires --from or --from-prefix")
            }
            let namesKey: Bool = !prefix.isEmpty && !prefix.hasSuffix("/")
            guard origin != nil || namesKey else {
                throw ValidationError(
                    "a value needs a key; for the keys under a prefix, use --from DIRECTORY")
            }
        }

        func run() async throws {
            let target: RolloutTarget = try Rollouts.target(to)
            let rollouts = Rollouts(try globals.makeClient(reason: reason))
            var rollout = Rollout(
                prefix: origin == nil ? prefix.rawBytes : DirectoryPrefix(prefix.rawBytes).bytes,
                target: target, salt: String(UInt64.random(in: 0 ... .max), radix: 36))
            rollout.stopsOnFailure = !continueOnFailure
            rollout.reason = reason.text
            try await rollouts.checkNoOverlap(rollout.prefix)
            let changes: [ImportPlan.Change] =
                if let origin {
                    try await start(rollout, from: origin, rollouts)
                } else {
                    [try await startOneKey(rollout, rollouts)]
                }
            await rollouts.warnIfUnmatched(rollout)
            Output.write(
                globals.printer.result(
                    "staged \(Words.count(changes.count, "value")) for \(target)",
                    [("prefix", .base64(rollout.prefix)), ("to", .string("\(target)"))]
                        + ImportCommand.json(changes)))
        }

        private func startOneKey(
            _ rollout: Rollout, _ rollouts: Rollouts
        ) async throws -> ImportPlan.Change {
            let key = rollout.prefix
            let client = rollouts.client
            let content: [UInt8] = try ValueInput.read(value, file: file) ?? []
            let stable: Etcd.KeyValue? = try await client.get(key)
            guard stable?.value != Data(content) else {
                throw CommandFailure(
                    "\(prefix.shellQuoted) already has this value, so the rollout was not started")
            }
            if stable == nil {
                await SlashHint.note(forKey: key, client, directoryAdvice: "use --from DIRECTORY")
            }
            let change = ImportPlan.Change(
                key: key, kind: stable == nil ? .new : .changed)
            ImportCommand.show([change], globals.printer)
            try await StoredRules.check([(key, content)], client)
            let write = KeyWrite(key: Data(Rollout.valueKey(key)), value: Data(content))
            try await rollouts.start(rollout) { isOwn in
                try await rollouts.change(KVTransaction([write], if: [isOwn]))
            }
            return change
        }

        private func start(
            _ rollout: Rollout, from origin: ImportSource.Origin, _ rollouts: Rollouts
        ) async throws -> [ImportPlan.Change] {
            let client: KVClient = rollouts.client
            let source: ImportSource = try await ImportSource.read(
                origin, for: DirectoryPrefix(prefix.rawBytes), files, client)
            let plan: ImportPlan = try await ImportPlan(source, client)
            for failure in plan.failures { Output.printError(failure) }
            guard source.failureCount == 0, plan.failures.isEmpty else {
                throw CommandFailure("some files could not be read, so the rollout was not started")
            }
            try await plan.checkMarks(of: origin, client, globals)
            if case .prefix = origin { await noteOmittedDeletions(source, client) }
            guard !plan.changes.isEmpty else {
                throw CommandFailure(
                    "the \(source.wording.item)s in \(source.wording.name) match the stable values, "
                        + "so the rollout was not started")
            }
            ImportCommand.show(plan.changes, globals.printer)
            await OverwriteNotes.print(for: plan, client, globals.printer)
            if plan.unchangedCount == 0 { await SlashHint.note(for: rollout.prefix, client) }
            // Only the file with a directory's own value has a key outside the prefix.
            if let other = plan.changes.first(where: { !$0.key.starts(with: rollout.prefix) }),
                case .file(_, let path)? = source.entries.first(where: { $0.key == other.key })?
                    .content
            {
                let key = String(rawBytes: other.key)
                throw CommandFailure(
                    "a rollout covers only the keys under \(key)/, not \(key) itself; remove the "
                        + "file \(String(rawBytes: path)), and change that key with "
                        + "kvctl put")
            }
            try await rollouts.start(rollout) { try await stage(plan, if: $0, client) }
            return plan.changes
        }

        /// A directory may hold only the changed files, but a prefix is a whole configuration.
        private func noteOmittedDeletions(_ source: ImportSource, _ client: KVClient) async {
            guard let stale = try? await PrunePlan(source, client).stale, !stale.isEmpty else {
                return
            }
            Output.note(
                "kvctl: note: a rollout cannot delete keys, so it leaves "
                    + "\(Words.count(stale.count, "key")) that \(source.wording.name) lacks: "
                    + Words.list(stale.map { String(rawBytes: $0.key).shellQuoted })
                    + ". Delete obsolete ones after the promotion")
        }

        private func stage(
            _ plan: ImportPlan, if isOwn: KVTransaction.Condition, _ client: KVClient
        )
            async throws
        {
            let writer = ImportWriter(
                ChangeWriter(client), timeout: globals.connection.commandTimeout.duration,
                to: ImportWriter.Destination(
                    place: Rollout.valueKey,
                    condition: (isOwn, "another client has aborted this rollout")))
            var failures: [String] = []
            try await writer.writeBatches(plan) { _, failure in
                if let failure { failures.append(failure) }
            }
            // Print each distinct error once.
            for failure in Set(failures).sorted() { Output.printError(failure) }
            guard failures.isEmpty else {
                throw CommandFailure(
                    "could not stage \(Words.count(failures.count, "value")), so the rollout was "
                        + "not started")
            }
        }
    }
}
