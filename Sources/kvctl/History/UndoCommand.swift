import ArgumentParser
import ClientCommand
import FoundationEssentials
import Glibc
import JSONCoding
import KVClient
import Settings

/// `kvctl undo`.
struct UndoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo", abstract: "Revert the latest manual change.",
        discussion: """
            Reverts only the keys of that change, and prints the diff first. On a terminal, it \
            asks before writing. It writes nothing if one of the keys has changed since. An undo \
            is a manual change too, so a second undo reverts the first; use rollback to go further \
            back. If an undo is interrupted, run it again to finish it.

              kvctl undo
              kvctl undo config --dry-run
            """)

    @Argument(help: "Consider only this key and the keys under PREFIX/ (default: all keys).")
    var prefix = ""

    @Flag(help: "Print the diff without writing.")
    var dryRun = false

    @Flag(name: .shortAndLong, help: "Skip the confirmation prompt.")
    var yes = false

    @OptionGroup var atomicity: AtomicOption

    @OptionGroup var change: ChangeOptions

    @OptionGroup var globals: GlobalOptions

    private var printer: Printer { globals.printer }

    private var subtree: Subtree { Subtree(text: prefix) }

    private var directory: [UInt8] { DirectoryPrefix(prefix.rawBytes).bytes }

    func run() async throws {
        let client: KVClient = try globals.makeClient()
        let unrecorded: UnrecordedChanges = UnrecordedChanges(subtree: subtree, client: client)
        let (target, isResumed): (ManualChange, Bool) = try await target(unrecorded, client)
        let difference: StateDifference = try await reversal(of: target, client)
        guard !difference.items.isEmpty || isResumed else {
            throw CommandFailure("nothing of that change is left to revert")
        }
        let asks: Bool =
            !yes && !dryRun && !difference.items.isEmpty && Output.isTerminal(STDIN_FILENO)
        if globals.writeOut != .json || dryRun { Output.write(printer.difference(difference)) }
        try await StoredRules.check(difference.newValues, client)
        try change.check(keyCount: difference.items.count)
        var plan: RollbackPlan = RollbackPlan(difference.items, atomicity)
        if dryRun || asks { try await plan.rehearse(client) }
        guard !dryRun else { return Output.note("kvctl: dry run; nothing was changed") }
        if asks { try ask(difference) }

        var reason: ReasonOption = change.reason
        if reason.text.isEmpty { reason.text = "undo \(target.name)" }
        let author: KVClient = try globals.makeClient(reason: reason)
        let writer: ChangeWriter =
            difference.items.isEmpty ? ChangeWriter(author) : try await ChangeWriter(author, change)
        let marker: UndoMarker = UndoMarker(for: target.note, client)
        let prefixMarker: UndoMarker = UndoMarker(prefix: directory, client)
        let isPart: Bool =
            try await marker.isSet() ? UndoMarker.isSet(above: directory, client) : false
        func clearMarkers() async {
            await prefixMarker.clear()
            if !isPart { await marker.clear() }
        }
        if try await marker.set() {
            _ = try await prefixMarker.set()
        } else {
            Output.note(
                "kvctl: warning: the server grants no lease, so this undo cannot be resumed. If it is "
                    + "interrupted, run \(unrecorded.rollbackCommand) \(target.revisions.lowerBound - 1)"
            )
        }
        let revision: Int64
        do {
            revision = try await plan.execute(writer, globals)
        } catch {
            let isUnknown: Bool = (error as? CommandFailure)?.status == ExitStatus.outcomeUnknown
            if !isResumed, !isUnknown, plan.writtenCount == 0 { await clearMarkers() }
            throw error
        }
        Output.write(
            printer.awaitingConfirmation(of: writer).result(
                "reverted \(target.name): "
                    + (difference.items.isEmpty ? "no key was left" : difference.summary),
                [
                    ("revision", .integer(revision)),
                    ("undone_revision", .integer(target.revisions.upperBound)),
                    ("changed", .integer(Int64(difference.items.count))),
                ]))
        writer.printConfirmationHint(globals)
        await UnconfirmedChanges.warn(in: subtree.ranges, except: writer.lease, globals, client)
        await clearMarkers()
    }

    /// Finds and announces the change to revert.
    private func target(
        _ unrecorded: UnrecordedChanges, _ client: KVClient
    ) async throws -> (change: ManualChange, isResumed: Bool) {
        var log: ChangeLog = ChangeLog(client, ranges: subtree.ranges)
        let latest: ManualChange?
        do throws(KVClientError) {
            latest = try await ManualChange.latest(in: &log)
        } catch {
            guard error.kind == .refused(.unimplemented) else { throw error }
            throw CommandFailure("this server does not support undo; upgrade it, or use rollback")
        }
        var unfinished: ManualChange?
        if let latest {
            unfinished = try await UndoMarker.unfinishedChange(
                before: latest, in: subtree.ranges, client)
        }
        try await unrecorded.check(truncated: log.truncatedRevisions, unfinished ?? latest)
        if let unfinished {
            Output.note(
                "kvctl: resuming the interrupted undo of \(unfinished.name), "
                    + printer.note(unfinished.note))
            return (unfinished, true)
        }
        guard let latest else {
            await SlashHint.note(forHistoryOf: subtree, client)
            throw CommandFailure(
                "the change history has no manual change"
                    + (prefix.isEmpty ? "" : " of \(prefix.shellQuoted)")
                    + " that you may read; \(unrecorded.otherClientsHint)")
        }
        try await refuseIfInterrupted(before: latest, unrecorded, client)
        Output.note(
            "kvctl: the latest manual change is \(latest.name), \(printer.note(latest.note))")
        await unrecorded.noteLater(than: latest)
        return (latest, false)
    }

    /// After an interrupted undo and another change, the user may mean either.
    private func refuseIfInterrupted(
        before latest: ManualChange, _ unrecorded: UnrecordedChanges, _ client: KVClient
    ) async throws {
        guard let marked = try await UndoMarker.markedChange(in: subtree.ranges, client),
            marked.revisions != latest.revisions
        else { return }
        var left: Int = 0
        let rewritten: Set<Data> = Set(latest.changes.map(\.kv.key))
        let candidates: [Etcd.ChangeRecord] = marked.revertible.filter {
            !rewritten.contains($0.kv.key)
        }
        for batch in Batches.of(candidates, byteCount: \.kv.value.count) {
            let found: [Data: Etcd.KeyValue] = try await client.pairs(of: batch.map(\.kv.key))
            let items: [StateDifference.Item] = batch.compactMap {
                try? reversal(of: $0, now: found[$0.kv.key])
            }
            left += StateDifference(items: items, unknown: []).withoutLeased.items.count
        }
        let marker: UndoMarker = UndoMarker(for: marked.note, client)
        guard left > 0 else { return }
        throw CommandFailure(
            lines: [
                "an interrupted undo of \(marked.name) (\(printer.note(marked.note))) has \(Words.count(left, "key")) left, and other changes have followed; nothing was changed",
                "To finish it and lose all later changes, preview with --dry-run and run: \(unrecorded.rollbackCommand) \(marked.revisions.lowerBound - 1)",
                "To abandon it: "
                    + globals.connection.suggestion(
                        "kvctl lease revoke \(LeaseText.hex(marker.lease))"),
            ], status: ExitStatus.failure)
    }

    /// From the current values to those that the change replaced.
    private func reversal(of latest: ManualChange, _ client: KVClient) async throws
        -> StateDifference
    {
        guard !latest.revertible.isEmpty else {
            throw CommandFailure(
                "that change is a step of a rollout; end a rollout with kvctl rollout abort, or name "
                    + "the keys to revert: kvctl undo PREFIX")
        }
        var items: [StateDifference.Item] = []
        for batch in Batches.of(latest.revertible, byteCount: \.kv.value.count) {
            let found: [Data: Etcd.KeyValue] = try await client.pairs(of: batch.map(\.kv.key))
            for change in batch {
                if let item = try reversal(of: change, now: found[change.kv.key]) {
                    items.append(item)
                }
            }
        }
        items.sort { $0.key.lexicographicallyPrecedes($1.key) }
        let difference = StateDifference(items: items, unknown: []).withoutLeased
        if difference.items.count < items.count {
            let count = Words.count(items.count - difference.items.count, "key")
            Output.note("kvctl: skipped \(count) attached to a lease")
        }
        return difference
    }

    /// Nil if the key already has its old value.
    private func reversal(
        of change: Etcd.ChangeRecord, now: Etcd.KeyValue?
    ) throws(CommandFailure) -> StateDifference.Item? {
        let key = String(rawBytes: [UInt8](change.kv.key)).shellQuoted
        guard change.hasPrevKv || change.kv.version == 1 else {
            throw CommandFailure(
                "the previous value of \(key) is not retained, so nothing was changed; see kvctl "
                    + "history \(key). Until a compaction, kvctl rollback can restore it")
        }
        let old = change.hasPrevKv ? change.prevKv : nil
        guard now?.value != old?.value else { return nil }
        guard now?.value == (change.kv.version > 0 ? change.kv.value : nil) else {
            throw CommandFailure(
                "\(key) has changed since, so nothing was reverted; see kvctl history \(key), and "
                    + "use kvctl rollback to overwrite it")
        }
        return StateDifference.Item(key: change.kv.key, old: now, new: old)
    }

    private func ask(_ difference: StateDifference) throws(CommandFailure) {
        if globals.writeOut == .json || !Output.isTerminal(STDOUT_FILENO) {
            let plain = Printer(format: .simple, isHex: globals.hex)
            Output.preview(plain.difference(difference))
        }
        Output.hint("Revert it (\(difference.summary))? [y/N] ")
        var lines = TextLines.standardInput()
        let response = String(rawBytes: try lines.next() ?? []).lowercased()
        guard ["y", "yes"].contains(response) else { throw CommandFailure("nothing was changed") }
    }
}
