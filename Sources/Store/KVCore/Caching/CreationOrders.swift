import EtcdWire

/// The keys of recently queried ranges in the order of their creation. The waiters of a lock or an
/// election ask for the first key and for their predecessor, and would otherwise each sort the whole
/// queue. That holds for the lock service and for clients that build locks from ranges.
///
/// An order is built in steps by the queries that need it, and then follows the revision history.
/// It belongs to one store, and no result depends on it.
final class CreationOrders {
    private static let maxBytes: Int = 16 << 20
    /// Ranges with fewer keys are sorted for each query.
    private static let minKeys: Int = 16

    private var orders: BoundedCache<KeyRange, CreationOrder> = BoundedCache(capacity: maxBytes)

    /// Executes a request for the oldest or newest key of a range. Returns nil for any other
    /// request, and if the order is not current after `visits` more keys and changes.
    fileprivate func range(
        _ request: RangeRequest, _ reader: RangeReader, _ history: RevisionHistory, visits: Int
    ) -> RangeOutcome? {
        guard request.limit == 1, request.revision <= 0, !request.countOnly,
            request.sortOrder == .ascend || request.sortOrder == .descend,
            request.minModRevision | request.maxModRevision | request.minCreateRevision == 0
        else { return nil }
        let count: Int = request.keys.withPositions { reader.tree.liveCount($0) }
        guard count >= Self.minKeys, count <= Self.maxBytes / CreationOrder.itemBytes else {
            return nil
        }
        // Starting again can be cheaper than catching up.
        let oldest: Int = max(history.start, history.end - 8 * count)
        let order: CreationOrder =
            orders.value(for: request.keys).flatMap { $0.nextChange >= oldest ? $0 : nil }
            ?? CreationOrder(request, nextChange: history.end)
        var left: Int = visits
        let isCurrent: Bool = order.follow(history, &left) && order.extend(reader, &left)
        orders.insert(order, for: order.range, cost: order.byteCount)
        guard isCurrent else { return nil }

        let last: Int64 = request.maxCreateRevision == 0 ? .max : request.maxCreateRevision
        let matches: Int = order.items.partitionPoint { $0.created <= last }
        var versions: [KeyVersion] = []
        if matches > 0 {
            // Keys of one revision stay in key order, even when descending.
            let created: Int64 = order.items[request.sortOrder == .ascend ? 0 : matches - 1].created
            let key: [UInt8] = order.items[order.items.partitionPoint { $0.created < created }].key
            reader.visit(KeyRange(key: key[...], rangeEnd: []), at: .max) {
                versions.append(KeyVersion($0))
                return false
            }
            precondition(versions.count == 1, "a creation order has a deleted key")
        }
        return RangeOutcome(
            versions: versions, more: matches > 1, count: Int64(count), keysOnly: request.keysOnly,
            revision: reader.revision, visits: visits - left + 1)
    }
}

/// The live keys of one range before `unread`, as they were before the change `nextChange`.
private final class CreationOrder {
    struct Item: Comparable {
        let created: Int64
        let key: [UInt8]

        static func < (a: Item, b: Item) -> Bool {
            a.created != b.created ? a.created < b.created : a.key.lexicographicallyPrecedes(b.key)
        }
    }

    /// The memory of an item, besides its key.
    static let itemBytes: Int = 160

    let range: KeyRange
    private(set) var nextChange: Int
    /// Sorted once nothing is unread.
    private(set) var items: [Item] = []
    private(set) var byteCount: Int
    /// The create revision of each key. A tombstone no longer has it.
    private var revisions: [[UInt8]: Int64] = [:]
    private var unread: KeyRange?

    init(_ request: RangeRequest, nextChange: Int) {
        // Copies, so that the request's buffer is not retained.
        range = KeyRange(key: [UInt8](request.key)[...], rangeEnd: [UInt8](request.rangeEnd)[...])
        unread = range
        self.nextChange = nextChange
        byteCount = 4 * Self.itemBytes + request.key.count + request.rangeEnd.count
    }

    /// Returns true once all changes are included.
    func follow(_ history: RevisionHistory, _ visits: inout Int) -> Bool {
        while nextChange < history.end, visits > 0 {
            let version: VersionStorage = history[nextChange].version
            nextChange += 1
            visits -= 1
            if version.withKey({ range.contains($0) && unread?.contains($0) != true }) {
                record(version, &visits)
            }
        }
        return nextChange == history.end
    }

    /// Returns true once all keys are included.
    func extend(_ reader: RangeReader, _ visits: inout Int) -> Bool {
        guard let rest = unread else { return true }
        var isComplete: Bool = true
        reader.tree.scan(rest, deletedBy: .max) { version in
            visits -= 1
            isComplete = visits >= 0
            if isComplete {
                record(version, &visits)
            } else {
                unread?.start = KeyVersion(version).key[...]
            }
            return isComplete
        }
        guard isComplete else { return false }
        items = revisions.map { Item(created: $1, key: $0) }.sorted()
        unread = nil
        return true
    }

    private func record(_ version: VersionStorage, _ visits: inout Int) {
        let key: [UInt8] = KeyVersion(version).key
        visits -= key.count / Self.itemBytes
        let old: Int64? = revisions[key]
        guard version.isTombstone == (old != nil) else { return }
        revisions[key] = old == nil ? version.createRevision : nil
        byteCount += (old == nil ? 1 : -1) * (Self.itemBytes + key.count)
        guard unread == nil else { return }
        let item = Item(created: old ?? version.createRevision, key: key)
        let position: Int = items.partitionPoint { $0 < item }
        // Moving this many items takes as long as a visit.
        visits -= (items.count - position) / 1_024
        if old == nil { items.insert(item, at: position) } else { items.remove(at: position) }
    }
}

extension Store {
    /// Executes a range on the current state, or returns nil if that would exceed `bounds`.
    @inline(__always)
    func range(
        _ request: RangeRequest, on reader: RangeReader, within bounds: RangeBounds,
        _ filter: ReservedKeyFilter?
    ) throws(EtcdError) -> RangeOutcome? {
        if request.sortTarget == .create, filter == nil, bounds.visits > 0, bounds.bytes > 0,
            let outcome = creationOrders.range(request, reader, history, visits: bounds.visits)
        {
            return outcome
        }
        return try reader.range(request, within: bounds, filter)
    }
}
