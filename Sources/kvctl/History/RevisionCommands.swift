import ArgumentParser
import KVClient
import MartletChanges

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
        var reader = try await HistoryReader(ChangeSession(client, globals), Subtree(text: key))
        if reader.current.isEmpty { await SlashHint.note(forHistoryOf: Subtree(text: key), client) }
        let first: Int64 = try await from.revision(for: reader, client)
        let old = try await reader.state(at: first)
        let last: Int64 = try await to?.revision(for: reader, client) ?? reader.revision
        let new = try await reader.state(at: last)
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
        var reader = try await HistoryReader(
            ChangeSession(client, globals), Subtree(text: key), keysOnly: true)
        if reader.current.isEmpty { await SlashHint.note(forHistoryOf: Subtree(text: key), client) }
        Output.write(
            globals.printer.blame(
                try await reader.lastChanges(), since: try await reader.oldestRevision()))
    }
}
