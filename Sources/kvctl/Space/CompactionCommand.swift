import ArgumentParser
import EtcdWire
import KVClient
import MartletJSONCoding

/// `kvctl compaction`.
struct CompactionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compaction", abstract: "Discard the revision history before a revision.",
        aliases: ["compact"])

    @Argument(help: "The oldest revision to keep.")
    var revision: Int64

    @Flag(
        help:
            "Wait until the revisions are discarded, as Martlet always does. To erase a secret, use history purge."
    )
    var physical = false

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let client = try globals.makeClient()
        let header = try await writing(check: "kvctl get x --rev \(max(revision, 2) - 1)") {
            () throws(KVClientError) in
            try await client.compact(revision, physical: physical).header
        }
        switch globals.writeOut {
        case .simple, .table: Output.write("compacted revision \(revision)\n")
        case .json:
            let json = JSON.object([("header", Printer.json(header))])
            Output.write(globals.printer.jsonLine(json))
        }
    }
}
