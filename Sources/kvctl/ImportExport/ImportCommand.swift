import ArgumentParser
import ClientCommand
import FoundationEssentials
import JSONCoding
import KVClient
import Settings

/// `kvctl import`.
struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Import the files in a directory as keys.",
        discussion: """
            Each key is the prefix plus the file's relative path, and its value is the file's \
            exact content. Prints the diff ("+" added, "~" modified), then writes the keys that \
            differ. Other keys are kept, and symbolic links are followed. A prefix that ends in a \
            letter or digit gets a trailing slash: "config" means "config/". If any value fails \
            validation, nothing is written.

              kvctl import ./config --prefix config/ --dry-run

            File names that export has escaped are decoded. Version-control metadata, such as \
            .git, is skipped.
            """)

    @Argument(help: "The source directory.", completion: .directory)
    var folder: String

    @Option(help: "Prefix to prepend to every key.")
    var prefix: String

    @Flag(help: "Print the diff and what the server would reject, without writing.")
    var dryRun = false

    @OptionGroup var files: FileTreeOptions

    @OptionGroup var change: ChangeOptions

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let client = try globals.makeClient(reason: change.reason)
        let tree = try files.read(folder)
        var plan = ImportPlan(directory: folder.rawBytes, prefix: DirectoryPrefix(prefix.rawBytes))
        try await plan.compare(tree.files, with: client)
        for failure in plan.failures { Output.printError(failure) }
        Self.show(plan, globals.printer)
        try await StoredRules.check(
            plan.changes.lazy.compactMap { change in
                (try? plan.content(change)).map { (change.key, [UInt8]($0)) }
            }, client)
        try change.check(keyCount: plan.changes.count)
        // A dry run needs no lease for a confirmed commit.
        let changes = dryRun ? ChangeWriter(client) : try await ChangeWriter(client, change)
        let writer = ImportWriter(changes, timeout: globals.connection.commandTimeout.duration)
        let written = try await dryRun ? check(plan, writer) : write(plan, writer)
        let failureCount =
            tree.failures.count + plan.failures.count + plan.changes.count - written.count
        let newCount = written.count { $0.isNew }
        Output.note(
            "kvctl: \(dryRun ? "would import" : "imported"): \(newCount) new, "
                + "\(written.count - newCount) changed, \(plan.unchangedCount) unchanged, "
                + "\(tree.skipped.count) skipped (not a regular file), \(failureCount) failed")
        if globals.writeOut == .json {
            let printer = globals.printer
            let counts: [(String, JSON)] = [
                ("unchanged", .integer(Int64(plan.unchangedCount))),
                ("skipped", .integer(Int64(tree.skipped.count))),
                ("failed", .integer(Int64(failureCount))), ("dry_run", .bool(dryRun)),
            ]
            Output.write(
                (written.isEmpty ? printer : printer.awaitingConfirmation(of: changes))
                    .jsonLine(.object(Self.json(written) + counts)))
        }
        if !dryRun, !written.isEmpty { changes.printConfirmationHint(globals) }
        if plan.unchangedCount > 0 {
            await UnconfirmedChanges.warn(
                below: plan.prefix.bytes, except: changes.lease, globals, client)
        }
        if failureCount > 0 {
            throw CommandFailure("could not import \(Words.count(failureCount, "file"))")
        }
    }

    /// The new and the changed keys.
    static func json(_ changes: [ImportPlan.Change]) -> [(String, JSON)] {
        [("new", true), ("changed", false)].map { name, isNew in
            (name, .array(changes.filter { $0.isNew == isNew }.map { .base64($0.key) }))
        }
    }

    /// Prints the new and changed keys. JSON output lists them with the result instead.
    static func show(_ plan: ImportPlan, _ printer: Printer) {
        guard printer.format != .json else { return }
        var output = BufferedOutput()
        for change in plan.changes {
            let key = printer.cell(Data(change.key))
            output.line(
                change.isNew
                    ? Style.added("+ \(key)", on: 1) : Style.changed("~ \(key)", on: 1))
        }
        output.flush()
    }

    /// - Returns: the changes that the server would accept.
    private func check(_ plan: ImportPlan, _ writer: ImportWriter) async -> [ImportPlan.Change] {
        let refusals = await writer.rejections(of: plan)
        for failure in refusals.compactMap(\.failure) { Output.printError(failure) }
        let refused = Set(refusals.map(\.change.key))
        return plan.changes.filter { !refused.contains($0.key) }
    }

    /// - Returns: the changes that were written.
    private func write(
        _ plan: ImportPlan, _ writer: ImportWriter
    ) async throws -> [ImportPlan.Change] {
        var written: [ImportPlan.Change] = []
        var progress = ProgressLine()
        try await writer.write(plan) { change, failure in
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
