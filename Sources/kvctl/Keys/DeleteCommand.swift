import ArgumentParser
import FoundationEssentials
import KVClient
import MartletClientCommand

/// `kvctl del`.
struct DeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "del", abstract: "Delete a key or a range of keys.",
        discussion: """
            Prints the number of deleted keys; zero is not an error.

              kvctl del KEY
              kvctl del config/ --prefix
              kvctl del FIRST END --range

            \(WriteWaitOptions.discussion)
            """)

    @OptionGroup var range: RangeArguments

    @Flag(name: .customLong("range"), help: "Delete all keys from KEY up to the end of the range.")
    var isRange: Bool = false

    @OptionGroup var everything: AllKeysOption

    @Flag(help: "Print the deleted key-value pairs.")
    var prevKv = false

    @Flag(help: "Count the matching keys without deleting them; --prev-kv lists them.")
    var dryRun = false

    @OptionGroup var change: ChangeOptions

    @OptionGroup var waiting: WriteWaitOptions

    @OptionGroup var globals: GlobalOptions

    func validate() throws {
        try everything.check(range.key)
        try waiting.check(isDryRun: dryRun)
        if isRange, range.rangeEnd?.isEmpty ?? true {
            throw ValidationError(
                "--range needs the start and the end of the range; check for an unset variable")
        }
        if range.rangeEnd != nil, !isRange {
            throw ValidationError(
                "del takes one key, so run it once for each. To delete all keys from the first up to "
                    + "the second, add --range"
            )
        }
    }

    var request: Etcd.DeleteRangeRequest {
        var request = Etcd.DeleteRangeRequest()
        request.key = Data(range.range.start)
        request.rangeEnd = Data(range.range.end)
        request.prevKv = prevKv
        return request
    }

    func run() async throws {
        let client = try globals.makeClient(reason: change.reason)
        try await UnconfirmedChanges(in: [range.range], client).checkNone(globals) { $1.isDeletion }
        if dryRun { return try await show(client) }
        var wait: WriteWait? = try await WriteWait(
            for: .deleted(range.range), waiting, waiting.options.begin(), globals)
        let writer = try await ChangeWriter(client, change)
        let response = try await writing(check: checkCommand) { () throws(KVClientError) in
            try await writer.delete(request)
        }
        let printer: Printer =
            response.deleted > 0
            ? globals.printer.awaitingConfirmation(of: writer) : globals.printer
        if wait?.printsResult != true { Output.write(printer.delete(response)) }
        if response.deleted > 0 {
            writer.printConfirmationHint(globals)
            await StagedOverrides.warn(in: range.range, client)
        } else {
            await range.noteNoMatch(client)
        }
        try await wait?.run(printer) { $0.delete(response) }
    }

    private func show(_ client: KVClient) async throws {
        var request = Etcd.RangeRequest.keys(range.range)
        request.countOnly = !prevKv
        let found = try await client.range(request)
        var response = Etcd.DeleteRangeResponse()
        response.header = found.header
        response.deleted = found.count
        response.prevKvs = found.kvs
        Output.write(globals.printer.delete(response))
        if found.count == 0 { await range.noteNoMatch(client) }
        Output.note("kvctl: dry run; nothing was deleted")
    }

    private var checkCommand: String {
        let flags =
            if range.prefix || everything.all {
                " --prefix"
            } else if range.fromKey {
                " --from-key"
            } else {
                ""
            }
        let end = range.rangeEnd.map { " " + $0.shellQuoted } ?? ""
        return "kvctl get \(range.key.shellQuoted)\(end)\(flags) --count-only"
    }
}
