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

    init(_ records: [Etcd.ChangeRecord], now: [Data: Etcd.KeyValue]) {
        let changes: [Data: [Etcd.ChangeRecord]] = Dictionary(grouping: records, by: \.kv.key)
        keys = Set(now.keys).union(changes.keys).filter { !$0.starts(with: ReservedKeys.instances) }
            .map { Key(name: $0, present: now[$0], records: changes[$0] ?? []) }
            .sorted { $0.unchangedSince > $1.unchangedSince }
    }

    func difference(since past: Int64) -> ValueComparison.Difference {
        var result = ValueComparison.Difference()
        for key in keys.prefix(while: { $0.unchangedSince > past }) {
            switch PastValue(at: past, key.records, present: key.present) {
            case .absent: if key.present != nil { result.keys.append(key.name) }
            case .value(let pair):
                if pair.value != key.present?.value { result.keys.append(key.name) }
            case .unknown:
                let hasChanged: Bool = key.records.contains {
                    $0.kv.modRevision > past && (!$0.hasPrevKv || $0.prevKv.value != $0.kv.value)
                }
                if hasChanged {
                    result.keys.append(key.name)
                } else {
                    result.doubt = "the store no longer has the values of its revision"
                }
            }
        }
        return result
    }
}
