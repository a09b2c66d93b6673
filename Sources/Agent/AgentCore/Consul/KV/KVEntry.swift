import FoundationEssentials
import KVClient
import MartletByteCoding
import MartletConsulRecords
import MartletJSONCoding

/// A key as Consul's clients see it. The key and its value are stored as they are, and its flags
/// and lock in keys of their own.
struct KVEntry: Equatable, Sendable {
    /// Its mod revision is the `ModifyIndex`, which the end of a lock raises too.
    var pair: Etcd.KeyValue
    var flags: UInt64 = 0
    var lock = LockRecord()
}

extension KVEntry {
    /// Joins a key with its flags and its lock.
    init(_ pair: Etcd.KeyValue, flags: Etcd.KeyValue?, lock: Etcd.KeyValue?) {
        self.pair = pair
        // Flags apply only to the version of the key that was written with them.
        if let flags, flags.modRevision == pair.modRevision {
            self.flags = UInt64(flags.valueText) ?? 0
        }
        if let lock, let record = LockRecord(lock, of: pair) {
            self.lock = record
            self.pair.modRevision = max(pair.modRevision, lock.modRevision)
        }
    }

    /// Joins keys with their flags and their locks. All three lists must be in ascending order.
    static func joining(
        _ pairs: [Etcd.KeyValue], flags: [Etcd.KeyValue], locks: [Etcd.KeyValue]
    ) -> [KVEntry] {
        var flags: ArraySlice<Etcd.KeyValue> = flags[...]
        var locks: ArraySlice<Etcd.KeyValue> = locks[...]
        return pairs.map { pair in
            KVEntry(
                pair, flags: take(pair.key, under: ConsulKeys.flags, from: &flags),
                lock: take(pair.key, under: ConsulKeys.locks, from: &locks))
        }
    }

    /// Removes the records up to that of a key, and returns that one.
    private static func take(
        _ key: Data, under family: [UInt8], from records: inout ArraySlice<Etcd.KeyValue>
    ) -> Etcd.KeyValue? {
        while let record = records.first {
            let (isBefore, isSame): (Bool, Bool) = record.key.withUnsafeBytes { stored in
                let own = UnsafeRawBufferPointer(rebasing: stored.dropFirst(family.count))
                return key.withUnsafeBytes {
                    (own.lexicographicallyPrecedes($0), own.elementsEqual($0))
                }
            }
            guard isBefore || isSame else { return nil }
            records.removeFirst()
            if isSame { return record }
        }
        return nil
    }

    /// Appends Consul's encoding. A tree has too many keys to build a `JSON` value for each.
    func appendJSON(withValue: Bool = true, to out: inout [UInt8]) {
        out.append(contentsOf: #"{"LockIndex":"#.utf8)
        JSON.integer(lock.index).append(to: &out)
        out.append(contentsOf: #","Key":"#.utf8)
        JSON.string(pair.keyText).append(to: &out)
        out.append(contentsOf: #","Flags":"#.utf8)
        JSON.unsigned(flags).append(to: &out)
        if pair.value.isEmpty || !withValue {
            out.append(contentsOf: #","Value":null"#.utf8)
        } else {
            out.append(contentsOf: #","Value":""#.utf8)
            Base64.append(pair.value.withUnsafeBytes { [UInt8]($0) }[...], to: &out)
            out.append(UInt8(ascii: "\""))
        }
        if let session = lock.holder?.session {
            out.append(contentsOf: #","Session":"#.utf8)
            JSON.string(session).append(to: &out)
        }
        out.append(contentsOf: #","CreateIndex":"#.utf8)
        JSON.integer(pair.createRevision).append(to: &out)
        out.append(contentsOf: #","ModifyIndex":"#.utf8)
        JSON.integer(pair.modRevision).append(to: &out)
        out.append(UInt8(ascii: "}"))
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

    func entry(_ key: [UInt8]) -> KVEntry? {
        pairs[key].map {
            KVEntry($0, flags: pairs[ConsulKeys.flags + key], lock: pairs[ConsulKeys.locks + key])
        }
    }

    func isAlive(_ holder: LockRecord.Holder) -> Bool {
        holder.livenessKeys.allSatisfy { pairs[$0] != nil }
    }

    /// Holds while a key is as it was read.
    func unchanged(_ key: [UInt8]) -> KVTransaction.Condition {
        .modRevision(of: key, .equal, pairs[key]?.modRevision ?? 0)
    }
}
