import ArgumentParser
import KVClient

/// The arguments of a read, as a command and in a transaction.
struct ReadArguments: ParsableArguments {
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
    var keysOnly: Bool = false

    @Flag(help: "Print the number of keys only.")
    var countOnly: Bool = false

    @Option(help: "l for a linearizable read; s for a serializable read, which may be stale.")
    var consistency: Consistency = .linearizable

    func validate() throws { try range.checkForRead() }

    /// Whether the server is to send the latest keys in their order, and none is filtered out.
    var isPlainRead: Bool {
        sortBy == nil && order == nil && consistency == .linearizable
            && [minModRev, maxModRev, minCreateRev, maxCreateRev].allSatisfy { $0 == 0 }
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
