import EtcdMessages
import FoundationEssentials
import KVClient
import KVRollouts
import MartletConsulRecords

/// Reads and writes Consul's keys in the store.
///
/// An agent's user may lack permission for the lock records. A denied request that uses no session
/// is therefore repeated without them.
struct KVStore: Sendable {
    /// Lets a read of names skip over subtrees.
    struct Skipping {
        /// Empty to read every key.
        var separator: [UInt8] = []
        /// A guess of the keys' newest mod revision. It affects only the cost.
        var likelyNewestRevision: Int64 = 0
    }

    /// Where and when a series of requests reads.
    private struct Cursor {
        /// The first response sets it if it is 0.
        var revision: Int64
        let isSerializable: Bool
    }

    /// A read returns after this many, even if further holders have ended meanwhile.
    private static let maxSettlementRounds: Int = 3
    private static let maxSettledPerTransaction: Int = 32

    let client: KVClient
    let exposed: ExposedKeys
    let registrar: Registrar

    /// This agent's lease; nil until it has one.
    var ownLease: Int64? {
        let lease: Int64 = registrar.status.lease
        return lease == 0 ? nil : lease
    }

    var ownAgent: String? { ownLease.map(SessionStore.agentName) }

    /// The exposed keys of a selection.
    func intervals(of selection: KVSelection) -> [ExposedKeys.Interval] {
        switch selection.kind {
        case .key: [ExposedKeys.Interval(start: selection.key, end: selection.key + [0])]
        case .tree, .names: exposed.intervals(under: selection.key)
        case .sessions: []
        }
    }

    // MARK: - Reads

    /// Reads linearizably, after ending the locks of sessions that have ended.
    func readSettled(
        _ selection: KVSelection, _ skipping: Skipping, as subscriber: Subscriber?
    ) async throws(ConsulError) -> KVSnapshot {
        var snapshot: KVSnapshot = try await ConsulError.onStore {
            try await read(selection, skipping)
        }
        for _ in 0..<Self.maxSettlementRounds where selection.kind != .sessions {
            let keys: Set<[UInt8]> = snapshot.livenessKeys
            guard !keys.isEmpty else { break }
            let gone: Set<[UInt8]> = try await ConsulError.onStore { try await missing(keys) }
            guard !gone.isEmpty else { break }
            let ended: [KVEntry] = snapshot.entries.filter {
                $0.lock.holder?.livenessKeys.contains(where: gone.contains) == true
            }
            try await settle(ended.map { Array($0.pair.key) })
            snapshot = try await ConsulError.onStore { try await read(selection, skipping) }
        }
        return try await overlaid(snapshot, selection, as: subscriber, isSerializable: false)
    }

    /// Reads what one member has, which needs no leader.
    func readStale(
        _ selection: KVSelection, _ skipping: Skipping, as subscriber: Subscriber?
    ) async throws(ConsulError) -> KVSnapshot {
        let snapshot: KVSnapshot = try await ConsulError.onStore {
            try await read(selection, skipping, isSerializable: true)
        }
        return try await overlaid(snapshot, selection, as: subscriber, isSerializable: true)
    }

    /// Adds the exposed values that rollouts had staged for a subscriber.
    private func overlaid(
        _ stable: KVSnapshot, _ selection: KVSelection, as subscriber: Subscriber?,
        isSerializable: Bool
    ) async throws(ConsulError) -> KVSnapshot {
        guard let subscriber, selection.kind != .sessions else { return stable }
        // `KVQueries` logs a missing permission when its watch of the rollouts is rejected.
        var staged: StagedValues = try await ConsulError.onStore {
            try await client.stagedValues(
                in: selection.kind == .key ? .key(selection.key) : .prefix(selection.key),
                as: subscriber, revision: stable.revision, isSerializable: isSerializable,
                rolloutsDenied: { _ in })
        }
        staged.removeAll { !exposed.contains($0) }
        var snapshot: KVSnapshot = stable
        snapshot.overlay(staged)
        return snapshot
    }

    /// Reads the stable values of a selection, and its locks as they are stored.
    func read(
        _ selection: KVSelection, _ skipping: Skipping = Skipping(), revision: Int64 = 0,
        isSerializable: Bool = false
    ) async throws(KVClientError) -> KVSnapshot {
        let cursor = Cursor(revision: revision, isSerializable: isSerializable)
        guard selection.kind != .sessions else { return try await sessions(selection.key, cursor) }
        do {
            return try await read(selection, skipping, readsLocks: true, cursor)
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            return try await read(selection, skipping, readsLocks: false, cursor)
        }
    }

    private func read(
        _ selection: KVSelection, _ skipping: Skipping, readsLocks: Bool, _ start: Cursor
    ) async throws(KVClientError) -> KVSnapshot {
        var cursor: Cursor = start
        let isNames: Bool = selection.kind == .names
        let families: [[UInt8]] =
            (isNames ? [] : [ConsulKeys.flags]) + (readsLocks ? [ConsulKeys.locks] : [])
        let listing = KVListing(prefix: selection.key, separator: skipping.separator)
        var entries: [KVEntry] = []
        var skippedCount: Int = 0
        for interval in intervals(of: selection) {
            func range(under family: [UInt8]) -> KeyRange {
                selection.kind == .key
                    ? .key(family + selection.key) : interval.shifted(under: family).range
            }
            var keys = KVScan(range(under: []), keysOnly: isNames, listing: listing)
            let scans: [KVScan] = families.map { KVScan(range(under: $0)) }
            // The first pages share a request, which is the only one for most selections.
            let pages: [Etcd.RangeResponse] = try await send(
                (scans + [keys]).compactMap { $0.request }, &cursor)
            var records: [[Etcd.KeyValue]] = []
            for (var scan, page) in zip(scans, pages) {
                try await finish(&scan, from: page, &cursor)
                records.append(scan.pairs)
            }
            let locks: [Etcd.KeyValue] = readsLocks ? records.removeLast() : []
            // The end of a holder can delete its key, and a lock's change raises the index.
            keys.keep(locks.lazy.map { $0.key.dropFirst(ConsulKeys.locks.count) })
            try await finish(&keys, from: pages[scans.count], &cursor)
            let joined: [KVEntry] = KVEntry.joining(
                keys.pairs, flags: records.first ?? [], locks: locks)
            if entries.isEmpty { entries = joined } else { entries += joined }
            skippedCount += Int(keys.count) - keys.pairs.count
        }
        var snapshot = KVSnapshot(entries: entries, revision: cursor.revision)
        guard skippedCount > 0 else { return snapshot }
        snapshot.skippedCount = skippedCount
        snapshot.newestRevision = try await newestRevision(
            of: selection, likely: skipping.likelyNewestRevision, &cursor)
        return snapshot
    }

    /// The newest mod revision of a selection's keys. As in Consul, the index of a listing moves with
    /// every key, so that clients can wait for a change of a tree without reading it.
    private func newestRevision(
        of selection: KVSelection, likely: Int64, _ cursor: inout Cursor
    ) async throws(KVClientError) -> Int64 {
        // The member sorts only the keys from the bound on, which makes this far cheaper.
        for bound in likely > 0 ? [likely, 0] : [0] {
            let requests: [Etcd.RangeRequest] = intervals(of: selection).map { interval in
                var request: Etcd.RangeRequest = .keys(interval.range)
                (request.sortTarget, request.sortOrder) = (.mod, .descend)
                (request.keysOnly, request.limit, request.minModRevision) = (true, 1, bound)
                return request
            }
            let found: [Etcd.KeyValue] = try await send(requests, &cursor).flatMap { $0.kvs }
            if let newest = found.map({ $0.modRevision }).max() { return newest }
        }
        return 0
    }

    private func sessions(_ id: [UInt8], _ start: Cursor) async throws(KVClientError) -> KVSnapshot
    {
        var cursor: Cursor = start
        var scan = KVScan(
            id.isEmpty ? .prefix(ConsulKeys.sessions) : .key(ConsulKeys.sessions + id))
        // Most sessions are read through the agent that created them.
        let own: String? = ownAgent
        let pages: [Etcd.RangeResponse] = try await send(
            [scan.request, own.map { Self.probe(ConsulKeys.agent($0)) }].compactMap { $0 }, &cursor)
        try await finish(&scan, from: pages[0], &cursor)
        let records: [SessionRecord] = scan.pairs.map(SessionRecord.init)
        let agents: Set<String> = Set(records.lazy.compactMap { $0.agent })
        let unknown: [[UInt8]] = agents.filter { $0 != own || pages[1].count == 0 }.map(
            ConsulKeys.agent)
        let gone: Set<[UInt8]> = try await missing(unknown, &cursor)
        var snapshot = KVSnapshot(entries: [], revision: cursor.revision)
        for (pair, record) in zip(scan.pairs, records) {
            if !gone.isEmpty, let agent = record.agent, gone.contains(ConsulKeys.agent(agent)) {
                continue
            }
            snapshot.entries.append(KVEntry(pair: pair))
            snapshot.sessions.append(record)
        }
        snapshot.livenessKeys = Set(agents.map(ConsulKeys.agent)).subtracting(gone)
        return snapshot
    }

    /// Those of the keys that do not exist.
    func missing(_ keys: Set<[UInt8]>) async throws(KVClientError) -> Set<[UInt8]> {
        var cursor = Cursor(revision: 0, isSerializable: false)
        return try await missing(Array(keys), &cursor)
    }

    private func missing(_ keys: [[UInt8]], _ cursor: inout Cursor) async throws(KVClientError)
        -> Set<[UInt8]>
    {
        let found: [Etcd.RangeResponse] = try await send(keys.map(Self.probe), &cursor)
        return Set(zip(keys, found).lazy.filter { $1.count == 0 }.map { $0.0 })
    }

    /// Asks whether a key exists.
    private static func probe(_ key: [UInt8]) -> Etcd.RangeRequest {
        var request: Etcd.RangeRequest = .keys(.key(key))
        request.countOnly = true
        return request
    }

    private func finish(
        _ scan: inout KVScan, from first: Etcd.RangeResponse, _ cursor: inout Cursor
    ) async throws(KVClientError) {
        scan.take(first)
        while let request = scan.request { scan.take(try await send([request], &cursor)[0]) }
    }

    /// Returns one response for each request.
    private func send(
        _ requests: [Etcd.RangeRequest], _ cursor: inout Cursor
    ) async throws(KVClientError) -> [Etcd.RangeResponse] {
        var responses: [Etcd.RangeResponse] = []
        for start in stride(from: 0, to: requests.count, by: KVTransaction.maxOperations) {
            var transaction = Etcd.TxnRequest()
            transaction.success = requests[start...].prefix(KVTransaction.maxOperations).map {
                request in
                var read: Etcd.RangeRequest = request
                (read.revision, read.serializable) = (cursor.revision, cursor.isSerializable)
                return KVTransaction.Operation(.requestRange(read)).request
            }
            let response: Etcd.TxnResponse = try await client.txn(transaction)
            responses += response.ranges
            if cursor.revision == 0 { cursor.revision = response.header.revision }
        }
        guard responses.count == requests.count else {
            throw KVClientError(
                .invalidAnswer, cause: "a transaction's response lacks some of its ranges",
                remedy: "check that the endpoint serves the etcd v3 API")
        }
        return responses
    }

    // MARK: - Writes

    /// Runs operations on exposed keys atomically. An unknown outcome is an error, never a failure.
    func transact(
        _ operations: [KVOperation], likelyAgent: String? = nil
    ) async throws(ConsulError) -> Result<[KVEvaluation.Result], KVFailures> {
        let outcome: ConsulTransaction.Outcome = try await ConsulError.onStore {
            do throws(KVClientError) {
                return try await run(
                    ConsulTransaction(operations, exposed: exposed, likelyAgent: likelyAgent))
            } catch {
                guard error.kind == .refused(.permissionDenied),
                    !operations.contains(where: { $0.verb.usesSession || $0.verb == .settle })
                else { throw error }
                return try await run(
                    ConsulTransaction(operations, exposed: exposed, readsLocks: false))
            }
        }
        switch outcome {
        case .succeeded(let results): return .success(results)
        case .failed(let failures): return .failure(KVFailures(all: failures))
        case .tooLarge:
            throw ConsulError(
                .payloadTooLarge,
                "the transaction involves too many locks or trees, or returns more than "
                    + "\(ConsulTransaction.maxTreeKeys) keys or "
                    + "\(ConsulTransaction.maxResultBytes >> 20) MiB; split it")
        case .contended:
            throw ConsulError(
                .internalServerError, "other clients keep changing these keys; retry the request")
        }
    }

    /// Ends those of the keys' locks whose sessions have ended.
    func settle(_ keys: [[UInt8]]) async throws(ConsulError) {
        for start in stride(from: 0, to: keys.count, by: Self.maxSettledPerTransaction) {
            let batch: ArraySlice<[UInt8]> = keys[start...].prefix(Self.maxSettledPerTransaction)
            _ = try await transact(batch.map { KVOperation(verb: .settle, key: $0) })
        }
    }

    private func run(_ initial: ConsulTransaction) async throws(KVClientError)
        -> ConsulTransaction.Outcome
    {
        var transaction: ConsulTransaction = initial
        var step: ConsulTransaction.Step = transaction.start()
        while true {
            switch step {
            case .send(let request): step = transaction.received(try await client.txn(request))
            case .grant(let seconds):
                step = transaction.granted(try await client.leaseGrant(ttlSeconds: seconds).id)
            case .finish(let outcome): return outcome
            }
        }
    }
}
