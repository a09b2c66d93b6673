import FoundationEssentials
import KVClient
import MartletConsulRecords
import MartletJSONCoding

/// Applies a transaction's operations in order to the keys that were read, as Consul would.
///
/// Every lock in those keys must be settled. The messages are part of Consul's API: Patroni and
/// Vault match on them.
struct KVEvaluation {
    /// An entry in the response.
    struct Result: Equatable, Sendable {
        var entry: KVEntry
        var hasValue: Bool = false
    }

    /// Stands for the revision of the commit.
    static let pendingRevision: Int64 = -1

    private let stored: StoredKeys
    private let exposed: ExposedKeys
    /// The final state of each key that an operation names; nil if it does not exist.
    private(set) var entries: [[UInt8]: KVEntry?] = [:]
    /// The keys whose stored state the outcome depends on.
    private(set) var observed: Set<[UInt8]> = []
    /// The reserved keys that the outcome depends on: live sessions and absent delays.
    private(set) var conditions: Set<[UInt8]> = []
    private(set) var deletedTrees: [[UInt8]] = []
    private(set) var results: [Result] = []
    private(set) var failures: [KVFailure] = []

    init(_ operations: [KVOperation], on stored: StoredKeys, exposed: ExposedKeys) {
        self.stored = stored
        self.exposed = exposed
        for operation in operations where !operation.verb.isTree {
            entries[operation.key] = .some(stored.entry(operation.key))
        }
        // Consul reports lock delays before it evaluates anything.
        run(operations) { state, operation throws(KVFailure) in try state.checkDelay(operation) }
        guard failures.isEmpty else { return }
        run(operations) { state, operation throws(KVFailure) in try state.apply(operation) }
    }

    var resultBytes: Int {
        results.reduce(0) {
            $0 + $1.entry.pair.key.count + ($1.hasValue ? $1.entry.pair.value.count : 0)
        }
    }

    private mutating func run(
        _ operations: [KVOperation], _ step: (inout Self, KVOperation) throws(KVFailure) -> Void
    ) {
        for (position, operation) in operations.enumerated() {
            do {
                try step(&self, operation)
            } catch {
                failures.append(
                    KVFailure(position: position, message: error.message, isError: error.isError))
            }
        }
    }

    private mutating func checkDelay(_ operation: KVOperation) throws(KVFailure) {
        guard operation.verb == .lock else { return }
        let delay: [UInt8] = ConsulKeys.delays + operation.key
        conditions.insert(delay)
        guard stored[delay] != nil else { return }
        throw KVFailure(message: "failed to lock key \(operation.quotedKey) due to lock delay")
    }

    private mutating func apply(_ operation: KVOperation) throws(KVFailure) {
        let key = operation.key
        let current = entries[operation.key] ?? nil
        var name: String { operation.quotedKey }
        if ![.set, .delete, .getTree, .deleteTree].contains(operation.verb) {
            observed.insert(key)
        }
        switch operation.verb {
        case .set: set(operation, heldBy: current?.lock.holder)
        case .cas:
            let currentIndex: Int64 = current?.pair.modRevision ?? 0
            guard operation.index == currentIndex else {
                throw KVFailure(message: "failed to set key \(name), index is stale")
            }
            set(operation, heldBy: current?.lock.holder)
        case .lock: try lock(operation, current?.lock ?? LockRecord())
        case .unlock: try unlock(operation, current?.lock ?? LockRecord())
        case .get:
            guard let current else { throw KVFailure(message: "key \(name) doesn't exist") }
            results.append(Result(entry: current, hasValue: true))
        case .getOrEmpty:
            results.append(Result(entry: current ?? Self.emptyEntry(key), hasValue: true))
        case .getTree: results += tree(key).map { Result(entry: $0, hasValue: true) }
        case .delete: entries[key] = .some(nil)
        case .deleteCAS:
            guard current == nil || operation.index == current?.pair.modRevision else {
                throw KVFailure(message: "failed to delete key \(name), index is stale")
            }
            entries[key] = .some(nil)
        case .deleteTree:
            deletedTrees.append(key)
            for name in entries.keys where name.starts(with: key) { entries[name] = .some(nil) }
        case .checkIndex: try checkIndex(operation, current)
        case .checkSession: try checkSession(operation, current)
        case .checkNotExists: if current != nil { throw KVFailure(message: "key \(name) exists") }
        case .settle: break
        case .unknown(let verb):
            throw KVFailure(message: "unknown KV verb \"\(verb)\"", isError: true)
        }
    }

    private static func emptyEntry(_ key: [UInt8]) -> KVEntry {
        var pair = Etcd.KeyValue()
        pair.key = Data(key)
        return KVEntry(pair: pair)
    }

    /// A write that keeps the holder. The session's end deletes it only if the commit proves that
    /// the session was still alive.
    private mutating func set(_ operation: KVOperation, heldBy holder: LockRecord.Holder?) {
        var lock = LockRecord(holder: holder)
        if let holder, holder.deletesKey {
            observed.insert(operation.key)
            conditions.formUnion(holder.livenessKeys)
            lock.holder?.deletesKey = holder.grace == nil
        }
        write(operation, lock)
    }

    private mutating func write(_ operation: KVOperation, _ lock: LockRecord) {
        let current: KVEntry? = entries[operation.key] ?? nil
        var next: KVEntry = current ?? Self.emptyEntry(operation.key)
        next.pair.value = Data(operation.value)
        next.flags = operation.flags
        next.lock = lock
        if current == nil {
            // The store cannot delete and put a key at one revision, so the key stays.
            let replaced: Etcd.KeyValue? = stored[operation.key]
            if replaced != nil { observed.insert(operation.key) }
            next.pair.createRevision = replaced?.createRevision ?? Self.pendingRevision
        }
        // As in Consul, a write that changes nothing wakes no blocking query.
        if next != current { next.pair.modRevision = Self.pendingRevision }
        entries[operation.key] = next
        results.append(Result(entry: next))
    }

    private func tree(_ prefix: [UInt8]) -> [KVEntry] {
        Set(stored.pairs.keys).union(entries.keys)
            .filter { $0.starts(with: prefix) && exposed.contains($0) }
            .sorted { $0.lexicographicallyPrecedes($1) }
            .compactMap { key in
                entries[key] ?? (deletedTrees.contains(where: key.starts) ? nil : stored.entry(key))
            }
    }

    // MARK: - Locks

    private mutating func lock(_ operation: KVOperation, _ lock: LockRecord) throws(KVFailure) {
        guard !operation.session.isEmpty else { throw Self.missingSession }
        if let problem = SessionID.problem(operation.session) {
            throw KVFailure(message: problem, isError: true)
        }
        let id: String = operation.session.lowercased()
        guard let holder = stored[ConsulKeys.session(id)].map({ SessionRecord($0).holder }),
            stored.isAlive(holder)
        else { throw KVFailure(message: "invalid session \"\(operation.session)\"", isError: true) }
        guard lock.holder == nil || lock.holder?.session == id else {
            throw KVFailure(
                message: "failed to lock key \(operation.quotedKey), lock is already held")
        }
        conditions.formUnion(holder.livenessKeys)
        write(
            operation, LockRecord(holder: holder, index: lock.index + (lock.holder == nil ? 1 : 0)))
    }

    private mutating func unlock(_ operation: KVOperation, _ lock: LockRecord) throws(KVFailure) {
        guard !operation.session.isEmpty else { throw Self.missingSession }
        guard let holder = lock.owner, holder.session == operation.session.lowercased() else {
            throw KVFailure(
                message: "failed to unlock key \(operation.quotedKey), "
                    + "lock isn't held, or is held by another session")
        }
        conditions.formUnion(holder.livenessKeys)
        write(operation, LockRecord(index: lock.index))
    }

    private static let missingSession = KVFailure(
        message: "missing session", isError: true)

    // MARK: - Checks

    private mutating func checkIndex(_ operation: KVOperation, _ current: KVEntry?)
        throws(KVFailure)
    {
        guard let current else {
            throw KVFailure(
                message: "failed to check index, key \(operation.quotedKey) doesn't exist")
        }
        guard current.pair.modRevision == operation.index else {
            throw KVFailure(
                message: "failed index check for key \(operation.quotedKey), "
                    + "current modify index \(current.pair.modRevision) != \(operation.index)")
        }
        results.append(Result(entry: current))
    }

    private mutating func checkSession(_ operation: KVOperation, _ current: KVEntry?)
        throws(KVFailure)
    {
        guard let current else {
            throw KVFailure(
                message: "failed to check session, key \(operation.quotedKey) doesn't exist")
        }
        let session: String = current.lock.owner?.session ?? ""
        guard session == operation.session.lowercased() else {
            throw KVFailure(
                message: "failed session check for key \(operation.quotedKey), "
                    + "current session \"\(session)\" != \"\(operation.session)\"")
        }
        conditions.formUnion(current.lock.holder?.livenessKeys ?? [])
        results.append(Result(entry: current))
    }
}

extension KVOperation {
    fileprivate var quotedKey: String { JSON.quoted(String(decoding: key, as: UTF8.self)) }
}
