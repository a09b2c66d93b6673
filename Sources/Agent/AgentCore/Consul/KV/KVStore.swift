import EtcdMessages
import FoundationEssentials
import KVClient
import KVRollouts
import MartletConsulRecords

/// What a read selects.
struct KVSelection: Hashable, Sendable {
    enum Kind: CaseIterable, Sendable {
        case key
        case tree
        /// A tree without values.
        case names
        /// The live session whose ID is `key`, or all of them if it is empty.
        case sessions
    }

    let key: [UInt8]
    let kind: Kind
}

/// The result of a read, at one revision.
struct KVSnapshot: Sendable {
    var entries: [KVEntry]
    var revision: Int64
    /// The sessions' and agents' keys whose deletion changes the result.
    var livenessKeys: Set<[UInt8]>
    /// The entries that a rollout supplies.
    private(set) var staged = StagedValues(revision: 0)
    /// The newest mod revision of the stable values that `staged` hides.
    private(set) var hiddenRevision: Int64 = 0

    init(entries: [KVEntry], revision: Int64) {
        self.entries = entries
        self.revision = revision
        livenessKeys = Set(entries.flatMap { $0.lock.holder?.livenessKeys ?? [] })
    }

    /// Tells the clients on a node that their sessions have ended with its agent. They would
    /// otherwise see themselves as holders until the moment at which their successors start.
    ///
    /// A single key is shown without its holder, which is safe because the lock delay still
    /// excludes others. In a tree, a missing holder would free a semaphore's slot. The holders'
    /// queries, which use `?consistent`, therefore fail instead, while contenders still see the
    /// slot as taken.
    mutating func revealEnds(on node: String, kind: KVSelection.Kind, isConsistent: Bool)
        throws(ConsulError)
    {
        for position in entries.indices {
            guard let holder = entries[position].lock.holder, holder.grace != nil,
                holder.node?.lowercased() == node.lowercased()
            else { continue }
            if kind == .key { entries[position].lock.holder = nil }
            guard kind == .tree, isConsistent else { continue }
            throw ConsulError(
                .internalServerError,
                "the session \(holder.session) has ended with this agent's lease; stop using its "
                    + "locks, and retry in \(KVCommit.graceSeconds) s")
        }
    }

    /// Replaces stable values with staged ones. These have no flags, as after their promotion.
    mutating func overlay(_ values: StagedValues) {
        guard !values.pairs.isEmpty else { return }
        staged = values
        var stable = Dictionary(entries.map { ($0.pair.key, $0) }) { $1 }
        hiddenRevision = values.pairs.compactMap { stable[$0.key]?.pair.modRevision }.max() ?? 0
        for pair in values.pairs { stable[pair.key]?.flags = 0 }
        entries = values.overlay(entries.map(\.pair)).map {
            KVEntry(
                pair: $0, flags: stable[$0.key]?.flags ?? 0,
                lock: stable[$0.key]?.lock ?? LockRecord())
        }
    }
}

/// Reads and writes Consul's keys in the store.
///
/// An agent's user may lack permission for the lock records. A denied request that uses no session
/// is therefore repeated without them.
struct KVStore: Sendable {
    /// Where and when a series of requests reads.
    private struct Cursor {
        /// The first response sets it if it is 0.
        var revision: Int64
        let isSerializable: Bool
    }

    private static let pageSize: Int64 = 1_000
    /// A read returns after this many, even if further holders have ended meanwhile.
    private static let maxSettlementRounds: Int = 3
    private static let maxSettledPerTransaction: Int = 32

    let client: KVClient
    let exposed: ExposedKeys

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
        _ selection: KVSelection, as subscriber: Subscriber?
    ) async throws(ConsulError) -> KVSnapshot {
        var snapshot: KVSnapshot = try await ConsulError.onStore { try await read(selection) }
        for _ in 0..<Self.maxSettlementRounds where selection.kind != .sessions {
            let keys: Set<[UInt8]> = snapshot.livenessKeys
            let living: StoredKeys = try await ConsulError.onStore { try await existing(keys) }
            let ended = snapshot.entries.filter { $0.lock.holder.map(living.isAlive) == false }
            guard !ended.isEmpty else { break }
            try await settle(ended.map { Array($0.pair.key) })
            snapshot = try await ConsulError.onStore { try await read(selection) }
        }
        return try await overlaid(snapshot, selection, as: subscriber, isSerializable: false)
    }

    /// Reads what one member has, which needs no leader.
    func readStale(
        _ selection: KVSelection, as subscriber: Subscriber?
    ) async throws(ConsulError) -> KVSnapshot {
        let snapshot: KVSnapshot = try await ConsulError.onStore {
            try await read(selection, isSerializable: true)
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
        _ selection: KVSelection, revision: Int64 = 0, isSerializable: Bool = false
    ) async throws(KVClientError) -> KVSnapshot {
        let cursor = Cursor(revision: revision, isSerializable: isSerializable)
        guard selection.kind != .sessions else { return try await sessions(selection.key, cursor) }
        let flags: [[UInt8]] = selection.kind == .names ? [] : [ConsulKeys.flags]
        do {
            return try await read(selection, families: flags + [ConsulKeys.locks], cursor)
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            return try await read(selection, families: flags, cursor)
        }
    }

    private func read(
        _ selection: KVSelection, families: [[UInt8]], _ start: Cursor
    ) async throws(KVClientError) -> KVSnapshot {
        var cursor: Cursor = start
        var pairs: [Etcd.KeyValue] = []
        var parts = StoredKeys()
        if selection.kind == .key {
            parts.add(try await get(([[]] + families).map { $0 + selection.key }, &cursor))
            pairs = parts[selection.key].map { [$0] } ?? []
        } else {
            for interval in intervals(of: selection) {
                pairs += try await scan(interval.range, keysOnly: selection.kind == .names, &cursor)
                for family in families {
                    parts.add(try await scan(interval.shifted(under: family).range, &cursor))
                }
            }
        }
        return KVSnapshot(entries: pairs.map(parts.entry), revision: cursor.revision)
    }

    private func sessions(_ id: [UInt8], _ start: Cursor) async throws(KVClientError) -> KVSnapshot
    {
        var cursor: Cursor = start
        let range: KeyRange =
            id.isEmpty ? .prefix(ConsulKeys.sessions) : .key(ConsulKeys.sessions + id)
        let pairs: [Etcd.KeyValue] = try await scan(range, &cursor)
        let agents: [[UInt8]?] = pairs.map { SessionRecord($0).agent.map(ConsulKeys.agent) }
        let living = StoredKeys(
            try await get(Array(Set(agents.compactMap { $0 })), &cursor))
        var snapshot = KVSnapshot(
            entries: zip(pairs, agents).filter { $1.map { living[$0] != nil } ?? true }
                .map { KVEntry(pair: $0.0) }, revision: cursor.revision)
        snapshot.livenessKeys = Set(living.pairs.keys)
        return snapshot
    }

    /// Those of the keys that exist.
    func existing(_ keys: Set<[UInt8]>) async throws(KVClientError) -> StoredKeys {
        var cursor = Cursor(revision: 0, isSerializable: false)
        return StoredKeys(try await get(Array(keys), &cursor))
    }

    private func get(
        _ keys: [[UInt8]], _ cursor: inout Cursor
    ) async throws(KVClientError) -> [Etcd.KeyValue] {
        var pairs: [Etcd.KeyValue] = []
        for start in stride(from: 0, to: keys.count, by: KVTransaction.maxOperations) {
            let batch: ArraySlice<[UInt8]> = keys[start...].prefix(KVTransaction.maxOperations)
            let reads: [KVTransaction.Operation] = batch.map { key in
                .get(.key(key)) {
                    $0.revision = cursor.revision
                    $0.serializable = cursor.isSerializable
                }
            }
            let response: Etcd.TxnResponse = try await client.txn(
                KVTransaction(then: reads).request)
            pairs += response.ranges.flatMap(\.kvs)
            if cursor.revision == 0 { cursor.revision = response.header.revision }
        }
        return pairs
    }

    private func scan(
        _ range: KeyRange, keysOnly: Bool = false, _ cursor: inout Cursor
    ) async throws(KVClientError) -> [Etcd.KeyValue] {
        var request = Etcd.RangeRequest.keys(range)
        request.limit = Self.pageSize
        request.keysOnly = keysOnly
        request.revision = cursor.revision
        request.serializable = cursor.isSerializable
        var scan = RangeScan(client, request, mayStream: false)
        var pairs: [Etcd.KeyValue] = []
        while let page = try await scan.next() { pairs += page }
        cursor.revision = scan.request.revision
        return pairs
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
