import ArgumentParser
import MartletChanges
import MartletJSONCoding
import MartletSettings

/// `kvctl rollback`.
struct RollbackCommand: WritingCommand {
    static let configuration = CommandConfiguration(
        commandName: "rollback",
        abstract: "Restore keys to their values at an earlier point in time.",
        discussion: """
            Covers KEY and all keys under KEY/. Prints the diff first: "+" is recreated, "-" did \
            not exist then and is deleted, "~" gets its old value. On a terminal, it asks before \
            writing. Concurrent changes are never overwritten. Keys attached to a lease are skipped, and secret keys stay secret.

              kvctl rollback config --to 10m -m "the new limits were wrong"
              kvctl rollback config/app.yaml --to 1234 --dry-run

            \(WriteOptions.discussion)
            """)

    @Argument(help: "The key or key prefix.")
    var key: String = ""

    @OptionGroup var everything: AllKeysOption

    @Option(help: PointInTime.help)
    var to: PointInTime

    @OptionGroup var preview: PreviewOptions

    @OptionGroup var atomicity: AtomicOption

    @OptionGroup var consent: ConsentOption

    @OptionGroup var options: WriteOptions

    @OptionGroup var globals: GlobalOptions

    func validate() throws { try everything.selection(key, .directory) }

    func run(in context: WriteContext) async throws {
        let selection: Selection = try everything.selection(key, .directory)
        let rollback = try await Rollback(of: selection, context.session) {
            try await to.revision(for: $0, context.client, isRollbackTarget: true)
        }
        try await context.carryOut(
            rollback.plan, options.settings(atomicity, consent), options,
            preview: {
                try await context.preview($0, preview, isDryRun: options.isDryRun, isAsking: $1)
            }, report: { report($0, of: rollback, context.console) })
    }

    private func report(
        _ result: ChangeResult, of rollback: Rollback, _ console: any CommandConsole
    )
        -> WriteContext.Report
    {
        let count: Int = result.operations.count
        let target: Int64 = rollback.target.revision
        if count == 0 {
            console.note(
                rollback.caveat.map { "nothing was changed, but \($0)" }
                    ?? "nothing \(rollback.skipsKeys ? "else " : "")differs from revision \(target)"
            )
        } else if result.isDryRun {
            console.note(
                "dry run; nothing was changed, but \(Words.count(count, "key")) would be rolled back"
            )
        } else if let caveat = rollback.caveat {
            console.note(caveat)
        }
        let members: [(String, JSON)] = [
            ("revision", .integer(result.revision ?? rollback.revision)),
            ("changed", .integer(Int64(count))),
        ]
        return { printer in
            guard !result.isDryRun, count > 0 || printer.format == .json else { return [] }
            return printer.result(
                "rolled back \(Words.count(count, "key")) to revision \(target)", members)
        }
    }
}
