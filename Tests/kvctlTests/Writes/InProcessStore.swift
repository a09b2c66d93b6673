import EtcdMessages
import EtcdWire
import FoundationEssentials
import KVCore
import KVRollouts
import SwiftProtobuf

import struct KVClient.ChangeHistory
import enum KVClient.KeyRange

@testable import KVClient

/// A sole member without a log or a network: requests go straight to the real `Store`.
///
/// It has no clock, so a lease ends only when it is revoked. It does not validate the values of writes,
/// which a member does before it proposes them.
actor InProcessStore: KeyStore {
    /// As `--max-txn-ops`.
    static let maximumOperations = 64

    private var store = Store()
    private var pastEvents: [Etcd.Event] = []
    private var nextLease: Int64 = 100

    init() {
        let record = ClusterVersionRecord(
            clusterVersion: ClusterVersionRecord.newestVersion, quotaBytes: store.limits.quotaBytes)
        _ = Self.apply(.clusterVersion, record.encode(), to: &store)
    }

    var revision: Int64 { store.revision }

    private var header: ResponseHeader { ResponseHeader(revision: store.revision) }

    // MARK: - Reads

    func range(_ request: Etcd.RangeRequest) throws(KVClientError) -> Etcd.RangeResponse {
        try respond {
            var message: [UInt8] = []
            try store.range(.init(decoding: (request.serializedBytes() as [UInt8])[...]))
                .encodeResponse(header, into: &message)
            return message
        }
    }

    func state(of keys: KeyRange, revision: Int64, keysOnly: Bool) throws(KVClientError)
        -> (pairs: [Etcd.KeyValue], revision: Int64)
    {
        var request = Etcd.RangeRequest.keys(keys)
        request.revision = revision
        request.keysOnly = keysOnly
        return (try range(request).kvs, revision == 0 ? store.revision : revision)
    }

    func validate(_ values: [(key: [UInt8], value: [UInt8])]) throws(KVClientError)
        -> [Etcd.ValidationFailure]
    {
        throw KVClientError(.refused(.unimplemented), cause: "every user may read the rules")
    }

    func leaseTimeToLive(_ id: Int64, keys: Bool) -> Etcd.LeaseTimeToLiveResponse {
        .with { $0.ttl = store.lease(id)?.grantedSeconds ?? -1 }
    }

    func wills(of lease: Int64) throws(KVClientError) -> Etcd.WillsResponse {
        try respond {
            var request = WillsRequest()
            request.lease = lease
            let response = try store.willsResponse(
                request, header: header, for: nil, within: .unbounded)
            guard case .message(let message) = response else { throw EtcdError.requestTooLarge }
            return message
        }
    }

    func changes(_ request: Martletpb_ChangesRequest) throws(KVClientError)
        -> Martletpb_ChangesResponse
    {
        try respond {
            try store.changesResponse(
                .init(decoding: (request.serializedBytes() as [UInt8])[...]), header: header,
                by: nil)
        }
    }

    func changeHistory(of range: KeyRange, keysOnly: Bool) throws(KVClientError) -> ChangeHistory {
        let page: Martletpb_HistoryResponse = try respond {
            var request = HistoryRequest()
            request.key = range.start[...]
            request.rangeEnd = range.end[...]
            request.keysOnly = keysOnly
            return try store.historyResponse(request, header: header, now: 1)
        }
        var history = ChangeHistory()
        history.changes = page.changes
        return history
    }

    func history(of range: KeyRange, since first: Int64) -> KeyHistory {
        var history = KeyHistory()
        history.events = pastEvents.filter {
            range.contains(Array($0.kv.key)) && $0.kv.modRevision >= first
        }
        history.revision = store.revision
        return history
    }

    func events(at revision: Int64, in range: KeyRange) -> [Etcd.Event]? {
        history(of: range, since: revision).events.filter { $0.kv.modRevision == revision }
    }

    // MARK: - Writes

    func commit(_ request: Etcd.TxnRequest, revertedWith lease: Int64?) throws(KVClientError)
        -> Etcd.TxnResponse
    {
        try respond {
            let body: [UInt8] = try request.serializedBytes()
            let decoded = try TxnRequest(decoding: body[...])
            try RequestValidation.check(decoded, maximumOperations: Self.maximumOperations)
            guard let lease else { return try write(.txn, body) }
            let provisional = Martletpb_ProvisionalRequest.with {
                $0.lease = lease
                $0.txn = request
            }
            return try write(.confirmedCommit, provisional.serializedBytes())
        }
    }

    func leaseGrant(ttlSeconds: Int64, id: Int64) throws(KVClientError) -> Etcd.LeaseGrantResponse {
        nextLease += 1
        let request = Etcdserverpb_LeaseGrantRequest.with {
            $0.ttl = ttlSeconds
            $0.id = nextLease
        }
        return try respond { try write(.leaseGrant, request.serializedBytes()) }
    }

    func leaseRevoke(_ id: Int64) throws(KVClientError) -> Etcd.LeaseRevokeResponse {
        let request = Etcdserverpb_LeaseRevokeRequest.with { $0.id = id }
        return try respond { try write(.leaseRevoke, request.serializedBytes()) }
    }

    var leaseCount: Int { store.allLeases().count }

    /// Ends all leases, as the passing of time would.
    func expireLeases() throws {
        for lease in store.allLeases() { _ = try leaseRevoke(lease.id) }
    }

    private func write(_ kind: EntryKind, _ body: [UInt8]) throws -> [UInt8] {
        let before = try everything()
        let result = Self.apply(kind, body, to: &store)
        var message: [UInt8] = []
        if case .failed(let error) = result.encodeResponse(header, into: &message) { throw error }
        let after = try everything()
        for key in Set(before.keys).union(after.keys) where before[key] != after[key] {
            var event = Etcd.Event()
            event.type = after[key] == nil ? .delete : .put
            event.kv = after[key] ?? .with { ($0.key, $0.modRevision) = (key, store.revision) }
            if let old = before[key] { event.prevKv = old }
            pastEvents.append(event)
        }
        return message
    }

    private func everything() throws -> [Data: Etcd.KeyValue] {
        Dictionary(uniqueKeysWithValues: try range(.keys(.prefix([]))).kvs.map { ($0.key, $0) })
    }

    private static func apply(_ kind: EntryKind, _ body: [UInt8], to store: inout Store)
        -> ApplyResult
    {
        var extras = EntryExtras(reason: ChangeScope.reason.map { Array($0.utf8) })
        extras.ruleRevision = store.revision
        let given = ChangeScope.identity ?? ChangeScope.newIdentity()
        extras.identity = ChangeIdentity(id: given.id)
        extras.identity?.after = given.after
        extras.identity?.reverts = given.reverts
        extras.identity?.isFinished = given.finished
        let index = store.appliedIndex + 1
        let entry = Envelope.encode(
            kind: kind, origin: Origin(member: 1, boot: 1, sequence: index), time: index,
            extras: extras.encode()[...], body: body)
        guard let envelope = try? Envelope(decoding: entry) else {
            fatalError("the entry is malformed")
        }
        return store.apply(envelope, index: index, term: 1)
    }

    private func respond<Response: Message>(_ serve: () throws -> [UInt8]) throws(KVClientError)
        -> Response
    {
        do {
            return try Response(serializedBytes: try serve())
        } catch let error as EtcdError {
            throw KVClientError(.refused(error.code), cause: error.message)
        } catch {
            throw KVClientError(.invalidAnswer, cause: "\(error)")
        }
    }
}
