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

    @Flag(help: "Finish an interrupted undo that other changes have followed, and keep those.")
    var resume: Bool = false

    @OptionGroup var atomicity: AtomicOption

    @OptionGroup var change: ChangeOptions

    @OptionGroup var globals: GlobalOptions

    private var printer: Printer { globals.printer }

    private var subtree: Subtree { Subtree(text: prefix) }

    private var directory: [UInt8] { DirectoryPrefix(prefix.rawBytes).bytes }

    func run() async throws {
        let client: KVClient = try globals.makeClient()
        let unrecorded: UnrecordedChanges = UnrecordedChanges(subtree: subtree, client: client)
        let (target, interrupted): (ManualChange, InterruptedUndo?) = try await target(
            unrecorded, client)
        let isResumed: Bool = interrupted != nil
        let (difference, skipped): (StateDifference, [String]) = try await reversal(
            of: target, resuming: interrupted, client)
        for keys in skipped { Output.note("kvctl: skipped \(keys)") }
        if difference.items.isEmpty {
            let claim: UndoClaim = try await UndoClaim(target, prefix: directory, client)
            guard isResumed && claim.isOwner else {
                throw CommandFailure(
                    lines: ["nothing of that change is left to revert"]
                        + (claim.isOwner
                            ? [] : [Self.otherCommandAdvice, abandonAdvice(claim.change)]),
                    status: ExitStatus.failure)
            }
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
        // Only now, because another undo may have begun during the prompt.
        var claim: UndoClaim = try await UndoClaim(target, prefix: directory, client)
        if try await !claim.begin() {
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
            if !isResumed, !isUnknown, plan.writtenCount == 0 { await claim.end() }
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
        await claim.end()
    }

    /// Finds and announces the change to revert.
    private func target(
        _ unrecorded: UnrecordedChanges, _ client: KVClient
    ) async throws -> (change: ManualChange, resumed: InterruptedUndo?) {
        var log: ChangeLog = ChangeLog(client, ranges: subtree.ranges)
        let latest: ManualChange?
        do throws(KVClientError) {
            latest = try await ManualChange.latest(in: &log)
        } catch {
            guard error.kind == .refused(.unimplemented) else { throw error }
            throw CommandFailure("this server does not support undo; upgrade it, or use rollback")
        }
        let interrupted: InterruptedUndo? = try await InterruptedUndo.latest(
            in: subtree.ranges,
            isExpected: try await UndoMarker(prefix: directory, client).isSet() || resume, client)
        if let interrupted, resume || latest?.reverts(interrupted.change) == true {
            let change: ManualChange = interrupted.change
            try await unrecorded.check(truncated: log.truncatedRevisions, change)
            Output.note(
                "kvctl: resuming the interrupted undo of \(change.name), \(printer.note(change.note))"
            )
            return (change, interrupted)
        }
        guard !resume else {
            throw CommandFailure("there is no interrupted undo; nothing was changed")
        }
        try await unrecorded.check(truncated: log.truncatedRevisions, latest)
        guard let latest else {
            await SlashHint.note(forHistoryOf: subtree, client)
            throw CommandFailure(
                "the change history has no manual change"
                    + (prefix.isEmpty ? "" : " of \(prefix.shellQuoted)")
                    + " that you may read; \(unrecorded.otherClientsHint)")
        }
        if let interrupted, interrupted.change.revisions != latest.revisions {
            try await refuse(ifUnfinished: interrupted, client)
        }
        Output.note(
            "kvctl: the latest manual change is \(latest.name), \(printer.note(latest.note))")
        await unrecorded.noteLater(than: latest)
        return (latest, nil)
    }

    /// After an interrupted undo and another change, the user may mean either.
    private func refuse(ifUnfinished interrupted: InterruptedUndo, _ client: KVClient) async throws
    {
        let marked: ManualChange = interrupted.change
        let left: Int = try await reversal(of: marked, resuming: interrupted, client).difference
            .items.count
        let claim: UndoClaim = try await UndoClaim(marked, prefix: directory, client)
        guard left > 0 else {
            if !dryRun { await claim.end() }
            return
        }
        let command: String = globals.connection.suggestion(
            "kvctl undo \(prefix.isEmpty ? "" : prefix.shellQuoted + " ")--resume")
        throw CommandFailure(
            lines: [
                "the undo of \(marked.name) (\(printer.note(marked.note))) was interrupted, and other changes have followed; nothing was changed",
                claim.isOwner
                    ? "To revert the remaining \(Words.count(left, "key")) and keep the later changes: \(command)"
                    : Self.otherCommandAdvice,
                abandonAdvice(claim.change),
            ], status: ExitStatus.failure)
    }

    private static let otherCommandAdvice: String =
        "An undo with another prefix or user was interrupted. If it is unfinished, repeat that command with --resume"

    private func abandonAdvice(_ marker: UndoMarker) -> String {
        "To abandon it: "
            + globals.connection.suggestion("kvctl lease revoke \(LeaseText.hex(marker.lease))")
    }

    /// From the current values to those that the change replaced.
    private func reversal(
        of latest: ManualChange, resuming interrupted: InterruptedUndo?, _ client: KVClient
    ) async throws -> (difference: StateDifference, skipped: [String]) {
        guard !latest.revertible.isEmpty else {
            throw CommandFailure(
                "that change is a step of a rollout; end a rollout with kvctl rollout abort, or name "
                    + "the keys to revert: kvctl undo PREFIX")
        }
        var (items, changedCount): ([StateDifference.Item], Int) = ([], 0)
        for batch in Batches.of(latest.revertible, byteCount: \.kv.value.count) {
            let found: [Data: Etcd.KeyValue] = try await client.pairs(of: batch.map(\.kv.key))
            for change in batch {
                let now: Etcd.KeyValue? = found[change.kv.key]
                if interrupted?.mayRevert(change, now: now) == false {
                    if now?.value != change.oldValue { changedCount += 1 }
                } else if let item = try reversal(of: change, now: now) {
                    items.append(item)
                }
            }
        }
        items.sort { $0.key.lexicographicallyPrecedes($1.key) }
        let difference = StateDifference(items: items, unknown: []).withoutLeased
        let skipped: [(count: Int, cause: String)] = [
            (items.count - difference.items.count, "attached to a lease"),
            (changedCount, "with a later change"),
        ]
        return (
            difference,
            skipped.filter { $0.count > 0 }.map { "\(Words.count($0.count, "key")) \($0.cause)" }
        )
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
        guard now?.value == change.newValue else {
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
