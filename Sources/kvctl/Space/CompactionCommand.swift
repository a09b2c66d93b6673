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

    @Flag(help: "Also make each member replace its files, so that none keeps a discarded value.")
    var physical = false

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let client = try globals.makeClient()
        let header = try await writing(check: "kvctl get x --rev \(max(revision, 2) - 1)") {
            () throws(KVClientError) -> Etcd.ResponseHeader in
            do throws(KVClientError) {
                return try await client.compact(revision, physical: physical).header
            } catch {
                // The members replace their files in this case too, as after a second purge.
                guard physical, error.matches(.compacted) else { throw error }
                return try await client.range(.keys(.key([0]))).header
            }
        }
        switch globals.writeOut {
        case .simple, .table: Output.write("compacted revision \(revision)\n")
        case .json:
            let json = JSON.object([("header", Printer.json(header))])
            Output.write(globals.printer.jsonLine(json))
        }
    }
}
