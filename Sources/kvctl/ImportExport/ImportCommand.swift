import ArgumentParser
import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl import`.
struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import a directory, another prefix, or keys from a backup.",
        discussion: """
            Each key is the prefix plus the file's relative path, and its value is the file's \
            exact content. Prints the diff ("+" added, "~" modified, "-" deleted), then writes the \
            keys that differ in one transaction. If they do not fit, nothing is written, unless all \
            keys are new or --no-atomic is given. Other keys are kept, unless --prune deletes them. Symbolic links are \
            followed. A prefix that ends in a letter or digit gets a trailing slash: "config" \
            means "config/". If any value fails validation, nothing is written.

              kvctl import ./config --prefix config/ --dry-run --diff
              kvctl import ./config --prefix config/ --prune --exclude '*.md'

            File names that export has escaped are decoded. Version-control metadata, such as \
            .git, is skipped.

            With --from-prefix, the source is another prefix of the store, read at one revision. \
            Keys attached to a lease are not copied. Nothing is written if the prefixes overlap, \
            or if the source is empty or only partly readable.

              kvctl import --from-prefix staging/ --prefix prod/ --exclude db/ \\
                --dry-run --diff

            With --from-backup, the source is a snapshot of Martlet or etcd, or a stopped member's \
            data directory. It is verified first. The keys that it has under --prefix return, or \
            those under --from-prefix are copied there. Keys attached to a lease are skipped, and \
            so are those under martlet/ with --all, except for secret marks.

              kvctl import --from-backup backup.snap --prefix shop/ --dry-run

            \(WriteWaitOptions.discussion) Unchanged keys count too, so a repeated import \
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

    @Flag(help: "Print the diff and what the server would reject, without writing.")
    var dryRun = false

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
            reserved keys and keys attached to a lease.
            """)
    var prune: Bool = false

    @Flag(help: "With --prune, delete even if the source or the prefix looks like a mistake.")
    var force: Bool = false

    @OptionGroup var atomicity: AtomicOption

    @OptionGroup var files: FileTreeOptions

    @OptionGroup var change: ChangeOptions

    @OptionGroup var waiting: WriteWaitOptions

    @OptionGroup var globals: GlobalOptions

    private func origin() throws -> ImportSource.Origin {
        let source = DirectoryPrefix((fromPrefix ?? prefix).rawBytes)
        if let fromBackup {
            return .backup(try ImportSource.Backup(fromBackup, identity, under: source))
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
        try everything.check(prefix)
        guard prune || !force else { throw ValidationError("--force requires --prune") }
        guard dryRun || !exitCode else { throw ValidationError("--exit-code requires --dry-run") }
        guard dryRun || deployedBy == nil else {
            throw ValidationError("--deployed-by requires --dry-run")
        }
        try waiting.check(isDryRun: dryRun)
    }

    func run() async throws {
        let client = try globals.makeClient(reason: change.reason)
        let origin: ImportSource.Origin = try origin()
        let loop: WaitLoop = waiting.options.begin()
        let source: ImportSource = try await loop.retrying {
            try await ImportSource.read(
                origin, for: DirectoryPrefix(prefix.rawBytes), files, client)
        }
        var wait: WriteWait? = try await WriteWait(
            for: .imported(source, prunes: prune), waiting, loop, globals)
        let preview: Printer = try await previewPrinter(for: origin, client)
        let (plan, difference) = try await plan(source, client, preview)
        if case .backup(let backup) = origin { await backup.noteLostMarks(of: source, client) }
        try await StoredRules.check(
            plan.changes.lazy.compactMap { change in
                (try? plan.write(for: change).value).map { (change.key, [UInt8]($0)) }
            }, client, isDryRun: dryRun)
        try change.check(keyCount: plan.changes.count)
        // A dry run needs no lease for a confirmed commit.
        let changes = dryRun ? ChangeWriter(client) : try await ChangeWriter(client, change)
        let writer = ImportWriter(changes, timeout: globals.connection.commandTimeout.duration)
        let written: [ImportPlan.Change] = try await apply(plan, writer)
        let findings: ImportWriter.Findings = writer.findings
        let failureCount =
            source.failureCount + plan.failures.count + plan.changes.count - written.count
        let result: [(String, JSON)] = summarize(
            written, of: plan, source, failureCount: failureCount, findings,
            difference.map { $0.items.map(preview.json) })
        if failureCount > 0 || findings.unknownOutcome != nil { wait = nil }
        let printer: Printer =
            written.isEmpty ? globals.printer : globals.printer.awaitingConfirmation(of: changes)
        if globals.writeOut == .json, wait == nil {
            Output.write(printer.jsonLine(.object(result)))
        }
        if !dryRun, !written.isEmpty {
            changes.printConfirmationHint(globals)
            await StagedOverrides.warn(of: written.map { Data($0.key) }, client)
        }
        if let error = findings.unknownOutcome {
            throw CommandFailure.outcomeUnknown(error, check: "the same command with --dry-run")
        }
        if failureCount > 0 {
            let noun: String = prune ? "change" : source.wording.item
            throw CommandFailure("could not import \(Words.count(failureCount, noun))")
        }
        if exitCode, !written.isEmpty { throw CommandFailure("", status: ExitStatus.differs) }
        try await wait?.run(printer) { $0.jsonLine(.object(result)) }
    }

    /// Prints the counts, and returns the properties of the JSON output.
    private func summarize(
        _ written: [ImportPlan.Change], of plan: ImportPlan, _ source: ImportSource,
        failureCount: Int, _ findings: ImportWriter.Findings, _ changes: [JSON]?
    ) -> [(String, JSON)] {
        let deleted: [ImportPlan.Change] = written.filter(\.isDeletion)
        Output.note(
            "kvctl: \(dryRun ? "would import" : "imported"): "
                + "\(written.count { $0.kind == .new }) new, "
                + "\(written.count { $0.kind == .changed }) changed, "
                + (prune ? "\(deleted.count) deleted, " : "")
                + "\(plan.unchangedCount) unchanged, "
                + "\(source.skippedCount) skipped (\(source.wording.skipReason)), "
                + "\(failureCount) failed")
        note(findings, about: written, under: plan.prefix)
        guard globals.writeOut == .json else { return [] }
        var members: [(String, JSON)] = Self.json(written)
        if prune { members.append(("deleted", .array(deleted.map { .base64($0.key) }))) }
        members += [
            ("unchanged", .integer(Int64(plan.unchangedCount))),
            ("skipped", .integer(Int64(source.skippedCount))),
            ("failed", .integer(Int64(failureCount))), ("dry_run", .bool(dryRun)),
        ]
        if let revision = findings.revision { members.append(("revision", .integer(revision))) }
        if let changes { members.append(("changes", .array(changes))) }
        return members
    }

    private func note(
        _ findings: ImportWriter.Findings, about written: [ImportPlan.Change],
        under prefix: DirectoryPrefix
    ) {
        if findings.isRehearsalDenied, deployedBy == nil {
            Output.note(
                "kvctl: could not check that the server accepts the change and its size, because "
                    + "you may not write all of its keys")
        }
        guard let revision = findings.revision else { return }
        let scope: String = WholeChange.scope(
            of: written.map { Data($0.key) }, preferring: [Data(prefix.bytes)])
        let command: String = UndoCommand.advice(revision: revision, under: scope, globals)
        Output.note("kvctl: wrote revision \(revision); to revert it: \(command)")
    }

    private func previewPrinter(for origin: ImportSource.Origin, _ client: KVClient) async throws
        -> Printer
    {
        var marks = SecretMarks()
        if case .backup(let backup) = origin, !secrets.showValues { marks = backup.marks }
        return globals.printer.disclosing(
            try await secrets.disclosure(client, includesValues: diff).copying(
                from: DirectoryPrefix((fromPrefix ?? prefix).rawBytes).bytes,
                to: DirectoryPrefix(prefix.rawBytes).bytes, backup: marks))
    }

    /// Compares the source with the store, and prints the diff.
    private func plan(_ source: ImportSource, _ client: KVClient, _ preview: Printer) async throws
        -> (
            ImportPlan, StateDifference?
        )
    {
        var plan: ImportPlan = try await ImportPlan(source, client)
        for failure in plan.failures { Output.printError(failure) }
        // With --prune, an unreadable directory would look like deleted files.
        if prune || atomicity.atomic != false, source.failureCount > 0 || !plan.failures.isEmpty {
            throw CommandFailure(
                "some files could not be read, so nothing was written; fix or remove them, or "
                    + "import the others with --no-atomic" + (prune ? " and without --prune" : ""))
        }
        let pruning: PrunePlan? = prune ? try await PrunePlan(source, client) : nil
        plan.delete(pruning?.stale ?? [])
        let difference: StateDifference? =
            diff || secrets.showValues ? try await plan.difference(client) : nil
        if let difference, globals.writeOut != .json {
            Output.write(preview.difference(difference))
        } else {
            Self.show(plan.changes, globals.printer)
        }
        try checkUnconfirmed(plan, source)
        await OverwriteNotes.print(for: plan, by: deployedBy, client, globals.printer)
        if plan.unchangedCount == 0 { await SlashHint.note(for: plan.prefix.bytes, client) }
        pruning?.noteExemptions(globals.printer)
        if !force { try pruning?.checkPlausible() }
        return (plan, difference)
    }

    /// A write cancels the revert of an earlier confirmed commit. But the server rejects a second
    /// confirmed commit of a key, and a deletion of an absent key writes nothing.
    private func checkUnconfirmed(_ plan: ImportPlan, _ source: ImportSource) throws {
        let written = Set(plan.changes.map { Data($0.key) })
        try plan.unconfirmed.checkNone(globals) { key, pending in
            written.contains(key)
                ? change.confirmWithin != nil
                : prune && pending.isDeletion && PrunePlan.covers(key, source)
        }
    }

    /// The new and the changed keys.
    static func json(_ changes: [ImportPlan.Change]) -> [(String, JSON)] {
        [("new", ImportPlan.Change.Kind.new), ("changed", .changed)].map { name, kind in
            (name, .array(changes.filter { $0.kind == kind }.map { .base64($0.key) }))
        }
    }

    /// Prints the keys that change. JSON output lists them with the result instead.
    static func show(_ changes: [ImportPlan.Change], _ printer: Printer) {
        guard printer.format != .json else { return }
        var output = BufferedOutput()
        for change in changes {
            let key = printer.cell(Data(change.key))
            switch change.kind {
            case .new: output.line(Style.added("+ \(key)", on: 1))
            case .changed: output.line(Style.changed("~ \(key)", on: 1))
            case .deleted: output.line(Style.removed("- \(key)", on: 1))
            }
        }
        output.flush()
    }

    /// - Returns: the changes that were written, or in a dry run would be.
    private func apply(
        _ plan: ImportPlan, _ writer: ImportWriter
    ) async throws -> [ImportPlan.Change] {
        guard let first = plan.changes.first else { return [] }
        // A comparison reports a difference of any size.
        let isAllowed = atomicity.allowsBatches(
            byDefault: exitCode || plan.changes.allSatisfy { $0.kind == .new })
        var changeset = Changeset(plan.changes, allowsBatches: isAllowed) {
            $0.key.count + $0.byteCount
        }
        do {
            let send = dryRun ? writer.rehearse : writer.writeTogether
            if try await changeset.sendWhole({ try await send($0, plan) }) != nil {
                return plan.changes
            }
        } catch let error as KVClientError {
            let others: Int = plan.changes.count - 1
            let more: String = others > 0 ? " and \(others) more in the same transaction" : ""
            Output.printError("\(String(rawBytes: first.key))\(more): \(error)")
            return []
        }
        return try await dryRun ? checkBatches(plan, writer) : writeBatches(plan, writer)
    }

    private func checkBatches(
        _ plan: ImportPlan, _ writer: ImportWriter
    ) async -> [ImportPlan.Change] {
        let refusals = await writer.rejections(of: plan)
        for failure in refusals.compactMap(\.failure) { Output.printError(failure) }
        let refused = Set(refusals.map(\.change.key))
        return plan.changes.filter { $0.isDeletion ? refused.isEmpty : !refused.contains($0.key) }
    }

    private func writeBatches(
        _ plan: ImportPlan, _ writer: ImportWriter
    ) async throws -> [ImportPlan.Change] {
        var written: [ImportPlan.Change] = []
        var progress = ProgressLine()
        try await writer.writeBatches(plan) { change, failure in
            if let failure {
                progress.interrupt { Output.printError(failure) }
            } else {
                written.append(change)
                progress.show("\(written.count) of \(plan.changes.count) keys written")
            }
        }
        progress.finish()
        return written
    }
}
