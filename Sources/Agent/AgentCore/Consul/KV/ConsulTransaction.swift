import KVClient
import MartletConsulRecords

/// Decides the requests that run Consul's operations on the store. Performs no I/O.
///
/// 1. Read the keys, and whether the sessions that hold or want them are alive.
/// 2. Settle the locks of ended sessions, and read again. Any agent can do so, and one that stops
///    halfway leaves only work for the next.
/// 3. Evaluate the operations, and commit under the condition that what they depend on is
///    unchanged. After a conflict, begin again.
///
/// An outcome without writes needs no commit: the keys were read at one revision, and a session
/// that is alive at a later read was alive then.
struct ConsulTransaction {
    /// What the caller must do next.
    enum Step {
        /// Send this request, and pass its response to `received`.
        case send(Etcd.TxnRequest)
        /// Grant a lease, and pass it to `granted`.
        case grant(seconds: Int64)
        case finish(Outcome)
    }

    enum Outcome: Equatable, Sendable {
        case succeeded([KVEvaluation.Result])
        /// None of the operations took effect, here and in the cases below.
        case failed([KVFailure])
        case tooLarge
        case contended
    }

    private enum Phase {
        case reading
        case granting(seconds: Int64)
        case settling
        case committing(KVEvaluation)
    }

    /// The keys that all `get-tree` operations can return, in equal shares.
    static let maxTreeKeys: Int = 16_384
    /// The keys and values in the results. Operations can repeat, so the store's size is no bound.
    static let maxResultBytes: Int = 16 << 20
    private static let maxAttempts: Int = 32
    private static let maxSettledPerCommit: Int = 32

    private let operations: [KVOperation]
    private let exposed: ExposedKeys
    private let families: [[UInt8]]
    /// The key of the agent that the operations' sessions probably end with. Reading it early saves
    /// a round trip.
    private let likelyAgent: [UInt8]?
    private var phase: Phase = .reading
    private var attempts: Int = 0
    private var stored = StoredKeys()
    /// The single keys that have been requested in this attempt.
    private var requested: Set<[UInt8]> = []
    private var unsettled: ArraySlice<KVEntry> = []
    /// The leases for the next settlement, by TTL.
    private var leases: [Int64: Int64] = [:]

    /// - Parameter readsLocks: false for an agent whose user has no permission for locks.
    init(
        _ operations: [KVOperation], exposed: ExposedKeys, readsLocks: Bool = true,
        likelyAgent: String? = nil
    ) {
        self.operations = operations
        self.exposed = exposed
        self.likelyAgent = likelyAgent.map(ConsulKeys.agent)
        families = [[], ConsulKeys.flags] + (readsLocks ? [ConsulKeys.locks] : [])
    }

    mutating func start() -> Step {
        guard attempts < Self.maxAttempts else { return .finish(.contended) }
        attempts += 1
        stored = StoredKeys()
        requested = namedKeys
        unsettled = []
        phase = .reading
        let limit = Int64(Self.maxTreeKeys / max(trees.count, 1))
        let reads: [KVTransaction.Operation] =
            requested.map { .get(.key($0)) } + treeReads(limit: limit)
        return reads.isEmpty ? evaluate() : send(reads)
    }

    private var namedKeys: Set<[UInt8]> {
        var keys: Set<[UInt8]> = []
        for operation in operations where !operation.verb.isTree {
            keys.formUnion(families.map { $0 + operation.key })
            if operation.verb == .lock { keys.insert(ConsulKeys.delays + operation.key) }
            if operation.verb.usesSession, let id = SessionID.canonical(operation.session) {
                keys.insert(ConsulKeys.session(id))
                if let likelyAgent { keys.insert(likelyAgent) }
            }
        }
        return keys
    }

    mutating func received(_ response: Etcd.TxnResponse) -> Step {
        guard response.succeeded else { return start() }
        switch phase {
        case .reading:
            let ranges: [Etcd.RangeResponse] = response.ranges
            guard !ranges.contains(where: \.more) else { return .finish(.tooLarge) }
            for range in ranges { stored.add(range.kvs) }
            return checkHolders()
        case .granting: preconditionFailure("a lease was expected")
        case .settling:
            unsettled = unsettled.dropFirst(Self.maxSettledPerCommit)
            return unsettled.isEmpty ? start() : settle()
        case .committing(let evaluation):
            let final: KVEvaluation =
                trees.isEmpty ? evaluation : withTrees(of: response)
            return succeed(final, at: response.header.revision)
        }
    }

    mutating func granted(_ lease: Int64) -> Step {
        guard case .granting(let seconds) = phase else {
            preconditionFailure("a response was expected")
        }
        leases[seconds] = lease
        return settle()
    }

    private var trees: [ExposedKeys.Interval] {
        operations.filter { $0.verb == .getTree }.flatMap { exposed.intervals(under: $0.key) }
    }

    private func treeReads(limit: Int64) -> [KVTransaction.Operation] {
        Set(trees).flatMap { tree in
            families.map { family in .get(tree.shifted(under: family).range) { $0.limit = limit } }
        }
    }

    private func send(_ steps: [KVTransaction.Operation], if guards: [KVTransaction.Condition] = [])
        -> Step
    {
        KVTransaction(nesting: steps, if: guards).map { .send($0.request) } ?? .finish(.tooLarge)
    }

    // MARK: - Ended sessions

    /// The keys that decide whether the sessions are alive and have not been requested, and the
    /// entries whose holders have ended unless one of those keys exists.
    private var liveness: (missing: Set<[UInt8]>, ended: [KVEntry]) {
        var held: [KVEntry] = []
        var needed: Set<[UInt8]> = []
        for (key, pair) in stored.pairs {
            if key.starts(with: ConsulKeys.sessions) {
                needed.formUnion(SessionRecord(pair).holder.livenessKeys)
            } else if key.starts(with: ConsulKeys.locks),
                let entry = stored.entry(Array(key.dropFirst(ConsulKeys.locks.count))),
                let holder = entry.lock.holder
            {
                held.append(entry)
                needed.formUnion(holder.livenessKeys)
            }
        }
        return (
            needed.subtracting(requested),
            held.filter { $0.lock.holder.map(stored.isAlive) == false }
        )
    }

    private mutating func checkHolders() -> Step {
        let (missing, ended) = liveness
        guard missing.isEmpty else {
            let batch = missing.prefix(KVTransaction.maxNestedOperations)
            requested.formUnion(batch)
            return send(batch.map { .get(.key($0)) })
        }
        unsettled = ended.sorted { $0.pair.key.lexicographicallyPrecedes($1.pair.key) }[...]
        return unsettled.isEmpty ? evaluate() : settle()
    }

    /// The leases are granted after the holders have ended, so no delay is too short.
    private mutating func settle() -> Step {
        let batch: [KVEntry] = Array(unsettled.prefix(Self.maxSettledPerCommit))
        let delays: [Int64] = batch.map { KVCommit.seconds(after: $0, on: stored) }.flatMap {
            [$0.delay, $0.grace]
        }
        if let seconds = delays.first(where: { $0 > 0 && leases[$0] == nil }) {
            phase = .granting(seconds: seconds)
            return .grant(seconds: seconds)
        }
        let commit = KVCommit(settling: batch, on: stored, leases: leases)
        phase = .settling
        leases = [:]
        return send(commit.writes, if: commit.guards)
    }

    // MARK: - Commit

    private mutating func evaluate() -> Step {
        let evaluation = KVEvaluation(operations, on: stored, exposed: exposed)
        guard evaluation.failures.isEmpty else { return .finish(.failed(evaluation.failures)) }
        guard evaluation.resultBytes <= Self.maxResultBytes else { return .finish(.tooLarge) }
        let commit = KVCommit(
            evaluation, on: stored, exposed: exposed, families: families)
        guard !commit.writes.isEmpty else { return succeed(evaluation, at: 0) }
        phase = .committing(evaluation)
        // No condition can detect a deletion in a range, so the commit reads the trees again.
        return send(treeReads(limit: 0) + commit.writes, if: commit.guards)
    }

    /// The evaluation with the trees as they were at the commit. Only its results can differ.
    private func withTrees(of response: Etcd.TxnResponse) -> KVEvaluation {
        var current = StoredKeys(response.ranges.flatMap(\.kvs))
        for key in requested { current[key] = stored[key] }
        return KVEvaluation(operations, on: current, exposed: exposed)
    }

    private func succeed(_ evaluation: KVEvaluation, at revision: Int64) -> Step {
        var results: [KVEvaluation.Result] = evaluation.results
        for position in results.indices {
            for path in [\Etcd.KeyValue.createRevision, \.modRevision]
            where results[position].entry.pair[keyPath: path] == KVEvaluation.pendingRevision {
                results[position].entry.pair[keyPath: path] = revision
            }
        }
        return .finish(.succeeded(results))
    }
}
