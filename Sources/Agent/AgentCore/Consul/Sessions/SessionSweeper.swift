import KVClient
import Logging
import MartletConsulRecords

/// Settles the locks that no client reads, and deletes the sessions of agents that have ended.
///
/// Safety does not depend on it, because a transaction settles the locks that it touches. Agents
/// that expose the same keys elect one sweeper, so that the cost does not grow with their number.
/// The first to create a key on its lease wins, and another takes over when that lease ends.
struct SessionSweeper: Sendable {
    private static let minInterval: Duration = .seconds(5)
    /// The pause after a sweep, as a multiple of its duration.
    private static let pauseFactor: Int = 50
    /// For an agent whose user has no permission for sessions.
    private static let deniedInterval: Duration = .seconds(300)
    private static let pageSize: Int64 = 500

    let sessions: SessionStore
    let log: Logger

    private var client: KVClient { sessions.keys.client }
    private var lockRanges: [KeyRange] {
        sessions.keys.exposed.intervals(under: []).map { $0.shifted(under: ConsulKeys.locks).range }
    }

    /// Runs until the task is cancelled.
    func run() async {
        guard !lockRanges.isEmpty else { return }
        var pause: Duration = Self.minInterval
        while (try? await Task.sleep(for: pause)) != nil {
            let start: ContinuousClock.Instant = .now
            do throws(ConsulError) {
                try await ConsulError.onStore { if try await isElected() { try await sweep() } }
                pause = max(Self.minInterval, (.now - start) * Self.pauseFactor)
            } catch {
                log.debug("cannot sweep sessions and locks: \(error.message)")
                pause = error.status == .forbidden ? Self.deniedInterval : Self.minInterval
            }
        }
    }

    /// Writes nothing in a cluster that has no sessions or locks.
    private func isElected() async throws(KVClientError) -> Bool {
        guard let lease = sessions.ownLease else { return false }
        let scope: UInt64 = StableHash.of("\(lockRanges.map { $0.start + $0.end })")
        let key: [UInt8] = ConsulKeys.agent("sweeper-" + String(scope, radix: 16))
        let reads: [KVTransaction.Operation] =
            [.get(.key(key))] + ([.prefix(ConsulKeys.sessions)] + lockRanges).map { .count($0) }
        let found: [Etcd.RangeResponse] = try await client.txn(KVTransaction(then: reads).request)
            .ranges
        guard found.dropFirst().contains(where: { $0.count > 0 }) else { return false }
        if let sweeper = found.first?.kvs.first { return sweeper.lease == lease }
        let claim = KVTransaction(then: [.putIfAbsent(key, sessions.node, lease: lease)])
        return try await client.txn(claim.request).responses.first?.responseTxn.succeeded == true
    }

    private func sweep() async throws {
        for range in lockRanges { try await pages(range, settle) }
        try await pages(.prefix(ConsulKeys.sessions)) { page in
            let agents: [[UInt8]?] = page.map { SessionRecord($0).agent.map(ConsulKeys.agent) }
            let missing: Set<[UInt8]> = try await sessions.keys.missing(
                Set(agents.compactMap { $0 }))
            for case (let pair, let agent?) in zip(page, agents) where missing.contains(agent) {
                try await sessions.remove(pair)
            }
        }
    }

    private func pages(_ range: KeyRange, _ take: ([Etcd.KeyValue]) async throws -> Void)
        async throws
    {
        var request: Etcd.RangeRequest = .keys(range)
        request.limit = Self.pageSize
        try await client.pages(request) { try await take($0.kvs) }
    }

    private func settle(_ records: [Etcd.KeyValue]) async throws {
        let holders: [LockRecord.Holder?] = records.map { LockRecord($0).holder }
        let missing: Set<[UInt8]> = try await sessions.keys.missing(
            Set(holders.flatMap { $0?.livenessKeys ?? [] }))
        let ended: [Etcd.KeyValue] = zip(records, holders).filter {
            $1?.livenessKeys.contains(where: missing.contains) == true
        }.map(\.0)
        try await sessions.keys.settle(
            ended.map { Array($0.key.dropFirst(ConsulKeys.locks.count)) })
        // If settling has left a record unchanged, an etcd client has deleted the locked key. Only
        // the record remains to be deleted.
        let deletions: [KVTransaction.Operation] = ended.map { record in
            .transaction(
                KVTransaction(if: [.unchanged(record)], then: [.delete(.key(Array(record.key)))]))
        }
        if !deletions.isEmpty, let transaction = KVTransaction(nesting: deletions) {
            _ = try await client.commit(transaction)
        }
    }
}
