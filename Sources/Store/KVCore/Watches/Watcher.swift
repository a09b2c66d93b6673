import EtcdWire

/// One watch. It is reachable only through its hub, so only the hub's owner accesses it.
final class Watcher {
    /// Unowned, because a stream removes its watchers before it is freed.
    unowned let stream: WatchStream
    let id: Int64
    /// The watch's user; nil while authentication is disabled.
    let principal: Principal?
    let range: KeyRange
    let filters: WatchFilters
    /// The filter for staged values and secret marks, updated when the user's permissions change.
    @exclusivity(unchecked) var reservedKeys: ReservedKeyFilter?
    let prevKV: Bool
    let fragment: Bool
    let progressNotify: Bool

    /// The first revision not delivered yet. For a synced watcher this is only a lower bound,
    /// because it receives every published event through the index.
    @exclusivity(unchecked) var nextRevision: Int64
    /// The revision after which the client of a synced watcher would resume: that of its last event
    /// or its own progress notification, or else the one before its start.
    @exclusivity(unchecked) var knownRevision: Int64
    /// Whether the watcher is in the index.
    @exclusivity(unchecked) var isSynced = false
    /// Whether the watcher is in the catch-up queue.
    var isQueued = false
    @exclusivity(unchecked) var isCanceled = false
    /// Whether anything was sent since the last round of progress notifications.
    @exclusivity(unchecked) var wasServed = false
    /// The watcher's position in its group of the index.
    var slot = 0
    /// The watcher's position in its stream's `ordered`.
    var streamSlot: Int = 0
    /// The watcher's position in the hub's `WatcherList`.
    var listSlot: Int = 0
    /// The watcher's position among its user's in `WatchersByUser`.
    var userSlot: Int = 0
    /// The matching events of the revisions being published or replayed.
    var batch = EventBatch()
    /// The number of the change at which a replay that stopped within a revision resumes.
    var suspendedAt: Int?
    /// The size that its next batch is known to reach, after one exceeded its allowance.
    var neededBytes: Int = 0
    /// The connection in whose turns and within whose allowance it catches up.
    var client: ClientID = 0
    /// Whether it is known to have much to catch up on.
    var isFarBehind: Bool = false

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
        knownRevision = next - 1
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
            && reservedKeys?.hides(version) != true
    }
}

/// A client's stream and its watches. Each watcher references its stream, so that delivering an
/// event needs no lookup.
final class WatchStream {
    let id: UInt64
    private(set) var watchers: [Int64: Watcher] = [:]
    /// The same watchers, in a deterministic order.
    private(set) var ordered: [Watcher] = []
    /// The IDs of at least all watchers that are ahead of the store, so that a progress request
    /// need not visit the others.
    private var aheadIDs: Set<Int64> = []
    var nextID: Int64 = 0
    @exclusivity(unchecked) var isPaused = false
    var isClosed: Bool = false
    var unsyncedCount = 0
    /// The bytes published to the stream, and the hub's turn in which they were counted.
    @exclusivity(unchecked) private var published = (turn: 0, bytes: 0)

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

    /// Returns whether any watcher is ahead of a revision. The result does not depend on the order
    /// of the set.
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
