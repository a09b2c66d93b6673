import EtcdMessages
import EtcdWire

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

extension KVClient {
    /// Reads keys.
    public func range(
        _ request: Etcd.RangeRequest
    ) async throws(KVClientError) -> Etcd.RangeResponse {
        try await call(.range, request, effect: .reads)
    }

    /// Reads one key. Returns nil if it does not exist.
    public func get(_ key: [UInt8]) async throws(KVClientError) -> Etcd.KeyValue? {
        try await range(.keys(.key(key))).kvs.first
    }

    /// Reads the keys of a range in pages, all at one revision.
    ///
    /// - Parameters:
    ///   - request: the range to read. `limit` is the page size and must not be 0.
    ///   - page: receives each page.
    nonisolated(nonsending) public func pages(
        _ request: Etcd.RangeRequest,
        _ page: nonisolated(nonsending) (Etcd.RangeResponse) async throws -> Void
    ) async throws {
        var scan = RangeScan(self, request, mayStream: false)
        while let response = try await scan.nextResponse() {
            try await callIsolated(page, with: response)
        }
    }

    /// Reads a range of any size in key order at one revision, and returns that revision.
    ///
    /// It uses `RangeStream` if the server has it, and pages otherwise. It continues at another
    /// endpoint after a failure, and holds about a megabyte at a time.
    ///
    /// - Parameters:
    ///   - range: the keys to read.
    ///   - revision: 0 for the latest.
    ///   - take: receives the next pairs.
    @discardableResult
    nonisolated(nonsending) public func scan(
        _ range: KeyRange, revision: Int64 = 0,
        _ take: nonisolated(nonsending) ([Etcd.KeyValue]) async throws -> Void
    ) async throws -> Int64 {
        var scan = RangeScan(self, range, revision: revision)
        while let pairs = try await scan.next() { try await callIsolated(take, with: pairs) }
        return scan.request.revision
    }

    /// Checks with a linearizable read that some endpoint reaches a leader with a quorum.
    ///
    /// - Returns: the response's header; nil if the key may not be read, which is checked only
    ///   after the quorum has confirmed the read.
    package func confirmLeader(
        reading key: [UInt8], timeout: Duration
    ) async throws(KVClientError) -> Etcd.ResponseHeader? {
        do throws(KVClientError) {
            let response: Etcd.RangeResponse = try await call(
                .range, Etcd.RangeRequest.keys(.key(key)), effect: .reads, timeout: timeout)
            return response.header
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            return nil
        }
    }

    package func state(
        of range: KeyRange, revision: Int64, keysOnly: Bool
    ) async throws(KVClientError) -> (pairs: [Etcd.KeyValue], revision: Int64) {
        var attemptsLeft: Int = revision == 0 ? Self.maxStateAttempts : 1
        while true {
            var scan = RangeScan(self, range, revision: revision)
            if keysOnly {
                scan.request.keysOnly = true
                scan.request.limit = Self.keysPerPage
            }
            var pairs: [Etcd.KeyValue] = []
            attemptsLeft -= 1
            do throws(KVClientError) {
                while let part = try await scan.next() { pairs += part }
                return (pairs, scan.request.revision)
            } catch {
                // The revision was compacted, or the cluster rebuilt, between two pages.
                guard error.kind == .refused(.outOfRange), attemptsLeft > 0 else { throw error }
            }
        }
    }

    private static let maxStateAttempts: Int = 5
    private static let keysPerPage: Int64 = 5_000

    /// Writes one key, with all options of the API.
    public func put(_ request: Etcd.PutRequest) async throws(KVClientError) -> Etcd.PutResponse {
        try await call(.put, request, effect: .writes)
    }

    /// Writes one key.
    @discardableResult
    public func put(
        _ key: [UInt8], _ value: [UInt8], lease: Int64 = 0
    ) async throws(KVClientError) -> Etcd.PutResponse {
        var request = Etcd.PutRequest()
        request.key = Data(key)
        request.value = Data(value)
        request.lease = lease
        return try await put(request)
    }

    /// Deletes keys.
    public func delete(
        _ request: Etcd.DeleteRangeRequest
    ) async throws(KVClientError) -> Etcd.DeleteRangeResponse {
        try await call(.deleteRange, request, effect: .writes)
    }

    /// Runs a transaction. The client retries it only if it is read-only or was never sent.
    public func txn(_ request: Etcd.TxnRequest) async throws(KVClientError) -> Etcd.TxnResponse {
        try await call(.txn, request, effect: request.isReadOnly ? .reads : .writes)
    }

    /// Discards the revision history before a revision.
    ///
    /// - Parameters:
    ///   - revision: the oldest revision that stays readable.
    ///   - physical: whether to wait until the revisions are discarded, which Martlet always does.
    public func compact(
        _ revision: Int64, physical: Bool = false
    ) async throws(KVClientError) -> Etcd.CompactionResponse {
        var request = Etcdserverpb_CompactionRequest()
        request.revision = revision
        request.physical = physical
        return try await call(.compact, request, effect: .writes)
    }
}

extension Etcd.RangeRequest {
    /// A request for all keys of a range.
    public static func keys(_ range: KeyRange) -> Self {
        var request = Self()
        request.key = Data(range.start)
        request.rangeEnd = Data(range.end)
        return request
    }
}

extension Etcd.TxnRequest {
    /// True if no branch writes, at any depth.
    public var isReadOnly: Bool {
        (success + failure).allSatisfy { operation in
            switch operation.request {
            case .requestRange, nil: true
            case .requestPut, .requestDeleteRange: false
            case .requestTxn(let nested): nested.isReadOnly
            }
        }
    }
}
