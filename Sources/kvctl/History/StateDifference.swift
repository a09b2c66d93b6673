import FoundationEssentials
import KVClient

/// The state of some keys at a revision.
struct PastState {
    var revision: Int64
    /// Sorted by key.
    var pairs: [Etcd.KeyValue] = []
    /// The keys whose state cannot be reconstructed.
    var unknown: Set<Data> = []
    /// Whether it comes from the change history, and so lacks keys whose deletion has no record.
    var isReconstructed: Bool = false
}

/// The difference between two states.
struct StateDifference {
    /// A key, with its pair in each state.
    struct Item {
        let key: Data
        let old: Etcd.KeyValue?
        let new: Etcd.KeyValue?

        var isLeased: Bool { (old?.lease ?? 0) != 0 || (new?.lease ?? 0) != 0 }
    }

    /// Sorted by key.
    let items: [Item]
    /// The keys whose state is unknown on either side, sorted.
    let unknown: [Data]
}

extension StateDifference {
    init(from old: PastState, to new: PastState) {
        let unknown = old.unknown.union(new.unknown)
        self.unknown = unknown.sorted { $0.precedes($1) }
        var items: [Item] = []
        func add(_ key: Data, _ old: Etcd.KeyValue?, _ new: Etcd.KeyValue?) {
            guard old?.value != new?.value, !unknown.contains(key) else { return }
            items.append(Item(key: key, old: old, new: new))
        }
        var rest: ArraySlice<Etcd.KeyValue> = old.pairs[...]
        for pair in new.pairs {
            while let gone = rest.first, gone.key.precedes(pair.key) {
                add(gone.key, rest.removeFirst(), nil)
            }
            add(pair.key, rest.first?.key == pair.key ? rest.removeFirst() : nil, pair)
        }
        for gone in rest { add(gone.key, gone, nil) }
        self.items = items
    }
}
