import EtcdMessages
import EtcdWire

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// Entries of the cluster's change history, which outlives compaction.
public struct ChangeHistory: Equatable, Sendable {
    /// The changes, sorted by key and then newest first.
    public var changes: [Etcd.ChangeRecord] = []
    /// Changes before this revision may have been discarded; 0 if none were.
    public var oldestRevision: Int64 = 0
    /// The revisions that changed too many keys for all of them to be recorded, in any range.
    public var truncatedRevisions: [Int64] = []
    /// The store's revision at the time of the read.
    public var revision: Int64 = 0

    /// Creates an empty history.
    public init() {}
}

/// Martlet's extensions: change history, confirmed commits, last wills and validation. Other etcd
/// v3 servers reject these requests.
extension KVClient {
    /// Reads the change history of a range.
    public func changeHistory(of range: KeyRange) async throws(KVClientError) -> ChangeHistory {
        try await changeHistory(of: range, keysOnly: false)
    }

    package func changeHistory(of range: KeyRange, keysOnly: Bool) async throws(KVClientError)
        -> ChangeHistory
    {
        var kept = ChangeHistory()
        var request = Martletpb_HistoryRequest()
        request.keysOnly = keysOnly
        request.key = Data(range.start)
        request.rangeEnd = Data(range.end)
        while true {
            let page: Martletpb_HistoryResponse = try await call(.history, request, effect: .reads)
            kept.changes += page.changes
            kept.truncatedRevisions = page.truncatedRevisions
            kept.oldestRevision = page.beginning
            kept.revision = page.header.revision
            guard page.more, let last = page.changes.last else { return kept }
            request.key = last.kv.key
            request.beforeRevision = last.kv.modRevision
        }
    }

    /// Returns the store's revision at a point in time; nil if it is unknown or ambiguous.
    ///
    /// - Parameters:
    ///   - time: milliseconds since 1970. The resolution is one second for recent times, and
    ///     coarser for older ones.
    ///   - range: any range that the caller has permission to read.
    public func revision(
        at time: UInt64, asking range: KeyRange
    ) async throws(KVClientError) -> Int64? {
        guard case .revision(let revision) = try await lookUp(time: time, asking: range) else {
            return nil
        }
        return revision
    }

    /// The result of `lookUp(time:asking:)`.
    package enum TimeLookup: Equatable, Sendable {
        case revision(Int64)
        /// The time precedes the recorded history.
        case unknown
        /// A leader's clock was wrong around that time.
        case ambiguous
    }

    /// Like `revision(at:asking:)`, but distinguishes the reasons for a missing revision.
    package func lookUp(time: UInt64, asking range: KeyRange) async throws(KVClientError)
        -> TimeLookup
    {
        var request = Martletpb_HistoryRequest()
        request.key = Data(range.start)
        request.rangeEnd = Data(range.end)
        request.limit = 1
        request.keysOnly = true
        request.time = Int64(clamping: max(time, 1))
        let response: Martletpb_HistoryResponse = try await call(.history, request, effect: .reads)
        if response.revisionAtTime < 0 { return .ambiguous }
        return response.revisionAtTime > 0 ? .revision(response.revisionAtTime) : .unknown
    }

    /// Runs a transaction that is reverted when the lease expires or is revoked, unless
    /// `cancelLastWill(of:)` confirms it first.
    public func confirmedCommit(
        _ request: Etcd.TxnRequest, lease: Int64
    ) async throws(KVClientError) -> Etcd.TxnResponse {
        var provisional = Martletpb_ProvisionalRequest()
        provisional.lease = lease
        provisional.txn = request
        return try await call(.provisional, provisional, effect: .writes)
    }

    /// Sets the transaction that runs when a lease expires or is revoked.
    public func setLastWill(
        _ request: Etcd.TxnRequest, of lease: Int64
    ) async throws(KVClientError) {
        var will = Martletpb_WillRequest()
        will.lease = lease
        will.txn = request
        let _: Martletpb_WillResponse = try await call(.will, will, effect: .writes)
    }

    /// Cancels a lease's last will, or confirms its confirmed commit so that the changes persist.
    public func cancelLastWill(of lease: Int64) async throws(KVClientError) {
        var will = Martletpb_WillRequest()
        will.lease = lease
        let _: Martletpb_WillResponse = try await call(.will, will, effect: .writes)
    }

    /// Lists the pending last wills and confirmed commits, and the outcomes of the last hundred
    /// that ended.
    public func lastWills() async throws(KVClientError) -> Etcd.WillsResponse {
        try await wills(of: 0)
    }

    package func wills(of lease: Int64) async throws(KVClientError) -> Etcd.WillsResponse {
        try await call(.wills, Martletpb_WillsRequest.with { $0.lease = lease }, effect: .reads)
    }

    /// Checks values against the cluster's validation rules without writing them, and returns the
    /// failures.
    public func validate(
        _ values: [(key: [UInt8], value: [UInt8])]
    ) async throws(KVClientError) -> [Etcd.ValidationFailure] {
        var faults: [Etcd.ValidationFailure] = []
        var rest = values[...]
        while !rest.isEmpty {
            var request = Martletpb_CheckValuesRequest()
            var byteCount = 0
            for (key, value) in rest {
                byteCount += key.count + value.count
                guard request.kvs.isEmpty || byteCount <= Self.checkedBytes else { break }
                var pair = Etcd.KeyValue()
                pair.key = Data(key)
                pair.value = Data(value)
                request.kvs.append(pair)
            }
            let response: Martletpb_CheckValuesResponse = try await call(
                .checkValues, request, effect: .reads)
            faults += response.faults
            // The server limits the work per request, so it may have checked only some of the
            // values.
            rest = rest.dropFirst(max(Int(response.checked), 1))
        }
        return faults
    }

    /// The size of one request, unless a single value is larger.
    private static let checkedBytes = 512 << 10
}
