import EtcdWire

/// One watch. Reachable through its hub only, so it is touched by the hub's owner alone.
final class Watcher {
    /// Forgets its watchers before it goes.
    unowned let stream: WatchStream
    let id: Int64
    /// Who listens; nil while users don't count.
    let principal: Principal?
    let range: KeyRange
    let filters: WatchFilters
    /// Follows the permissions of who listens.
    var stagedValues: StagedValueFilter?
    let prevKV: Bool
    let fragment: Bool
    let progressNotify: Bool

    /// The first revision not delivered yet. For a synced watcher only a lower bound: it is in the
    /// index and gets whatever is published.
    var nextRevision: Int64
    /// Whether the watcher is in the index.
    var isSynced = false
    /// Whether the watcher stands in the queue of those that catch up.
    var isQueued = false
    var isCanceled = false
    /// Whether anything was sent since the last round of progress notifications.
    var wasServed = false
    /// The place in its group of the index.
    var slot = 0
    /// The place in its stream's `ordered`.
    var streamSlot: Int = 0
    /// The place in the hub's `WatcherList`.
    var listSlot: Int = 0
    /// The matching events of the revisions being published or replayed.
    var batch: EventBatch = EventBatch()
    /// The number of the change, within a revision, with which its replay continues.
    var suspendedAt: Int?

    init(
        stream: WatchStream, id: Int64, request: WatchCreateRequest, by principal: Principal?,
        range: KeyRange, next: Int64
    ) {
        self.stream = stream
        self.principal = principal
        self.id = id
        self.range = range
        filters = request.filters
        prevKV = request.prevKV
        fragment = request.fragment
        progressNotify = request.progressNotify
        nextRevision = next
    }

    /// Discards a suspended replay; the next one begins at `nextRevision` again.
    func restartReplay() {
        if suspendedAt.take() != nil { batch = EventBatch() }
    }

    /// Whether the client's position is beyond a store at this revision.
    func isAhead(of revision: Int64) -> Bool { nextRevision - 1 > revision }

    func wants(_ version: VersionStorage) -> Bool {
        version.modRevision >= nextRevision
            && !filters.contains(version.isTombstone ? .noDelete : .noPut)
            && stagedValues?.hides(version) != true
    }
}

/// A client's stream with the watches on it. Each watcher knows its own, so that nothing is looked
/// up for each event.
final class WatchStream {
    let id: UInt64
    private(set) var watchers: [Int64: Watcher] = [:]
    /// The same watchers, in an order that depends only on the calls.
    private(set) var ordered: [Watcher] = []
    /// Includes every watcher that is ahead of the store, so that a progress request visits no other.
    private var aheadIDs: Set<Int64> = []
    var nextID: Int64 = 0
    var isPaused = false
    var isClosed: Bool = false
    var unsyncedCount = 0
    /// Bytes published to the stream in the hub's turn of that number.
    private var published = (turn: 0, bytes: 0)

    init(id: UInt64) { self.id = id }

    func add(_ watcher: Watcher, at revision: Int64) {
        watchers[watcher.id] = watcher
        if watcher.isAhead(of: revision) { aheadIDs.insert(watcher.id) }
        watcher.streamSlot = ordered.count
        ordered.append(watcher)
    }

    func remove(_ watcher: Watcher) {
        watchers[watcher.id] = nil
        aheadIDs.remove(watcher.id)
        ordered.swapAt(watcher.streamSlot, ordered.count - 1)
        ordered[watcher.streamSlot].streamSlot = watcher.streamSlot
        ordered.removeLast()
    }

    /// The result does not depend on the order of the set.
    func hasWatcher(aheadOf revision: Int64) -> Bool {
        while let id = aheadIDs.first {
            if watchers[id]?.isAhead(of: revision) == true { return true }
            aheadIDs.remove(id)
        }
        return false
    }

    func publishedBytes(inTurn turn: Int) -> Int { published.turn == turn ? published.bytes : 0 }

    func notePublished(_ byteCount: Int, inTurn turn: Int) {
        published = (turn, publishedBytes(inTurn: turn) + byteCount)
    }
}
