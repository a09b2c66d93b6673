import ArgumentParser
import KVClient
import MartletChanges
import MartletJSONCoding

/// `kvctl undo`.
struct UndoCommand: WritingCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo", abstract: "Revert one change; by default, the latest manual one.",
        discussion: """
            Reverts only the keys of that change, and prints the diff first. On a terminal, it \
            asks before writing. Elsewhere it needs a prefix, --revision or --yes. It writes nothing \
            if one of the keys has changed since, or if the latest change is itself an undo.

            With --revision, it is safe to repeat, and also reverts an undo or the writes of other \
            clients. Without it, that command is printed first; run it after an interruption.

              kvctl undo config --dry-run
              kvctl undo --revision 1234 --yes --wait

            \(WriteOptions.discussion)
            """)

    @Argument(
        help: ArgumentHelp(
            "Consider only this key and the keys under PREFIX/ (default: all keys).",
            valueName: "prefix"))
    var prefix: String?

    @Option(
        help: ArgumentHelp(
            "Revert the change that contains this revision; see kvctl history.", valueName: "n"))
    var revision: Int64?

    @OptionGroup var preview: PreviewOptions

    @OptionGroup var atomicity: AtomicOption

    @OptionGroup var consent: ConsentOption

    @OptionGroup var options: WriteOptions

    @OptionGroup var globals: GlobalOptions

    func validate() throws {
        if prefix == "" {
            throw ValidationError(
                "the prefix is empty; check for an unset variable. For a change of any key, omit it"
            )
        }
        if let revision, revision <= 0 { throw ValidationError("--revision must be positive") }
    }

    func run(in context: WriteContext) async throws {
        let settings: WriteSettings = options.settings(atomicity, consent)
        let undo = try await Undo(
            of: revision, in: Subtree(text: prefix ?? ""), settings, context.session)
        try await context.carryOut(
            undo.plan, settings, options,
            preview: {
                try await context.preview($0, preview, isDryRun: options.isDryRun, isAsking: $1)
            }, report: { report($0, of: undo, context.console) })
    }

    private func report(_ result: ChangeResult, of undo: Undo, _ console: any CommandConsole)
        -> WriteContext.Report
    {
        let text: String =
            result.operations.isEmpty
            ? "already reverted \(undo.change.name): nothing was changed"
            : "reverted \(undo.change.name): \(result.operations.summary)"
        guard !result.isDryRun else {
            console.note("dry run; \(result.operations.isEmpty ? text : "nothing was changed")")
            return { _ in [] }
        }
        let members: [(String, JSON)] = [
            ("revision", .integer(result.revision ?? undo.revision)),
            ("undone_revision", .integer(undo.change.revisions.upperBound)),
            ("changed", .integer(Int64(result.operations.count))),
        ]
        return { $0.result(text, members) }
    }
}
