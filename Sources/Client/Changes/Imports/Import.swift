import FoundationEssentials
import KVClient
import KVRollouts
import MartletSettings

/// Gives the keys under a prefix the values of a source, at once or through a rollout.
package struct Import {
    /// What to do about the keys that the source lacks.
    package enum StaleKeys {
        case keep
        case prune
        /// Prunes even if the source or the prefix looks like a mistake.
        case pruneByForce
    }

    package let source: ImportSource
    package var plan: ChangePlan
    package let unchangedCount: Int
    /// The number of items that could not be read.
    package let failureCount: Int
    /// Whether `undo` can find all batches of the import.
    private let canUndoBatches: Bool

    /// - Parameter author: the user who will write it, whose own changes need no note.
    package init(
        _ original: ImportSource, _ staleKeys: StaleKeys = .keep, by author: String?,
        _ settings: WriteSettings, _ session: ChangeSession
    ) async throws {
        let prunes: Bool = staleKeys != .keep
        let source: ImportSource =
            prunes ? try await original.readingMarks(in: session.store) : original
        let comparison = try await ImportComparison(source, session.store)
        self.source = source
        canUndoBatches = settings.allowsBatches ? try await session.store.hasChangeHistory() : true
        unchangedCount = comparison.unchangedCount
        failureCount = source.failureCount + comparison.failures.count
        for failure in comparison.failures { session.console.note(failure) }
        // With --prune, an unreadable directory would look like deleted files.
        guard failureCount == 0 || settings.allowsBatches && !prunes else {
            throw ChangeError(
                "some files could not be read, so nothing was written; fix or remove them, or "
                    + "import the others with --no-atomic" + (prunes ? " and without --prune" : ""))
        }
        let pruning: Pruning? = prunes ? try await Pruning(source, session.store) : nil
        plan = ChangePlan(computed: comparison.writes + (pruning?.deletions ?? []))
        plan.isRepeatable = true
        plan.check = "the same command with --dry-run"
        plan.awaited = { .imported(source, prunes: prunes) }
        plan.decidedKeys = pruning?.scope
        if staleKeys == .prune { plan.objection = pruning?.objection }
        await session.noteOverwrites(by: plan.operations, under: source.destination, author: author)
        if unchangedCount == 0 {
            session.note(
                hint: await SlashHint(session.store).hint(forPrefix: source.destination.bytes))
        }
        for note in pruning?.notes ?? [] { session.console.note(note) }
        checkMarks(settings, session.console)
    }

    /// Objects if a secret would return to a key without a mark, whose history would then show it. A dry
    /// run only says so.
    private mutating func checkMarks(_ settings: WriteSettings, _ console: any ChangeConsole) {
        guard !source.exposedKeys.isEmpty else { return }
        let written: Set<[UInt8]> = Set(plan.operations.map(\.keys.start))
        let exposed: [String] = source.exposedKeys.filter(written.contains).map(\.quoted)
        guard let first = exposed.first else { return }
        let problem: String =
            "the source is secret, but no mark covers \(Words.list(exposed)). Use --exclude, or mark "
            + "each key or its directory first, as in: "
            + console.suggestion("kvctl rules set \(first) --exact secret")
        if settings.isDryRun {
            console.note("warning: the import would be refused: \(problem)")
        } else {
            plan.objection = ChangeError(.secret, "nothing was written: \(problem)")
        }
    }

    /// Says what was written, and how to revert it; nil if nothing is known to be.
    package func advice(after result: ChangeResult, _ console: any ChangeConsole) -> String? {
        guard let revision = result.revision else { return nil }
        let scope: String = WholeChange.scope(
            of: result.operations.map(\.key), preferring: [Data(source.destination.bytes)])
        guard !canUndoBatches, let before = result.revisionBeforeBatches else {
            return "wrote revision \(revision); to revert it: "
                + Undo.command(
                    revision: revision, under: scope, inBatches: result.hasBatches, console)
        }
        let keys: String = scope.shellQuoted + (Selection.coversAllKeys(scope) ? " --all" : "")
        return
            "wrote batches up to revision \(revision), which this server does not record as one change. "
            + "To see what reverting them would change, with all later writes there: "
            + console.suggestion("kvctl rollback \(keys) --to \(before) --no-atomic --dry-run")
    }

    /// The keys under the prefix that the source lacks.
    package func staleKeys(in store: any KeyStore) async throws -> [Data] {
        try await Pruning(source, store).stale.map(\.key)
    }
}
