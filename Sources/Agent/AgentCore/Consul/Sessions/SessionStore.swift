import KVClient
import KVDiscovery
import MartletConsulRecords
import NIOCore
import Synchronization

/// Creates, renews and destroys Consul sessions. All their state is in the store, so a client can
/// use a session through another agent than the one that created it.
///
/// A session is a key, which has its own lease if the session has a TTL. A session with checks also
/// names a key on the lease of its node's agent, and is alive only while both keys exist. It thus
/// ends when its client stops renewing it or its agent is lost, without any agent having to act.
///
/// A lock is a `LockRecord` that names the session. The record outlives the session until an agent
/// *settles* it: one transaction releases or deletes the key and starts the lock delay, so no
/// successor can acquire it in between. If the session ended with its agent, the key first keeps
/// its holder for a grace period, because the client may still be working and needs time to notice
/// the loss. See `ConsulTransaction`, `KVCommit` and `StoreContact`.
final class SessionStore: Sendable {
    /// In the whole cluster. Concurrent requests can exceed it by a few.
    private static let maxSessions: Int64 = 100_000
    /// How many locks a destroy looks at. The next reader or sweep settles any others.
    private static let maxScannedLocks: Int64 = 1_000
    /// How long a request waits for the lease of an agent that is starting.
    private static let leaseWait: TimeAmount = .seconds(2)

    let keys: KVStore
    let node: String
    private let instances: InstanceKeys
    /// As of the last creation through this agent.
    private let sessionCount: Atomic<Int64> = Atomic(SessionStore.maxSessions)

    init(_ keys: KVStore, node: String, instances: InstanceKeys) {
        self.keys = keys
        self.node = node
        self.instances = instances
    }

    private var client: KVClient { keys.client }

    /// The agent's name in session records. It changes with the lease, so an agent that returns
    /// after its lease has expired does not revive the sessions that ended with it.
    static func agentName(lease: Int64) -> String { String(lease, radix: 16) }

    var ownLease: Int64? { keys.ownLease }
    var ownAgent: String? { keys.ownAgent }

    func isOwn(node name: String) -> Bool { name.lowercased() == node.lowercased() }

    /// Runs operations whose sessions, if they name any, were probably created on this agent.
    func transact(
        _ operations: [KVOperation]
    ) async throws(ConsulError) -> Result<[KVEvaluation.Result], KVFailures> {
        let usesSessions: Bool = operations.contains(where: \.verb.usesSession)
        return try await keys.transact(operations, likelyAgent: usesSessions ? ownAgent : nil)
    }

    // MARK: - Creation

    func create(_ body: SessionBody) async throws(ConsulError) {
        try await checkCount()
        var record: SessionRecord = body.record
        record.prefixes = keys.exposed.allowed.map { String(decoding: $0, as: UTF8.self) }
        var nodeLease: Int64 = 0
        if body.endsWithAgent || !isOwn(node: record.node) {
            nodeLease = try await agentLease(of: record.node)
        }
        if body.endsWithAgent {
            guard nodeLease != 0 else {
                throw ConsulError(
                    .internalServerError,
                    "Missing check '\(SessionRecord.agentCheck)' registration: the node has no "
                        + "agent, so send \"Checks\": []")
            }
            record.agent = Self.agentName(lease: nodeLease)
        }
        let response: Etcd.TxnResponse = try await ConsulError.onStore {
            var lease: Int64 = 0
            if let seconds = body.leaseSeconds {
                lease = try await client.leaseGrant(ttlSeconds: seconds).id
            }
            return try await client.txn(
                Self.creation(of: record, lease: lease, agentLease: nodeLease))
        }
        sessionCount.store(response.ranges.last?.count ?? 0, ordering: .relaxed)
    }

    /// Stores a session and counts them all. The store rejects it if either lease has ended.
    static func creation(of record: SessionRecord, lease: Int64, agentLease: Int64)
        -> Etcd.TxnRequest
    {
        var operations: [KVTransaction.Operation] = [
            .put(ConsulKeys.session(record.id), record.bytes, lease: lease),
            .count(.prefix(ConsulKeys.sessions)),
        ]
        if let key = record.agent.map(ConsulKeys.agent) {
            operations.append(.putIfAbsent(key, Array(record.node.utf8), lease: agentLease))
        }
        return KVTransaction(then: operations).request
    }

    private func checkCount() async throws(ConsulError) {
        guard sessionCount.load(ordering: .relaxed) >= Self.maxSessions else { return }
        let count: Int64 = try await ConsulError.onStore {
            var request = Etcd.RangeRequest.keys(.prefix(ConsulKeys.sessions))
            request.countOnly = true
            return try await client.range(request).count
        }
        sessionCount.store(count, ordering: .relaxed)
        guard count < Self.maxSessions else {
            throw ConsulError(
                .tooManyRequests,
                "the cluster has \(count) sessions; destroy some, or give them a TTL")
        }
    }

    /// Returns 0 for an external node.
    private func agentLease(of name: String) async throws(ConsulError) -> Int64 {
        if isOwn(node: name) {
            if let lease = ownLease { return lease }
            _ = await keys.registrar.awaitRegistration(until: .now() + Self.leaseWait)
            if let lease = ownLease { return lease }
            throw ConsulError(
                .internalServerError, "the agent has not reached the store yet; retry the request")
        }
        let record: Etcd.KeyValue? = try await ConsulError.onStore {
            try await client.get(Array(NodeRecord.key(of: name, instances).utf8))
        }
        guard let record else {
            throw ConsulError(.internalServerError, "Missing node registration")
        }
        return record.lease
    }

    // MARK: - Renewal and end

    /// Returns the session once the store has confirmed the renewal; nil if it has ended.
    func renew(_ id: String) async throws(KVClientError) -> KVSnapshot? {
        let found: KVSnapshot = try await keys.read(
            KVSelection(key: Array(id.utf8), kind: .sessions))
        guard let pair = found.entries.first?.pair else { return nil }
        guard pair.lease != 0 else { return found }
        do {
            return try await client.leaseKeepAlive(pair.lease).ttl > 0 ? found : nil
        } catch {
            guard error.kind == .refused(.notFound) else { throw error }
            return nil
        }
    }

    /// Ends a session, and starts the delays of its locks.
    func destroy(_ id: String) async throws(ConsulError) {
        let held: [[UInt8]] = try await ConsulError.onStore {
            guard let pair = try await client.get(ConsulKeys.session(id)) else { return [] }
            try checkScope(of: SessionRecord(pair))
            try await remove(pair)
            return try await locks(of: id, since: pair.createRevision)
        }
        try await keys.settle(held)
    }

    /// Ending a session releases or deletes its keys, so this agent must expose all that it can
    /// hold. The agent may be unable to read their locks, so it compares the session's recorded
    /// prefixes. A session of an earlier release has none; it needs its own node's agent, or one
    /// that exposes all keys.
    private func checkScope(of session: SessionRecord) throws(ConsulError) {
        let isCovered: Bool = (session.prefixes.isEmpty ? [""] : session.prefixes).allSatisfy {
            keys.exposed.allowed.contains(where: $0.utf8.starts)
        }
        let isOwnUnscopedSession: Bool = session.prefixes.isEmpty && isOwn(node: session.node)
        guard isCovered || isOwnUnscopedSession else {
            throw ConsulError(
                .forbidden,
                "Permission denied: the session can hold keys outside of this agent's "
                    + "--consul-kv-prefix; destroy it through an agent that exposes them")
        }
    }

    /// Deletes a session's key, and its lease if it has one.
    func remove(_ session: Etcd.KeyValue) async throws(KVClientError) {
        guard session.lease != 0 else {
            _ = try await client.commit(KVTransaction(then: [.delete(.key(Array(session.key)))]))
            return
        }
        do {
            _ = try await client.leaseRevoke(session.lease)
        } catch {
            guard error.kind == .refused(.notFound) else { throw error }
        }
    }

    private func locks(of id: String, since revision: Int64) async throws(KVClientError)
        -> [[UInt8]]
    {
        let reads: [KVTransaction.Operation] = keys.exposed.intervals(under: []).map { interval in
            .get(interval.shifted(under: ConsulKeys.locks).range) {
                $0.limit = Self.maxScannedLocks
                $0.minModRevision = revision
            }
        }
        return try await client.commit(KVTransaction(then: reads)).pairs
            .filter { LockRecord($0).holder?.session == id }
            .map { Array($0.key.dropFirst(ConsulKeys.locks.count)) }
    }
}
