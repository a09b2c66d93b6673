import EtcdWire
import FoundationEssentials
import KVClient

/// The change history of a range. After a compaction, only that has the values of a reader's revision.
struct RecordedChanges {
    private struct Key {
        let name: Data
        let present: Etcd.KeyValue?
        /// Newest first.
        let records: [Etcd.ChangeRecord]

        /// From this revision on, the key is known to have had its present value.
        var unchangedSince: Int64 { present?.modRevision ?? .max }
    }

    /// The most recently changed first.
    private let keys: [Key]
    /// The keys without a record that have existed at the compaction, and no longer do.
    private let deleted: [Data]

    /// - Parameter events: those since the compaction.
    init(_ records: [Etcd.ChangeRecord], _ events: [Etcd.Event], now: [Data: Etcd.KeyValue]) {
        let changes: [Data: [Etcd.ChangeRecord]] = Dictionary(grouping: records, by: \.kv.key)
        keys = Set(now.keys).union(changes.keys).filter { !$0.starts(with: ReservedKeys.instances) }
            .map { Key(name: $0, present: now[$0], records: changes[$0] ?? []) }
            .sorted { $0.unchangedSince > $1.unchangedSince }
        deleted = Dictionary(grouping: events, by: \.kv.key).compactMap { key, own in
            let isUnknown: Bool = now[key] == nil && changes[key] == nil
            let isOlder: Bool = own[0].kv.version != 1
            return isUnknown && isOlder && !key.starts(with: ReservedKeys.instances) ? key : nil
        }
    }

    func difference(since past: Int64) -> ValueComparison.Difference {
        var result = ValueComparison.Difference(keys: deleted)
        for key in keys.prefix(while: { $0.unchangedSince > past }) {
            switch PastValue(at: past, key.records, present: key.present) {
            case .absent: if key.present != nil { result.add(key.name, having: nil) }
            case .value(let pair):
                if pair.value != key.present?.value { result.add(key.name, having: pair.value) }
            case .unknown:
                let hasChanged: Bool = key.records.contains {
                    $0.kv.modRevision > past && (!$0.hasPrevKv || $0.prevKv.value != $0.kv.value)
                }
                if hasChanged {
                    result.keys.append(key.name)
                } else {
                    result.doubt = "the store no longer has the values of its revision"
                    if key.present != nil { result.suspects.append(key.name) }
                }
            }
        }
        return result
    }
}
