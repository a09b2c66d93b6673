import KVClient
import MartletConsulRecords

/// The guarded writes that take the store from the keys that were read to their next state.
struct KVCommit {
    /// How long a key shows a holder whose session has ended with its agent. That outlasts
    /// `StoreContact.limitSeconds` and five retries at intervals of two seconds. A lock delay alone
    /// would not do, because a semaphore's slot is free as soon as its key has no session.
    static let graceSeconds: Int64 = 20

    private(set) var guards: [KVTransaction.Condition] = []
    private(set) var writes: [KVTransaction.Operation] = []

    /// Writes each key's final state once, because the store rejects a second write of a key.
    ///
    /// - Parameter families: the prefixes under which a key has its parts.
    init(
        _ evaluation: KVEvaluation, on stored: StoredKeys, exposed: ExposedKeys,
        families: [[UInt8]]
    ) {
        let keys: [[UInt8]] = evaluation.entries.keys.sorted { $0.lexicographicallyPrecedes($1) }
        for key in keys {
            let old = stored.entry(key)
            let new = evaluation.entries[key] ?? nil
            if old == new || evaluation.observed.contains(key) {
                guards.append(stored.unchanged(key))
                // Only the end of a holder changes a lock without writing its key.
                if old?.lock.holder != nil {
                    guards.append(stored.unchanged(ConsulKeys.locks + key))
                }
            } else if new != nil {
                // Plain writes of a key do not conflict with each other.
                guards.append(.createRevision(of: key, .equal, old?.pair.createRevision ?? 0))
            }
            guard old != new else { continue }
            if let new {
                put(new, over: old)
            } else {
                writes += families.map { .delete(.key($0 + key)) }
            }
        }
        guards += evaluation.conditions.sorted { $0.lexicographicallyPrecedes($1) }
            .map(stored.unchanged)
        for interval in Set(evaluation.deletedTrees.flatMap(exposed.intervals)) {
            for part in interval.removing(keys) {
                writes += families.map { .delete(part.shifted(under: $0).range) }
            }
        }
    }

    private mutating func put(_ new: KVEntry, over old: KVEntry?) {
        let key: [UInt8] = Array(new.pair.key)
        writes.append(.put(key, Array(new.pair.value)))
        if new.flags != 0 {
            writes.append(.put(ConsulKeys.flags + key, Array(String(new.flags).utf8)))
        } else if let old, old.flags != 0 {
            writes.append(.delete(.key(ConsulKeys.flags + key)))
        }
        // A plain write is not guarded against a change of the holder, so it leaves the record.
        // The exception is a holder that deletes the key: see `KVEvaluation.set`.
        if new.lock != LockRecord(holder: old?.lock.holder) || new.lock.holder?.deletesKey == true {
            writes.append(.put(ConsulKeys.locks + key, new.lock.bytes))
        }
    }

    /// Ends the locks of sessions that have ended, or starts their grace period. Their delays start at
    /// the same revision.
    ///
    /// A release leaves the key itself alone, so it keeps its flags and no validation rule applies.
    ///
    /// - Parameter leases: a new lease for each of the entries' `seconds`.
    init(settling entries: [KVEntry], on stored: StoredKeys, leases: [Int64: Int64]) {
        var graceWrite: KVTransaction.Operation?
        for entry in entries {
            let (delay, grace): (Int64, Int64) = Self.seconds(after: entry, on: stored)
            let key: [UInt8] = Array(entry.pair.key)
            guards += [key, ConsulKeys.locks + key].map(stored.unchanged)
            if let lease = leases[grace] {
                let name: String = "grace-" + String(lease, radix: 16)
                var lock: LockRecord = entry.lock
                lock.holder?.grace = name
                writes.append(.put(ConsulKeys.locks + key, lock.bytes))
                graceWrite = .put(ConsulKeys.agent(name), [], lease: lease)
            } else if entry.lock.holder?.deletesKey == true {
                writes += [[], ConsulKeys.flags, ConsulKeys.locks].map { .delete(.key($0 + key)) }
            } else {
                writes.append(
                    .put(ConsulKeys.locks + key, LockRecord(index: entry.lock.index).bytes))
            }
            if let lease = leases[delay] {
                writes.append(.put(ConsulKeys.delays + key, [], lease: lease))
            }
        }
        if let graceWrite { writes.append(graceWrite) }
    }

    /// The lock delay and the grace period that start when an entry is settled. The delay covers the
    /// grace period, because a deletion of the key removes its holder.
    static func seconds(after entry: KVEntry, on stored: StoredKeys) -> (delay: Int64, grace: Int64)
    {
        guard let holder = entry.lock.owner else { return (0, 0) }
        let hasLostAgent: Bool = holder.agent.map { stored[ConsulKeys.agent($0)] == nil } ?? false
        let grace: Int64 = hasLostAgent ? graceSeconds : 0
        return (max(holder.delaySeconds, grace), grace)
    }
}
