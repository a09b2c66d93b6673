import Bounds
import EtcdWire

/// Checks every watcher against changed permissions or a replaced store, in steps.
extension WatchHub {
    /// A review in progress. It uses the cursor of `watchers`.
    struct Review {
        /// If the store was replaced: the first revision that synced watchers may have missed.
        var firstMissed: Int64?
    }

    /// Cancels the watches whose users have lost read permission for their range. If that takes
    /// more than one step, the hub is busy afterwards.
    public mutating func cancelUnauthorized(
        by store: borrowing Store, into deliveries: inout [WatchDelivery]
    ) {
        if review == nil { review = Review() }
        watchers.rewind()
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
        (revision, publishedRevision) = (store.revision, store.revision)
        cancelUnauthorized(by: store, into: &deliveries)
    }

    mutating func reviewSome(in store: borrowing Store, into deliveries: inout [WatchDelivery]) {
        for _ in 0..<limits.visits {
            guard let watcher = watchers.next() else { break }
            guard !watcher.stream.isClosed else { continue }
            if let first = review?.firstMissed { restart(watcher, from: first) }
            checkPermissions(of: watcher, in: store, into: &deliveries)
        }
        guard watchers.isVisited else { return Bound.watchReview.reached() }
        review = nil
        // The review used the shared cursor, so an unfinished progress round must restart.
        if isNotifying { watchers.rewind() }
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
            watcher.stagedValues = try store.filter(watcher.range, for: watcher.principal)
            // The events replayed so far were filtered by the watcher's earlier permissions.
            if watcher.stagedValues != nil { watcher.restartReplay() }
        } catch {
            deliver(
                .canceled(compactRevision: 0, reason: error.watchReason), to: watcher,
                into: &deliveries)
            remove(watcher)
        }
    }
}
