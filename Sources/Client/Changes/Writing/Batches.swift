import FoundationEssentials
import KVClient

/// Groups keys into batches that each fit in one request at the default limits.
package enum Batches {
    /// Half of etcd's limit on operations per transaction, and a third of its request size limit.
    private static let maxOperations: Int = 64
    private static let maxBytes: Int = 512 << 10
    private static let concurrency: Int = 8

    package static func of<Item>(_ items: [Item], byteCount: (Item) -> Int) -> [[Item]] {
        var batches: [[Item]] = []
        var bytes = 0
        for item in items {
            let count = byteCount(item)
            if let last = batches.last, last.count < maxOperations, bytes + count <= maxBytes {
                batches[batches.count - 1].append(item)
                bytes += count
            } else {
                batches.append([item])
                bytes = count
            }
        }
        return batches
    }

    /// Processes batches concurrently, and passes the results to `take` in order.
    static func forEach<Item: Sendable, Response: Sendable>(
        _ batches: [[Item]], _ work: @escaping @Sendable ([Item]) async throws -> Response,
        take: (Response) -> Void
    ) async throws {
        try await withThrowingTaskGroup(of: (Int, Response).self) { group in
            var waiting: [Int: Response] = [:]
            var next = 0
            func takeOne() async throws {
                guard let (index, response) = try await group.next() else { return }
                waiting[index] = response
                while let response = waiting.removeValue(forKey: next) {
                    take(response)
                    next += 1
                }
            }
            for (index, batch) in batches.enumerated() {
                if index >= concurrency { try await takeOne() }
                group.addTask { (index, try await work(batch)) }
            }
            while next < batches.count { try await takeOne() }
        }
    }
}

extension KeyStore {
    /// Reads those of these keys that exist. Splits the request if the server rejects its size.
    package func pairs(of keys: [Data]) async throws(KVClientError) -> [Data: Etcd.KeyValue] {
        do throws(KVClientError) {
            let pairs = try await readTogether(keys.map { .key([UInt8]($0)) }).responses.flatMap(
                \.responseRange.kvs)
            return Dictionary(pairs.map { ($0.key, $0) }) { first, _ in first }
        } catch {
            guard keys.count > 1, error.isRequestRejected else { throw error }
            let half = keys.count / 2
            let first = try await pairs(of: Array(keys[..<half]))
            let second = try await pairs(of: Array(keys[half...]))
            return first.merging(second) { first, _ in first }
        }
    }
}

extension KVClientError {
    /// Whether the server rejected the request itself, so that a smaller one may succeed.
    package var isRequestRejected: Bool {
        switch kind {
        // gRPC rejects an oversized message with this code, which is otherwise retryable.
        case .refused(.resourceExhausted): isFromTransport
        case .refused: !isRetryable
        case .invalidEndpoint, .unreachable, .timedOut, .outcomeUnknown, .invalidAnswer, .cancelled:
            false
        }
    }
}
