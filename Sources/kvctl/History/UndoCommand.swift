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
            back.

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

    func run() async throws {
        let client = try globals.makeClient()
        let latest = try await latestChange(client)
        let (first, last) = (latest.revisions.lowerBound, latest.revisions.upperBound)
        let name = first == last ? "revision \(last)" : "revisions \(first) to \(last)"
        Output.note("kvctl: the latest manual change is \(name), \(printer.note(latest.note))")
        let difference = try await reversal(of: latest, client)
        let asks = !yes && !dryRun && Output.isTerminal(STDIN_FILENO)
        if globals.writeOut != .json || dryRun { Output.write(printer.difference(difference)) }
        try await StoredRules.check(difference.newValues, client)
        try change.check(keyCount: difference.items.count)
        var plan: RollbackPlan = RollbackPlan(difference.items, atomicity)
        if dryRun || asks { try await plan.rehearse(client) }
        guard !dryRun else { return Output.note("kvctl: dry run; nothing was changed") }
        if asks { try ask(difference) }

        var reason = change.reason
        if reason.text.isEmpty { reason.text = "undo \(name)" }
        let writer = try await ChangeWriter(try globals.makeClient(reason: reason), change)
        let revision = try await plan.execute(writer, globals)
        Output.write(
            printer.awaitingConfirmation(of: writer).result(
                "reverted \(name): \(difference.summary)",
                [
                    ("revision", .integer(revision)), ("undone_revision", .integer(last)),
                    ("changed", .integer(Int64(difference.items.count))),
                ]))
        writer.printConfirmationHint(globals)
    }

    private func latestChange(_ client: KVClient) async throws -> ManualChange {
        let latest: ManualChange?
        do throws(KVClientError) {
            latest = try await ManualChange.latest(in: Subtree(text: prefix).ranges, client)
        } catch {
            guard error.kind == .refused(.unimplemented) else { throw error }
            throw CommandFailure("this server does not support undo; upgrade it, or use rollback")
        }
        guard let latest else {
            await SlashHint.note(forHistoryOf: Subtree(text: prefix), client)
            throw CommandFailure(
                "the change history has no manual change"
                    + (prefix.isEmpty ? "" : " of \(prefix.shellQuoted)") + " that you may read")
        }
        return latest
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
        guard !difference.items.isEmpty else {
            throw CommandFailure("nothing of that change is left to revert")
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
                    + "history \(key)")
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
