import EtcdWire
import MartletBounds

/// Checks watchers against changed permissions or a replaced store, in steps.
extension WatchHub {
    /// A review in progress.
    struct Review {
        /// If the store was replaced: the first revision that synced watchers may have missed.
        var firstMissed: Int64?
        /// The watchers that are left to check; nil for all, with the cursor of `watchers`.
        var selected: [Watcher]?
    }

    /// Cancels the watches whose users have lost read permission for their range. If that takes
    /// more than one step, the hub is busy afterwards. Without `change`, it checks all watches.
    public mutating func cancelUnauthorized(
        by store: borrowing Store, after change: AuthChange? = nil,
        into deliveries: inout [WatchDelivery]
    ) {
        let selected: [Watcher]? = review == nil ? change.flatMap { byUser.affected(by: $0) } : nil
        review = Review(firstMissed: review?.firstMissed, selected: selected)
        if selected == nil { watchers.rewind() }
        reviewSome(in: store, into: &deliveries)
    }

    /// Handles a replaced store, for example after a snapshot is installed. Watchers that still
    /// have permission resume at their position, from the new store's history.
    public mutating func storeReplaced(
        by store: borrowing Store, into deliveries: inout [WatchDelivery]
    ) {
        precondition(store.revision >= revision, "the new store must not have an older revision")
        review = Review(firstMissed: review?.firstMissed ?? publishedRevision + 1)
        matches = Matches()
        revision = store.revision
        publishedRevision = store.revision
        cancelUnauthorized(by: store, into: &deliveries)
    }

    mutating func reviewSome(in store: borrowing Store, into deliveries: inout [WatchDelivery]) {
        let usesCursor: Bool = review?.selected == nil
        for _ in 0..<limits.visits {
            guard let watcher = usesCursor ? watchers.next() : review?.selected?.popLast() else {
                break
            }
            guard !watcher.isCanceled else { continue }
            byUser.updateRoles(of: watcher, store)
            guard !watcher.stream.isClosed else { continue }
            if let first = review?.firstMissed { restart(watcher, from: first) }
            checkPermissions(of: watcher, in: store, into: &deliveries)
        }
        guard review?.selected?.isEmpty ?? watchers.isVisited else {
            return Bound.watchReview.reached()
        }
        review = nil
        // An unfinished progress round shares the cursor, and must restart.
        if isNotifying, usesCursor { watchers.rewind() }
    }

    private mutating func restart(_ watcher: Watcher, from firstMissed: Int64) {
        // The new history numbers its changes differently.
        watcher.restartReplay()
        guard watcher.isSynced, watcher.nextRevision <= revision else { return }
        desynchronize(watcher, from: firstMissed)
        enqueue(watcher)
    }

    private mutating func checkPermissions(
        of watcher: Watcher, in store: borrowing Store, into deliveries: inout [WatchDelivery]
    ) {
        do throws(EtcdError) {
            try store.check(watcher.range, by: watcher.principal)
            watcher.reservedKeys = try store.filter(watcher.range, for: watcher.principal)
            // The events replayed so far were filtered by the watcher's earlier permissions.
            if watcher.reservedKeys != nil { watcher.restartReplay() }
        } catch {
            deliver(
                .canceled(compactRevision: 0, reason: error.watchReason), to: watcher,
                into: &deliveries)
            remove(watcher)
        }
    }
}
