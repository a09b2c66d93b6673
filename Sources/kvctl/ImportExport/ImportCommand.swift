import ArgumentParser
import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl import`.
struct ImportCommand: WritingCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import a directory, another prefix, or keys from a backup.",
        discussion: """
            Each key is the prefix plus the file's relative path, and its value is the file's \
            exact content. Prints the diff ("+" added, "~" modified, "-" deleted), then writes the \
            keys that differ in one transaction. If they do not fit, nothing is written, unless \
            --no-atomic is given. Other keys are kept, unless --prune deletes them. Symbolic links are \
            followed. A prefix that ends in a letter or digit gets a trailing slash: "config" \
            means "config/". If any value fails validation, nothing is written.

              kvctl import ./config --prefix config/ --dry-run --diff
              kvctl import ./config --prefix config/ --prune --exclude '*.md'

            File names that export has escaped are decoded. Version-control metadata, such as \
            .git, is skipped.

            With --from-prefix, the source is another prefix of the store, read at one revision. \
            Secret keys are neither copied nor replaced, and keys attached to a lease are not \
            copied. Nothing is written if the prefixes overlap, \
            or if the source is empty or only partly readable.

              kvctl import --from-prefix staging/ --prefix prod/ --exclude db/ \\
                --dry-run --diff

            With --from-backup, the source is a snapshot of Martlet or etcd, or a stopped member's \
            data directory. It is verified first. The keys that it has under --prefix return, or \
            those under --from-prefix are copied there. Keys attached to a lease are skipped, and \
            so are those under martlet/ with --all, except for secret marks.

              kvctl import --from-backup backup.snap --prefix shop/ --dry-run

            \(WriteOptions.discussion) Unchanged keys count too, so a repeated import \
            gives the same result.
            """)

    @Argument(help: "The source directory.", completion: .directory)
    var folder: String?

    @Option(help: ArgumentHelp("The source prefix, instead of a directory.", valueName: "source"))
    var fromPrefix: String?

    @Option(
        help: ArgumentHelp("The source snapshot, or - for standard input.", valueName: "file"),
        completion: .file())
    var fromBackup: String?

    @OptionGroup var identity: IdentityOption

    @Option(help: "Prefix to prepend to every key.")
    var prefix: String = ""

    @OptionGroup var everything: AllKeysOption

    @Flag(help: "Also print the changed lines, except those of secret keys.")
    var diff: Bool = false

    @OptionGroup var secrets: DisclosureOption

    @Flag(help: "With --dry-run, exit with 5 if the import would change a key.")
    var exitCode: Bool = false

    @Option(
        help: ArgumentHelp(
            "With --dry-run, the user who will run the import. Keys that this user changed last get no note.",
            valueName: "user"))
    var deployedBy: String?

    @Flag(
        help: """
            Delete the keys under the prefix that the source lacks, except excluded keys, \
            secret keys, reserved keys and keys attached to a lease.
            """)
    var prune: Bool = false

    @Flag(
        help:
            "With --prune, delete without asking, even if the source or the prefix looks like a mistake."
    )
    var force: Bool = false

    @OptionGroup var atomicity: AtomicOption

    @OptionGroup var files: FileTreeOptions

    @OptionGroup var consent: ConsentOption

    @OptionGroup var options: WriteOptions

    @OptionGroup var globals: GlobalOptions

    private var dryRun: Bool { options.isDryRun }

    private var settings: WriteSettings {
        var settings: WriteSettings = options.settings(atomicity, consent)
        // A comparison reports a difference of any size.
        if exitCode, atomicity.atomic == nil { settings.allowsBatches = true }
        if force { settings.hasConsent = true }
        return settings
    }

    private func origin() throws -> ImportOrigin {
        let source = DirectoryPrefix((fromPrefix ?? prefix).rawBytes)
        if let fromBackup {
            return .backup(try BackupPrefix(fromBackup, identity, under: source))
        }
        return folder.map { .directory($0) } ?? .prefix(source)
    }

    func validate() throws {
        guard (folder != nil) != (fromPrefix != nil || fromBackup != nil) else {
            throw ValidationError("give either a directory, or --from-prefix or --from-backup")
        }
        if let fromPrefix, fromPrefix.isEmpty, fromBackup != nil {
            throw ValidationError(
                "--from-prefix is empty; name the prefix in the backup, or omit it")
        }
        try everything.selection(prefix, .directory)
        guard prune || !force else { throw ValidationError("--force requires --prune") }
        guard dryRun || !exitCode else { throw ValidationError("--exit-code requires --dry-run") }
        guard dryRun || deployedBy == nil else {
            throw ValidationError("--deployed-by requires --dry-run")
        }
    }

    func run(in context: WriteContext) async throws {
        let origin: ImportOrigin = try origin()
        let loop: WaitLoop = options.waiting.begin()
        let source: ImportSource = try await loop.retrying {
            try await origin.read(
                for: everything.selection(prefix, .directory), files, context.session)
        }
        var job = try await Import(
            source, force ? .pruneByForce : prune ? .prune : .keep,
            by: deployedBy ?? (try? context.client.userName()), settings, context.session)
        job.plan.isForOtherUser = deployedBy != nil
        var plannedCount: Int = 0
        var changes: [JSON]?
        /// Prints the summary of a result, and throws if a file is missing from it.
        func conclude(_ result: ChangeResult, cause: ChangeError?) throws -> WriteContext.Report {
            let failureCount: Int = job.failureCount + plannedCount - result.operations.count
            let report = summarize(result, of: job, failureCount, changes, context.console)
            let differs: Bool = exitCode && !result.operations.isEmpty
            guard failureCount > 0 || differs else { return report }
            context.console.write(report(context.printer(for: result)))
            guard failureCount > 0 else { throw CommandFailure("", status: ExitStatus.differs) }
            let items: String = Words.count(failureCount, prune ? "change" : source.wording.item)
            throw ChangeError(
                cause?.kind ?? .other, lines: (cause?.lines ?? []) + ["could not import \(items)"])
        }
        do {
            try await context.carryOut(
                job.plan, settings, options, loop: loop,
                preview: { plan, _ in
                    plannedCount = plan.operations.count
                    changes = try await preview(plan, of: origin, context)
                }, report: { try conclude($0, cause: nil) })
        } catch let incomplete as IncompleteChange {
            _ = try conclude(incomplete.result, cause: incomplete.cause)
            throw incomplete
        }
    }

    /// Prints the diff, unless it belongs into the JSON result. Then it returns it.
    private func preview(_ plan: ChangePlan, of origin: ImportOrigin, _ context: WriteContext)
        async throws -> [JSON]?
    {
        guard diff || secrets.showValues else {
            context.console.write(globals.printer.keys(of: plan.operations))
            return nil
        }
        var disclosure: Disclosure = try await secrets.disclosure(context.store)
        if case .backup(let backup) = origin, !secrets.showValues {
            disclosure = disclosure.concealing(backup.marks)
        }
        let printer: Printer = globals.printer.disclosing(disclosure)
        let difference: StateDifference = try await plan.difference(in: context.store)
        guard globals.writeOut != .json else { return difference.items.map(printer.json) }
        context.console.write(printer.difference(difference))
        return nil
    }

    /// Prints the counts, and returns the JSON output.
    private func summarize(
        _ result: ChangeResult, of job: Import, _ failureCount: Int, _ changes: [JSON]?,
        _ console: any CommandConsole
    ) -> WriteContext.Report {
        let written: [KeyOperation] = result.operations
        let deleted: [KeyOperation] = written.filter(\.isDeletion)
        let created: Int = written.count(where: \.isCreation)
        console.note(
            "\(dryRun ? "would import" : "imported"): \(created) new, "
                + "\(written.count - created - deleted.count) changed, "
                + (prune ? "\(deleted.count) deleted, " : "") + "\(job.unchangedCount) unchanged, "
                + "\(job.source.skippedCount) skipped (\(job.source.wording.skipReason)), "
                + "\(failureCount) failed")
        if let advice = job.advice(after: result, console) { console.note(advice) }
        guard globals.writeOut == .json else { return { _ in [] } }
        var members: [(String, JSON)] = Printer.json(putsOf: written)
        if prune { members.append(("deleted", .array(deleted.map { .base64($0.key) }))) }
        members += [
            ("unchanged", .integer(Int64(job.unchangedCount))),
            ("skipped", .integer(Int64(job.source.skippedCount))),
            ("failed", .integer(Int64(failureCount))), ("dry_run", .bool(dryRun)),
        ]
        if let revision = result.revision { members.append(("revision", .integer(revision))) }
        if let changes { members.append(("changes", .array(changes))) }
        return { $0.jsonLine(.object(members)) }
    }
}

extension Printer {
    /// The keys that change. JSON output lists them with the result instead.
    func keys(of operations: [KeyOperation]) -> [UInt8] {
        var text = TextBuilder()
        for operation in operations where format != .json {
            let key: String = cell(operation.key)
            if operation.isDeletion {
                text.line(Style.removed("- \(key)", on: 1))
            } else if operation.isCreation {
                text.line(Style.added("+ \(key)", on: 1))
            } else {
                text.line(Style.changed("~ \(key)", on: 1))
            }
        }
        return text.bytes
    }

    /// The new and the changed keys.
    static func json(putsOf operations: [KeyOperation]) -> [(String, JSON)] {
        [("new", true), ("changed", false)].map { name, isNew in
            let puts: [KeyOperation] = operations.filter {
                !$0.isDeletion && $0.isCreation == isNew
            }
            return (name, .array(puts.map { .base64($0.key) }))
        }
    }
}
