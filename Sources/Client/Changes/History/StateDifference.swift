import FoundationEssentials
import KVClient

/// The state of some keys at a revision.
package struct PastState: Sendable {
    package var revision: Int64
    /// Sorted by key.
    package var pairs: [Etcd.KeyValue] = []
    /// The keys whose state cannot be reconstructed.
    package var unknown: Set<Data> = []
    /// Whether it comes from the change history, and so lacks keys whose deletion has no record.
    package var isReconstructed: Bool = false
}

/// The difference between two states.
package struct StateDifference: Sendable {
    /// A key, with its pair in each state.
    package struct Item: Sendable {
        package let key: Data
        package let old: Etcd.KeyValue?
        package let new: Etcd.KeyValue?

        var isLeased: Bool { (old?.lease ?? 0) != 0 || (new?.lease ?? 0) != 0 }
    }

    /// Sorted by key.
    package let items: [Item]
    /// The keys whose state is unknown on either side, sorted.
    package let unknown: [Data]
}

extension StateDifference {
    package init(from old: PastState, to new: PastState) {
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
