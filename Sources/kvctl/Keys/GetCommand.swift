import ArgumentParser
import FoundationEssentials
import KVClient
import MartletClientCommand

/// `kvctl get`.
struct GetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Read a key or a range of keys.",
        discussion: """
            Exits with 1 if a single key is not found. An empty range is not an error.

            As in etcdctl, a newline follows each value. --raw prints a value exactly.

              kvctl get KEY --print-value-only
              kvctl get config/ --prefix --keys-only
              kvctl get KEY --rev 1234
              kvctl get KEY --raw | kvctl put OTHER -
            """)

    @OptionGroup var read: ReadArguments

    @Flag(help: "Print values only.")
    var printValueOnly = false

    @Flag(help: "Print one key's exact value, without a trailing newline.")
    var raw = false

    @OptionGroup var subscriber: SubscriberOption

    @OptionGroup var globals: GlobalOptions

    private var range: RangeArguments { read.range }

    func validate() throws {
        if subscriber.text != nil, !read.isPlainRead {
            throw ValidationError(
                "--as cannot be combined with --sort-by, --order, --consistency s or a filter by "
                    + "revision")
        }
        if [read.keysOnly, printValueOnly, raw].filter({ $0 }).count > 1 {
            throw ValidationError(
                "--keys-only, --print-value-only and --raw are mutually exclusive")
        }
        if raw, !range.isSingleKey || read.countOnly || globals.writeOut != .simple || globals.hex {
            throw ValidationError("--raw requires a single key and no other output flag")
        }
    }

    func run() async throws {
        try range.checkIsRangeMeant()
        let client = try globals.makeClient()
        if isStreamable { return try await printInParts(client) }
        let response = try await subscriber.range(read.request, of: range.range, client)
        if response.count == 0 { await range.noteNoMatch(client) }
        if raw, let pair = response.kvs.first { return Output.write([UInt8](pair.value)) }
        Output.write(globals.printer.get(response, content: content, isCountOnly: read.countOnly))
        if range.isSingleKey, response.kvs.isEmpty, !read.countOnly {
            throw CommandFailure("key \"\(range.key)\" not found")
        }
    }

    private var content: KeyContent {
        if read.keysOnly { return .keys }
        return printValueOnly ? .values : .keysAndValues
    }

    /// Whether the output is the whole range in key order, without a header or a count.
    private var isStreamable: Bool {
        !range.isSingleKey && globals.writeOut == .simple && !globals.printer.showsFields
            && !read.countOnly && read.limit == 0 && read.isPlainRead && subscriber.text == nil
    }

    /// Prints a range of any size with bounded memory.
    private func printInParts(_ client: KVClient) async throws {
        var scan = RangeScan(client, range.range, revision: max(read.rev, 0))
        scan.request.keysOnly = read.keysOnly
        var part = Etcd.RangeResponse()
        while let pairs = try await scan.next() {
            part.kvs = pairs
            Output.write(globals.printer.get(part, content: content))
        }
        if part.kvs.isEmpty { await range.noteNoMatch(client) }
    }
}
