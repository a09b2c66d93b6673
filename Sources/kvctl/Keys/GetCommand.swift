import ArgumentParser
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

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

    @OptionGroup var range: RangeArguments

    @Option(help: "Maximum number of keys; 0 for no limit.")
    var limit: Int64 = 0

    @Option(help: "Read at this revision.")
    var rev: Int64 = 0

    @Option(help: "Omit keys that were last modified before this revision.")
    var minModRev: Int64 = 0

    @Option(help: "Omit keys that were last modified after this revision.")
    var maxModRev: Int64 = 0

    @Option(help: "Omit keys that were created before this revision.")
    var minCreateRev: Int64 = 0

    @Option(help: "Omit keys that were created after this revision.")
    var maxCreateRev: Int64 = 0

    @Option(help: "Sort by create, key, modify, value or version.")
    var sortBy: SortKey?

    @Option(help: "Sort order: ascend or descend.")
    var order: SortDirection?

    @Flag(help: "Print keys only.")
    var keysOnly = false

    @Flag(help: "Print the number of keys only.")
    var countOnly = false

    @Flag(help: "Print values only.")
    var printValueOnly = false

    @Flag(help: "Print one key's exact value, without a trailing newline.")
    var raw = false

    @Option(help: "l for a linearizable read; s for a serializable read, which may be stale.")
    var consistency = Consistency.linearizable

    @OptionGroup var subscriber: SubscriberOption

    @OptionGroup var globals: GlobalOptions

    /// Whether the server is to send the latest keys in their order, and none is filtered out.
    private var isPlainRead: Bool {
        sortBy == nil && order == nil && consistency == .linearizable
            && [minModRev, maxModRev, minCreateRev, maxCreateRev].allSatisfy { $0 == 0 }
    }

    func validate() throws {
        try range.checkForRead()
        if subscriber.text != nil, !isPlainRead {
            throw ValidationError(
                "--as cannot be combined with --sort-by, --order, --consistency s or a filter by "
                    + "revision")
        }
        if [keysOnly, printValueOnly, raw].filter({ $0 }).count > 1 {
            throw ValidationError(
                "--keys-only, --print-value-only and --raw are mutually exclusive")
        }
        if raw, !range.isSingleKey || countOnly || globals.writeOut != .simple || globals.hex {
            throw ValidationError("--raw requires a single key and no other output flag")
        }
    }

    var request: Etcd.RangeRequest {
        var request = Etcd.RangeRequest.keys(range.range)
        request.limit = limit
        request.revision = rev
        request.minModRevision = minModRev
        request.maxModRevision = maxModRev
        request.minCreateRevision = minCreateRev
        request.maxCreateRevision = maxCreateRev
        request.keysOnly = keysOnly
        request.countOnly = countOnly
        request.serializable = consistency == .serializable
        request.sortTarget = sortBy?.target ?? .key
        switch order {
        case .ascend: request.sortOrder = .ascend
        case .descend: request.sortOrder = .descend
        // Set the order explicitly, because without one the limit is applied before sorting.
        case nil: request.sortOrder = sortBy == nil ? .none : .ascend
        }
        return request
    }

    func run() async throws {
        let client = try globals.makeClient()
        if isStreamable { return try await printInParts(client) }
        let response = try await subscriber.range(request, of: range.range, client)
        if response.count == 0 { await range.noteNoMatch(client) }
        if raw, let pair = response.kvs.first { return Output.write([UInt8](pair.value)) }
        Output.write(globals.printer.get(response, content: content, isCountOnly: countOnly))
        if range.isSingleKey, response.kvs.isEmpty, !countOnly {
            throw CommandFailure("key \"\(range.key)\" not found")
        }
    }

    private var content: KeyContent {
        if keysOnly { return .keys }
        return printValueOnly ? .values : .keysAndValues
    }

    /// Whether the output is the whole range in key order, without a header or a count.
    private var isStreamable: Bool {
        !range.isSingleKey && globals.writeOut == .simple && !globals.printer.showsFields
            && !countOnly && limit == 0 && isPlainRead && subscriber.text == nil
    }

    /// Prints a range of any size with bounded memory.
    private func printInParts(_ client: KVClient) async throws {
        var scan = RangeScan(client, range.range, revision: max(rev, 0))
        scan.request.keysOnly = keysOnly
        var part = Etcd.RangeResponse()
        while let pairs = try await scan.next() {
            part.kvs = pairs
            Output.write(globals.printer.get(part, content: content))
        }
        if part.kvs.isEmpty { await range.noteNoMatch(client) }
    }
}

/// The values of `--sort-by`.
enum SortKey: String, CaseIterable {
    case create, key, modify, value, version

    var target: Etcd.RangeRequest.SortTarget {
        switch self {
        case .create: .create
        case .key: .key
        case .modify: .mod
        case .value: .value
        case .version: .version
        }
    }
}

/// The values of `--order`.
enum SortDirection: String, CaseIterable {
    case ascend, descend
}

/// The values of `--consistency`.
enum Consistency: String, CaseIterable {
    case linearizable = "l"
    case serializable = "s"
}

// Like etcdctl, ignore case.

extension SortKey: ExpressibleByArgument {
    init?(argument: String) { self.init(rawValue: argument.lowercased()) }
}

extension SortDirection: ExpressibleByArgument {
    init?(argument: String) { self.init(rawValue: argument.lowercased()) }
}

extension Consistency: ExpressibleByArgument {}
