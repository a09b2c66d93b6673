import FoundationEssentials
import KVClient
import MartletConsulRecords
import MartletJSONCoding

/// A key as Consul's clients see it. The key and its value are stored as they are, and its flags
/// and lock in keys of their own.
struct KVEntry: Equatable, Sendable {
    /// Its mod revision is the `ModifyIndex`, which the end of a lock raises too.
    var pair: Etcd.KeyValue
    var flags: UInt64 = 0
    var lock = LockRecord()

    func json(withValue: Bool = true) -> JSON {
        let session: [(String, JSON)] = lock.holder.map { [("Session", .string($0.session))] } ?? []
        let fields: [(String, JSON)] = [
            ("LockIndex", .integer(lock.index)), ("Key", .string(pair.keyText)),
            ("Flags", .unsigned(flags)),
            ("Value", pair.value.isEmpty || !withValue ? .null : .base64(pair.value)),
        ]
        let indexes: [(String, JSON)] = [
            ("CreateIndex", .integer(pair.createRevision)),
            ("ModifyIndex", .integer(pair.modRevision)),
        ]
        return .object(fields + session + indexes)
    }
}

/// Keys that were read from the store, including reserved ones.
struct StoredKeys: Sendable {
    private(set) var pairs: [[UInt8]: Etcd.KeyValue] = [:]

    init(_ pairs: [Etcd.KeyValue] = []) { add(pairs) }

    subscript(key: [UInt8]) -> Etcd.KeyValue? {
        get { pairs[key] }
        set { pairs[key] = newValue }
    }

    mutating func add(_ found: [Etcd.KeyValue]) {
        for pair in found { pairs[Array(pair.key)] = pair }
    }

    func entry(_ key: [UInt8]) -> KVEntry? { pairs[key].map(entry) }

    /// Joins a key with its flags and its lock.
    func entry(_ pair: Etcd.KeyValue) -> KVEntry {
        var entry = KVEntry(pair: pair)
        guard !pairs.isEmpty else { return entry }
        // Flags apply only to the version of the key that was written with them.
        if let flags = pairs[ConsulKeys.flags + pair.key], flags.modRevision == pair.modRevision {
            entry.flags = UInt64(flags.valueText) ?? 0
        }
        if let stored = pairs[ConsulKeys.locks + pair.key], let lock = LockRecord(stored, of: pair)
        {
            entry.lock = lock
            entry.pair.modRevision = max(pair.modRevision, stored.modRevision)
        }
        return entry
    }

    func isAlive(_ holder: LockRecord.Holder) -> Bool {
        holder.livenessKeys.allSatisfy { pairs[$0] != nil }
    }

    /// Holds while a key is as it was read.
    func unchanged(_ key: [UInt8]) -> KVTransaction.Condition {
        .modRevision(of: key, .equal, pairs[key]?.modRevision ?? 0)
    }
}
