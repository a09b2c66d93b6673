import ArgumentParser
import EtcdWire
import FoundationEssentials
import Glibc
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl diff`.
struct DiffCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "diff", abstract: "Compare keys at two points in time.",
        discussion: """
            Covers KEY and all keys under KEY/. Keys are marked "+" (added), "-" (deleted) or "~" \
            (modified).

              kvctl diff config --from 10m
              kvctl diff config --from "2026-12-24 18:00" --to 1234
            """)

    @Argument(help: "The key or key prefix.")
    var key: String

    @Option(help: PointInTime.help)
    var from: PointInTime

    @Option(help: PointInTime.help)
    var to: PointInTime?

    @OptionGroup var secrets: DisclosureOption

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let client = try globals.makeClient()
        var reader = try await HistoryReader(client, Subtree(text: key))
        if reader.current.isEmpty { await SlashHint.note(forHistoryOf: Subtree(text: key), client) }
        let old = try await reader.state(at: from)
        let new = try await reader.state(at: to ?? .revision(reader.revision))
        let printer: Printer = globals.printer.disclosing(try await secrets.disclosure(client))
        Output.write(printer.difference(StateDifference(from: old, to: new)))
    }
}

/// `kvctl blame`.
struct BlameCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "blame", abstract: "Show who changed each key last, when and why.",
        discussion: "Covers KEY and all keys under KEY/.")

    @Argument(help: "The key or key prefix.")
    var key: String

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let client = try globals.makeClient()
        var reader = try await HistoryReader(client, Subtree(text: key), keysOnly: true)
        if reader.current.isEmpty { await SlashHint.note(forHistoryOf: Subtree(text: key), client) }
        Output.write(
            globals.printer.blame(
                try await reader.lastChanges(), since: try await reader.oldestRevision()))
    }
}

/// `kvctl rollback`.
struct RollbackCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rollback",
        abstract: "Restore keys to their values at an earlier point in time.",
        discussion: """
            Covers KEY and all keys under KEY/. Prints the diff first: "+" is recreated, "-" did \
            not exist then and is deleted, "~" gets its old value. Concurrent changes are never \
            overwritten. Keys attached to a lease are skipped, and secret keys stay secret.

              kvctl rollback config --to 10m -m "the new limits were wrong"
              kvctl rollback config/app.yaml --to 1234 --dry-run

            \(WriteWaitOptions.discussion)
            """)

    @Argument(help: "The key or key prefix.")
    var key: String = ""

    @OptionGroup var everything: AllKeysOption

    @Option(help: PointInTime.help)
    var to: PointInTime

    @Flag(help: "Print the diff without writing.")
    var dryRun = false

    @OptionGroup var preview: PreviewOptions

    @OptionGroup var atomicity: AtomicOption

    @OptionGroup var change: ChangeOptions

    @OptionGroup var waiting: WriteWaitOptions

    @OptionGroup var globals: GlobalOptions

    func validate() throws {
        try everything.check(key)
        try waiting.check(isDryRun: dryRun)
    }

    func run() async throws {
        let client = try globals.makeClient(reason: change.reason)
        var reader = try await HistoryReader(client, Subtree(text: key))
        let target = try await reader.state(at: to, isRollbackTarget: true)
        let present = try await reader.state(at: .revision(reader.revision))
        let whole: StateDifference = StateDifference(from: present, to: target).keepingMarks
        let difference = whole.withoutLeased
        // JSON output has only the result, without the diff.
        if globals.writeOut != .json || dryRun {
            let disclosure: Disclosure = try await preview.disclosure(client, on: STDOUT_FILENO)
            Output.write(globals.printer.disclosing(disclosure).difference(difference))
        }
        let leased: [Data] = whole.items.filter(\.isLeased).map(\.key)
        if !leased.isEmpty {
            let names = leased.map(globals.printer.cell)
            Output.note("kvctl: skipped keys that are attached to a lease: \(Words.list(names))")
        }
        lazy var differing: Set<Data> = Set(whole.items.map(\.key))
        try await UnconfirmedChanges(in: Subtree(text: key).ranges, client).checkNone(globals) {
            key, _ in !differing.contains(key)
        }
        var wait: WriteWait? = try await WriteWait(
            for: WrittenValues(difference, otherwise: Self.permanent(in: present)), waiting,
            waiting.options.begin(),
            globals)
        guard !difference.items.isEmpty else {
            if present.pairs.isEmpty {
                await SlashHint.note(forHistoryOf: Subtree(text: key), client)
            }
            let members: [(String, JSON)] = Self.json(revision: reader.revision, changed: 0)
            if !dryRun, wait == nil { globals.writeIfJSON(members) }
            let other: String = whole.unknown.isEmpty && leased.isEmpty ? "" : "else "
            Output.note(
                target.isReconstructed
                    ? "kvctl: nothing was changed, but \(Self.caveat(about: target))"
                    : "kvctl: nothing \(other)differs from revision \(target.revision)")
            try await wait?.run(globals.printer) { $0.jsonLine(.object(members)) }
            return
        }
        try await StoredRules.check(difference.newValues, client, isDryRun: dryRun)
        try change.check(keyCount: difference.items.count)
        var plan = RollbackPlan(difference.items, atomicity)
        guard !dryRun else {
            try await plan.rehearse(try globals.makeClient())
            return Output.note(
                "kvctl: dry run; nothing was changed, but "
                    + "\(Words.count(difference.items.count, "key")) would be rolled back"
            )
        }
        let writer = try await ChangeWriter(client, change)
        let revision = try await plan.execute(writer, globals)
        let printer: Printer = globals.printer.awaitingConfirmation(of: writer)
        let result: (Printer) -> [UInt8] = {
            $0.result(
                "rolled back \(Words.count(difference.items.count, "key")) to revision \(target.revision)",
                Self.json(revision: revision, changed: difference.items.count))
        }
        if wait?.printsResult != true { Output.write(result(printer)) }
        if target.isReconstructed { Output.note("kvctl: \(Self.caveat(about: target))") }
        writer.printConfirmationHint(globals)
        try await wait?.run(printer, result: result)
    }

    private static func permanent(in state: PastState) -> [Data: Etcd.KeyValue?] {
        let pairs: [Etcd.KeyValue] = state.pairs.filter {
            $0.lease == 0 && !$0.key.starts(with: ReservedKeys.start)
        }
        return Dictionary(pairs.map { ($0.key, $0) }) { $1 }
    }

    /// What a rollback to a compacted revision cannot know.
    private static func caveat(about target: PastState) -> String {
        let values: String =
            target.unknown.isEmpty
            ? "" : ", nor the old state of \(Words.count(target.unknown.count, "skipped key"))"
        return "it is not known whether revision \(target.revision) had further keys\(values); "
            + "compare with a backup of that time"
    }

    private static func json(revision: Int64, changed: Int) -> [(String, JSON)] {
        [("revision", .integer(revision)), ("changed", .integer(Int64(changed)))]
    }
}
