import ArgumentParser
import EtcdWire
import FoundationEssentials
import Glibc
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl undo`.
///
/// It selects a change from the history, computes its `Reversal`, and writes that as a
/// `RollbackPlan`. If another client has changed one of the keys since, it refuses, because that
/// client's write would be lost.
///
/// An undo is itself a change, so repeating an interrupted command could revert the undo instead of
/// finishing it. To prevent that, it sets an `UndoMarker` before the first write, and clears it
/// after printing the result. `UndoChoice` decides what a later command does about an unfinished
/// undo. A resumed undo skips the keys that others have changed, and reverts the rest.
struct UndoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo", abstract: "Revert one change; by default, the latest manual one.",
        discussion: """
            Reverts only the keys of that change, and prints the diff first. On a terminal, it \
            asks before writing. It writes nothing if one of the keys has changed since. If it is \
            interrupted, run it again.

            An undo is a manual change too, so a second undo reverts the first. With --revision, \
            it is safe to repeat, and also reverts the writes of other clients.

              kvctl undo config --dry-run
              kvctl undo --revision 1234 --yes --wait

            \(WriteWaitOptions.discussion)
            """)

    /// The change to revert, and how it was chosen.
    enum Target {
        case named(StoredChange)
        case latest(StoredChange)
        case resumed(StoredChange, latest: StoredChange)

        var change: StoredChange {
            switch self {
            case .named(let change), .latest(let change), .resumed(let change, _): change
            }
        }

        var laterChanges: Reversal.LaterChanges {
            if case .resumed = self { .keep } else { .refuse }
        }

        var followsBatches: Bool {
            if case .resumed = self { true } else { change.revisions.count > 1 }
        }
    }

    @Argument(
        help: ArgumentHelp(
            "Consider only this key and the keys under PREFIX/ (default: all keys).",
            valueName: "prefix"))
    private var argument: String?

    @Option(
        help: ArgumentHelp(
            "Revert the change that contains this revision; see kvctl history.", valueName: "n"))
    var revision: Int64?

    @Flag(help: "Print the diff without writing.")
    var dryRun = false

    @Flag(name: .shortAndLong, help: "Skip the confirmation prompt.")
    var yes = false

    @Flag(help: "Finish an interrupted undo that other changes have followed, and keep those.")
    var resume: Bool = false

    @OptionGroup var preview: PreviewOptions

    @OptionGroup var atomicity: AtomicOption

    @OptionGroup var change: ChangeOptions

    @OptionGroup var waiting: WriteWaitOptions

    @OptionGroup var globals: GlobalOptions

    var printer: Printer { globals.printer }

    var prefix: String { argument ?? "" }

    var subtree: Subtree { Subtree(text: prefix) }

    /// The command that reverts one change, for a message.
    static func advice(revision: Int64, under prefix: String, _ globals: GlobalOptions) -> String {
        globals.connection.suggestion(
            "kvctl undo --revision \(revision)" + (prefix.isEmpty ? "" : " " + prefix.shellQuoted))
    }

    func validate() throws {
        try waiting.check(isDryRun: dryRun)
        if argument == "" {
            throw ValidationError(
                "the prefix is empty; check for an unset variable. For a change of any key, omit it"
            )
        }
        guard let revision else { return }
        if revision <= 0 { throw ValidationError("--revision must be positive") }
        if resume { throw ValidationError("omit --resume; --revision is safe to repeat") }
    }

    func run() async throws {
        let client: KVClient = try globals.makeClient()
        let reader = ChangeReader(client: client, subtree: subtree)
        let target: Target = try await chooseTarget(reader)
        let marker = UndoMarker(of: target.change, client)
        let difference: StateDifference = try await plan(target, marker, reader)
        let asks: Bool =
            !yes && !dryRun && !difference.items.isEmpty && Output.isTerminal(STDIN_FILENO)
        if globals.writeOut != .json || dryRun {
            let disclosure: Disclosure = try await preview.disclosure(client, on: STDOUT_FILENO)
            Output.write(printer.disclosing(disclosure).difference(difference))
        }
        try await warnIfPartial(target.change, client)
        try await warnOfBusyKeys(target.change, reader)
        try await StoredRules.check(difference.newValues, client, isDryRun: dryRun)
        try change.check(keyCount: difference.items.count)
        let skipped = Set(target.change.records.map(\.kv.key)).subtracting(
            difference.items.map(\.key))
        try await UnconfirmedChanges(in: subtree.ranges, client).checkNone(globals) { key, _ in
            skipped.contains(key)
        }
        var plan = RollbackPlan(difference.items, atomicity, followsBatches: target.followsBatches)
        if dryRun || asks { try await plan.rehearse(client) }
        let result: String =
            difference.items.isEmpty
            ? "already reverted \(target.change.name): nothing was changed"
            : "reverted \(target.change.name): \(difference.summary)"
        guard !dryRun else {
            let outcome: String = difference.items.isEmpty ? result : "nothing was changed"
            return Output.note("kvctl: dry run; \(outcome)")
        }
        if asks { try await ask(difference, client) }

        var wait: WriteWait? = try await beginWait(for: difference, skipped, client)
        var reason: ReasonOption = change.reason
        if reason.text.isEmpty { reason.text = "undo \(target.change.name)" }
        let author: KVClient = try globals.makeClient(reason: reason)
        let writer: ChangeWriter =
            difference.items.isEmpty ? ChangeWriter(author) : try await ChangeWriter(author, change)
        let written: Int64 = try await write(&plan, reverting: target.change, marker, writer)
        let members: [(String, JSON)] = [
            ("revision", .integer(written)),
            ("undone_revision", .integer(target.change.revisions.upperBound)),
            ("changed", .integer(Int64(difference.items.count))),
        ]
        let printer: Printer = printer.awaitingConfirmation(of: writer)
        if wait?.printsResult != true { Output.write(printer.result(result, members)) }
        writer.printConfirmationHint(globals)
        await marker.clear()
        try await wait?.run(printer) { $0.result(result, members) }
    }

    private func beginWait(
        for difference: StateDifference, _ skipped: Set<Data>, _ client: KVClient
    )
        async throws -> WriteWait?
    {
        guard waiting.wait else { return nil }
        var present: [Data: Etcd.KeyValue?] = [:]
        for batch in Batches.of(Array(skipped), byteCount: \.count) {
            let pairs: [Data: Etcd.KeyValue] = try await client.pairs(of: batch)
            for key in batch { present.updateValue(pairs[key], forKey: key) }
        }
        return try await WriteWait(
            for: WrittenValues(difference, otherwise: present), waiting, waiting.options.begin(),
            globals)
    }

    private func chooseTarget(_ reader: ChangeReader) async throws -> Target {
        do {
            if let revision { return .named(try await namedChange(revision, reader)) }
            return try await latestTarget(reader)
        } catch let error as KVClientError where error.kind == .refused(.unimplemented) {
            throw CommandFailure(
                "this server has no change history; name the change with --revision")
        }
    }

    private func namedChange(_ revision: Int64, _ reader: ChangeReader) async throws -> StoredChange
    {
        let latest: Int64 = try await reader.client.readTogether([]).header.revision
        guard revision <= latest else {
            throw CommandFailure("revision \(revision) is in the future; the latest is \(latest)")
        }
        guard let change = try await reader.change(containing: revision) else {
            await SlashHint.note(forHistoryOf: subtree, reader.client)
            throw CommandFailure(
                "revision \(revision) has no known change"
                    + (prefix.isEmpty ? "" : " of \(prefix.shellQuoted)")
                    + "; kvctl history \(subtree.placeholderText) --prefix lists the revisions")
        }
        Output.note("kvctl: the change is \(change.summary(printer))")
        return change
    }

    /// Returns what to write. It is empty only if an earlier run has done what the user intends.
    private func plan(_ target: Target, _ marker: UndoMarker, _ reader: ChangeReader) async throws
        -> StateDifference
    {
        if target.change.records.allSatisfy({ $0.kv.key.starts(with: ReservedKeys.rollouts) }) {
            throw CommandFailure(
                "that change is a step of a rollout; end a rollout with kvctl rollout abort, or name "
                    + "the keys to revert: kvctl undo PREFIX")
        }
        let reversal = try await Reversal(
            of: target.change, laterChanges: target.laterChanges, reader)
        noteSkipped(reversal.leasedCount, "attached to a lease")
        noteSkipped(reversal.keptCount, "with a later change")
        guard reversal.count == 0 else { return reversal.difference }
        let nothing: String = "nothing of that change is left to revert"
        switch target {
        case .named(let change) where reversal.leasedCount < change.records.count: break
        case .named, .latest: throw CommandFailure(nothing)
        case .resumed(_, let latest):
            if try await marker.isSet() { break }
            let command: String = Self.advice(
                revision: latest.revisions.upperBound, under: prefix, globals)
            throw CommandFailure("\(nothing). To take back its undo: \(command)")
        }
        return reversal.difference
    }

    private func warnIfPartial(_ part: StoredChange, _ client: KVClient) async throws {
        let revision: Int64 = part.revisions.upperBound
        let whole = try await WholeChange(containing: revision, client)
        let keys: [Data] = whole.effects.map(\.kv.key)
        let covered: Set<Data> = Set(part.records.map(\.kv.key))
        let others: [String] = keys.filter { !covered.contains($0) }.map(printer.cell)
        if !others.isEmpty {
            let command: String = Self.advice(
                revision: revision, under: WholeChange.scope(of: keys), globals)
            Output.note(
                "kvctl: warning: this undo is partial: the change also has \(Words.list(others)). "
                    + "To revert all of it: \(command)")
        } else if let unknownKeys = whole.unknownKeys {
            Output.note("kvctl: warning: this undo may be partial: it leaves any \(unknownKeys)")
        }
    }

    private func warnOfBusyKeys(_ change: StoredChange, _ reader: ChangeReader) async throws {
        // Only manual changes are read from the change history, which this warning is about.
        guard change.isManual else { return }
        let keys: [String] = try await reader.busyKeys(since: change).map(printer.cell)
        guard !keys.isEmpty else { return }
        Output.note(
            "kvctl: warning: this undo may be partial: the change history may no longer reach back "
                + "to that change for \(Words.list(keys))")
    }

    private func noteSkipped(_ count: Int, _ cause: String) {
        if count > 0 { Output.note("kvctl: skipped \(Words.count(count, "key")) \(cause)") }
    }

    /// Returns the last revision written.
    private func write(
        _ plan: inout RollbackPlan, reverting target: StoredChange, _ marker: UndoMarker,
        _ writer: ChangeWriter
    ) async throws -> Int64 {
        let last: Int64 = target.revisions.upperBound
        let wasMarked: Bool = try await marker.isSet()
        if !wasMarked, try await !marker.set(), revision == nil {
            Output.note(
                "kvctl: warning: the server grants no lease, so do not repeat this command. If it is "
                    + "interrupted, run: \(Self.advice(revision: last, under: prefix, globals))")
        }
        var identity = Etcd.ChangeIdentity()
        identity.id = marker.lease
        identity.after = last
        identity.reverts = last
        plan.undo = identity
        do {
            return try await plan.execute(writer, globals)
        } catch {
            let isUnknown: Bool = (error as? CommandFailure)?.status == ExitStatus.outcomeUnknown
            if !wasMarked, !isUnknown, plan.writtenCount == 0 { await marker.clear() }
            throw error
        }
    }

    private func ask(_ difference: StateDifference, _ client: KVClient) async throws {
        if globals.writeOut == .json || !Output.isTerminal(STDOUT_FILENO) {
            let plain = Printer(format: .simple, isHex: globals.hex)
                .disclosing(try await preview.disclosure(client, on: STDERR_FILENO))
            Output.preview(plain.difference(difference))
        }
        guard try Question.ask("Revert it (\(difference.summary))?", byDefault: false) else {
            throw CommandFailure("nothing was changed")
        }
    }
}
