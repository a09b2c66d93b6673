import ArgumentParser
import EtcdWire
import KVClient
import MartletClientCommand

/// The flag of commands that write a `Changeset`.
struct AtomicOption: ParsableArguments {
    /// Nil if neither flag is given.
    @Flag(
        inversion: .prefixedNo,
        help: """
            Write one transaction or nothing, or allow batches. By default, batches are allowed \
            only if all keys are new.
            """)
    var atomic: Bool?

    /// - Parameter byDefault: whether batches are harmless, or were chosen earlier.
    func allowsBatches(byDefault: Bool) -> Bool { atomic.map { !$0 } ?? byDefault }
}

/// The keys that one command changes. They are written in one transaction if the server accepts
/// it, and otherwise in batches or not at all.
///
/// A member's limits are settings that the API does not reveal, so the server decides: it rejects
/// an oversized transaction before it proposes any of it.
struct Changeset<Item> {
    /// The highest `--max-request-bytes` of kvserver, above which etcd warns too. A larger change
    /// is not even assembled, because it may not fit into memory.
    private static var largestRequestBytes: Int { 10 << 20 }

    let items: [Item]
    private let byteCount: (Item) -> Int
    private let allowsBatches: Bool
    /// Whether the change is known to need batches.
    private var needsBatches: Bool = false

    init(_ items: [Item], allowsBatches: Bool, byteCount: @escaping (Item) -> Int) {
        self.items = items
        self.allowsBatches = allowsBatches
        self.byteCount = byteCount
    }

    /// Offers all items to the server as one transaction.
    ///
    /// - Parameter send: sends the transaction, or a rehearsal of it.
    /// - Returns: nil if it is too large. Throws instead if batches are not allowed.
    mutating func sendWhole<Response>(
        _ send: ([Item]) async throws -> Response
    ) async throws -> Response? {
        guard !needsBatches else { return nil }
        guard items.count > 1 else { return try await send(items) }
        let bytes: Int = items.reduce(0) { $0 + byteCount($1) }
        var limit: RequestLimit = .bytes
        if bytes <= Self.largestRequestBytes {
            do {
                return try await send(items)
            } catch let error as KVClientError {
                guard let exceeded = error.exceededLimit else { throw error }
                limit = exceeded
            }
        }
        guard allowsBatches else {
            throw CommandFailure(
                "the change cannot be atomic, so nothing was written: "
                    + "\(Words.count(items.count, "key")) with \(Printer.size(Int64(bytes))) exceed "
                    + "the server's \(limit.rawValue). Change fewer keys at a time, or raise that "
                    + "limit. With --no-atomic, kvctl writes batches, between which readers see old "
                    + "and new values together")
        }
        needsBatches = true
        return nil
    }

    /// Passes the items to `send` in order, in batches that the server accepts.
    func sendBatches(_ send: ([Item], _ isLast: Bool) async throws -> Void) async throws {
        var waiting: [[Item]] = Batches.of(items, byteCount: byteCount).reversed()
        while let batch = waiting.popLast() {
            do {
                try await send(batch, waiting.isEmpty)
            } catch let error as KVClientError where error.exceededLimit != nil && batch.count > 1 {
                let half: Int = batch.count / 2
                waiting += [Array(batch[half...]), Array(batch[..<half])]
            }
        }
    }
}

/// A server's limit on the size of a transaction, with the flag that sets it in kvserver and etcd.
private enum RequestLimit: String {
    case operations = "--max-txn-ops"
    case bytes = "--max-request-bytes"
}

extension KVClientError {
    fileprivate var exceededLimit: RequestLimit? {
        guard isRequestRejected else { return nil }
        if matches(.tooManyOperations) { return .operations }
        // gRPC rejects a message that is too large to be read at all.
        let isUnread: Bool = kind == .refused(.resourceExhausted)
        return isUnread || matches(.requestTooLarge) ? .bytes : nil
    }
}
