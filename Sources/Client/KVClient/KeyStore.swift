import EtcdMessages

/// The requests with which a change is planned, guarded and written. `KVClient` sends them to a
/// cluster, and tests serve them in process.
package protocol KeyStore: Sendable {
    func range(_ request: Etcd.RangeRequest) async throws(KVClientError) -> Etcd.RangeResponse

    /// Reads a range of any size at one revision, where 0 is the latest.
    func state(of range: KeyRange, revision: Int64, keysOnly: Bool) async throws(KVClientError)
        -> (pairs: [Etcd.KeyValue], revision: Int64)

    /// Runs a transaction as the change that `ChangeScope` describes.
    ///
    /// - Parameter lease: makes it a confirmed commit, which the end of that lease reverts.
    func commit(_ request: Etcd.TxnRequest, revertedWith lease: Int64?) async throws(KVClientError)
        -> Etcd.TxnResponse

    func validate(_ values: [(key: [UInt8], value: [UInt8])]) async throws(KVClientError)
        -> [Etcd.ValidationFailure]

    func leaseGrant(ttlSeconds: Int64, id: Int64) async throws(KVClientError)
        -> Etcd.LeaseGrantResponse
    func leaseRevoke(_ id: Int64) async throws(KVClientError) -> Etcd.LeaseRevokeResponse
    func leaseTimeToLive(_ id: Int64, keys: Bool) async throws(KVClientError)
        -> Etcd.LeaseTimeToLiveResponse

    /// One pending last will or confirmed commit with all of its effects, or for 0 a list of all.
    func wills(of lease: Int64) async throws(KVClientError) -> Etcd.WillsResponse

    /// One page of the change history, by revision.
    func changes(_ request: Martletpb_ChangesRequest) async throws(KVClientError)
        -> Martletpb_ChangesResponse
    func changeHistory(of range: KeyRange, keysOnly: Bool) async throws(KVClientError)
        -> ChangeHistory

    func history(of range: KeyRange, since first: Int64) async throws(KVClientError) -> KeyHistory
    func events(at revision: Int64, in range: KeyRange) async throws(KVClientError) -> [Etcd.Event]?
}

/// How a range differs from its state at an earlier revision.
package enum RangeDifference {
    case newerKey
    /// No key is newer, but some were deleted or have expired.
    case fewerKeys
}

extension KeyStore {
    /// Reads all keys of a range at the latest revision.
    package func state(of range: KeyRange) async throws(KVClientError)
        -> (pairs: [Etcd.KeyValue], revision: Int64)
    {
        try await state(of: range, revision: 0, keysOnly: false)
    }

    /// Reads a range's revision history, back to the last compaction.
    package func history(of range: KeyRange) async throws(KVClientError) -> KeyHistory {
        try await history(of: range, since: 1)
    }

    /// Reads several ranges at one revision.
    package func readTogether(
        _ ranges: [KeyRange], keysOnly: Bool = false
    ) async throws(KVClientError) -> Etcd.TxnResponse {
        let reads: [KVTransaction.Operation] = ranges.map { range in
            .get(range) { $0.keysOnly = keysOnly }
        }
        return try await commit(KVTransaction(then: reads).request, revertedWith: nil)
    }

    /// Returns nil if a range is the same as at an earlier revision.
    ///
    /// - Parameter revision: 0 for the latest.
    package func difference(of range: KeyRange, at revision: Int64 = 0, from earlier: Int64)
        async throws(KVClientError) -> RangeDifference?
    {
        var puts = Etcd.RangeRequest.keys(range)
        puts.revision = revision
        puts.minModRevision = earlier + 1
        puts.keysOnly = true
        puts.limit = 1
        let later: Etcd.RangeResponse = try await self.range(puts)
        guard later.kvs.isEmpty else { return .newerKey }
        var count = Etcd.RangeRequest.keys(range)
        count.revision = earlier
        count.countOnly = true
        return try await self.range(count).count == later.count ? nil : .fewerKeys
    }
}

extension KVClient: KeyStore {
    /// A lone put or deletion is sent as such, which is how the audit log and the metrics show it.
    package func commit(_ request: Etcd.TxnRequest, revertedWith lease: Int64?)
        async throws(KVClientError) -> Etcd.TxnResponse
    {
        if let lease { return try await confirmedCommit(request, lease: lease) }
        let isLone: Bool =
            request.compare.isEmpty && request.failure.isEmpty && request.success.count == 1
        var response = Etcd.TxnResponse()
        response.succeeded = true
        switch isLone ? request.success[0].request : nil {
        case .requestPut(let lone):
            let result: Etcd.PutResponse = try await put(lone)
            response.header = result.header
            response.responses = [.with { $0.responsePut = result }]
        case .requestDeleteRange(let lone):
            let result: Etcd.DeleteRangeResponse = try await delete(lone)
            response.header = result.header
            response.responses = [.with { $0.responseDeleteRange = result }]
        case .requestRange, .requestTxn, nil: return try await txn(request)
        }
        return response
    }
}
