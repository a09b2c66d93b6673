import EtcdWire
import MartletBounds

/// All watches of one member.
///
/// A watcher is *synced* when all published events have been delivered to it; it then waits in an
/// index for the next change. An unsynced watcher catches up from the store's history in batches,
/// and joins the index when it reaches the published revision. No events are queued per watcher, so
/// slow streams cost no memory: the watchers of a paused stream simply become unsynced.
///
/// The owner calls `publish` after applying each entry, or `advance` while there are no watchers,
/// and calls `catchUp` until it no longer returns `more`. Work that visits many watchers or changes
/// is continued by `step`. While the hub is busy with it, the owner applies no entry and no watcher
/// catches up.
///
/// It is `@unchecked Sendable` because it has one owner at a time, and its watchers are reachable
/// only through it, so they move between threads together.
public struct WatchHub: ~Copyable, @unchecked Sendable {
    /// Returns the size of the largest batch that a client may get while memory is short. A watcher
    /// with a larger one waits for `allowancesGrew`.
    public typealias Allowance = (ClientID) -> Int

    /// Whether watchers wait for `catchUp`.
    public var needsCatchUp: Bool { !queue.isEmpty || suspended != nil }

    /// Whether closed streams wait for `sweep`.
    public var needsSweep: Bool { !closedStreams.isEmpty }

    /// Whether a publication or a review is unfinished. The store may be replaced, but not changed.
    public var isBusy: Bool { publishedRevision < revision || review != nil }

    /// Whether anything waits for `step`.
    public var needsStep: Bool { isBusy || isNotifying || !progressRequests.isEmpty }

    /// The store's revision as of the last `publish`, `advance` or `storeReplaced`.
    public internal(set) var revision: Int64
    /// The newest revision that all synced watchers have.
    var publishedRevision: Int64
    /// The number of watches on all streams.
    public private(set) var watcherCount = 0
    /// The number of watches that are behind the store.
    public var unsyncedCount: Int { streams.values.reduce(0) { $0 + $1.unsyncedCount } }
    /// The number of past changes that the latest `catchUp` examined.
    public private(set) var scannedChanges: Int = 0
    /// The limits on the work of one step.
    public let limits: WatchWorkLimits

    private(set) var streams: [UInt64: WatchStream] = [:]
    /// Closed streams whose watchers `sweep` has yet to remove. They stay paused.
    private var closedStreams: [WatchStream] = []
    private(set) var index = WatchIndex()
    /// All watchers, including those of closed streams.
    var watchers = WatcherList()
    var byUser = WatchersByUser()
    private var queue: FairQueue<Watcher> = FairQueue()
    /// The watcher whose replay stopped within a revision. It is served before the queue.
    private var suspended: Watcher?
    /// The allowance with which that replay began, and may finish.
    private var suspendedAllowance: Int = 0
    /// Queued watchers that are set aside, because their next batch exceeds their allowance.
    private var deferred: [Watcher] = []
    /// Bytes published to all streams since the owner took deliveries.
    var publishedBytes = 0
    /// Events matched since the owner took deliveries.
    var publishedEvents: Int = 0
    /// A counter that increases each time the owner takes deliveries.
    var turn = 1
    var matches = Matches()
    var review: Review?
    /// Whether a round of progress notifications is unfinished.
    var isNotifying: Bool = false
    /// The streams that requested progress while the hub was busy.
    var progressRequests: Set<UInt64> = []

    /// Creates a hub for a store at this revision.
    public init(revision: Int64, limits: WatchWorkLimits = WatchWorkLimits()) {
        self.revision = revision
        publishedRevision = revision
        self.limits = limits
    }

    // MARK: Requests

    /// The result of a create request.
    public enum CreateResult: Equatable, Sendable {
        /// The watch has this id.
        case created(watchID: Int64)
        /// The watch was created and immediately canceled, because its start revision is compacted.
        case compacted(watchID: Int64)
        /// The request was rejected.
        case rejected
    }

    /// The streams that have watches, in ascending order.
    public var streamIDs: [UInt64] { streams.keys.sorted() }

    /// Returns the number of watches on a stream.
    public func watcherCount(on stream: UInt64) -> Int { streams[stream]?.ordered.count ?? 0 }

    /// Creates a watch, and its stream if this is the stream's first watch. The response is
    /// appended to `deliveries`.
    public mutating func create(
        stream: UInt64, _ request: WatchCreateRequest, by principal: Principal? = nil,
        client: ClientID = 0, store: borrowing Store, into deliveries: inout [WatchDelivery]
    ) -> CreateResult {
        func refuse(_ reason: String) -> CreateResult {
            self.reject(stream: stream, reason, into: &deliveries)
            return .rejected
        }
        if request.startRevision < 0 { return refuse(EtcdError.compacted.message) }
        let range = request.range
        if range.isEmpty { return refuse("mvcc: watcher range is empty") }
        let reservedKeys: ReservedKeyFilter?
        do throws(EtcdError) {
            reservedKeys = try store.filter(range, for: principal)
        } catch {
            return refuse(error.watchReason)
        }
        let state = streams[stream] ?? WatchStream(id: stream)
        streams[stream] = state
        guard let id = takeID(on: state, requested: request.watchID) else {
            return refuse("mvcc: duplicate watch ID provided on the WatchStream")
        }
        let watcher = Watcher(
            stream: state, id: id, request: request, by: principal, range: range,
            next: request.startRevision == 0 ? revision + 1 : request.startRevision)
        watcher.reservedKeys = reservedKeys
        watcher.client = client
        deliver(.created, to: watcher, into: &deliveries)
        state.add(watcher, at: revision)
        watchers.add(watcher)
        byUser.add(watcher, store)
        state.unsyncedCount += 1
        watcherCount += 1
        if watcher.nextRevision < store.compactedRevision {
            cancel(watcher, compactedAt: store.compactedRevision, into: &deliveries)
            return .compacted(watchID: id)
        }
        if watcher.nextRevision > revision { synchronize(watcher) } else { enqueue(watcher) }
        return .created(watchID: id)
    }

    /// Delivers the rejection of a create request.
    public func reject(
        stream: UInt64, _ reason: String, into deliveries: inout [WatchDelivery]
    ) {
        deliveries.append(
            WatchDelivery(
                stream: stream, watchID: WatchDelivery.noWatchID, revision: revision,
                kind: .rejected(reason: reason)))
    }

    /// Returns the requested ID if it is free, or the next free one for 0.
    private func takeID(on stream: WatchStream, requested: Int64) -> Int64? {
        guard requested == 0 else { return stream.watchers[requested] == nil ? requested : nil }
        while stream.watchers[stream.nextID] != nil { stream.nextID += 1 }
        defer { stream.nextID += 1 }
        return stream.nextID
    }

    /// Cancels a watch at its client's request. As in etcd, an unknown ID is ignored.
    public mutating func cancel(
        stream: UInt64, watchID: Int64, into deliveries: inout [WatchDelivery]
    ) {
        guard let watcher = streams[stream]?.watchers[watchID] else { return }
        deliver(.canceled(compactRevision: 0, reason: ""), to: watcher, into: &deliveries)
        remove(watcher)
    }

    /// Ends a stream and all its watches, in constant time; `sweep` frees them later.
    public mutating func closeStream(_ stream: UInt64) {
        guard let state = streams.removeValue(forKey: stream) else { return }
        state.isPaused = true
        state.isClosed = true
        watcherCount -= state.ordered.count
        closedStreams.append(state)
    }

    /// Frees a bounded number of the watchers of closed streams.
    public mutating func sweep() {
        for _ in 0..<limits.sweptWatchers {
            guard let stream = closedStreams.last else { return }
            if let watcher = stream.ordered.last {
                detach(watcher)
            } else {
                closedStreams.removeLast()
            }
        }
    }

    /// Stops deliveries to a stream whose client is too slow. Its watchers fall behind, and catch
    /// up after `resume`.
    public mutating func pause(stream: UInt64) {
        streams[stream]?.isPaused = true
    }

    /// Resumes deliveries to a paused stream.
    public mutating func resume(stream: UInt64) {
        guard let state = streams[stream], state.isPaused else { return }
        state.isPaused = false
        guard state.unsyncedCount > 0 else { return }
        for watcher in state.ordered where !watcher.isSynced { enqueue(watcher) }
    }

    /// Lets the watchers that have exceeded their allowance try again.
    public mutating func allowancesGrew() {
        for watcher in deferred { append(watcher) }
        deferred = []
    }

    // MARK: Work in steps

    /// Continues a publication or a review, and then the progress notifications.
    public mutating func step(
        store: borrowing Store, allowance: Allowance? = nil, into deliveries: inout [WatchDelivery]
    ) {
        if review != nil {
            reviewSome(in: store, into: &deliveries)
        } else if publishedRevision < revision {
            publish(changesOf: store, allowance: allowance, into: &deliveries)
        }
        sendDueProgress(into: &deliveries)
    }

    // MARK: Watcher states

    private mutating func synchronize(_ watcher: Watcher) {
        watcher.isSynced = true
        watcher.isFarBehind = false
        watcher.stream.unsyncedCount -= 1
        index.insert(watcher)
    }

    /// Makes a watcher catch up, beginning with revision `first`.
    mutating func desynchronize(_ watcher: Watcher, from first: Int64) {
        watcher.nextRevision = max(watcher.nextRevision, first)
        watcher.batch = EventBatch()
        watcher.isSynced = false
        watcher.stream.unsyncedCount += 1
        index.remove(watcher)
    }

    mutating func enqueue(_ watcher: Watcher) {
        guard !watcher.isQueued else { return }
        watcher.isQueued = true
        append(watcher)
    }

    /// A client's watchers that are far behind take turns as a group of their own. They then do not
    /// delay one that needs a single short turn, even behind the same proxy.
    private mutating func append(_ watcher: Watcher) {
        queue.append(watcher, for: watcher.isFarBehind ? ~watcher.client : watcher.client)
    }

    private mutating func setAside(_ watcher: Watcher) {
        watcher.neededBytes = max(watcher.neededBytes, watcher.batch.byteCount)
        watcher.batch = EventBatch()
        watcher.suspendedAt = nil
        watcher.isQueued = true
        deferred.append(watcher)
    }

    private mutating func dequeue() -> Watcher? {
        let watcher: Watcher? = suspended.take() ?? queue.popFirst()
        watcher?.isQueued = false
        return watcher
    }

    mutating func remove(_ watcher: Watcher) {
        detach(watcher)
        watcherCount -= 1
    }

    private mutating func detach(_ watcher: Watcher) {
        watcher.isCanceled = true
        watcher.batch = EventBatch()
        if watcher.isSynced {
            index.remove(watcher)
        } else {
            watcher.stream.unsyncedCount -= 1
        }
        watcher.stream.remove(watcher)
        watchers.remove(watcher)
        byUser.remove(watcher)
    }

    private mutating func cancel(
        _ watcher: Watcher, compactedAt compactRevision: Int64,
        into deliveries: inout [WatchDelivery]
    ) {
        deliver(
            .canceled(compactRevision: compactRevision, reason: EtcdError.compacted.message),
            to: watcher, into: &deliveries)
        remove(watcher)
    }

    // MARK: Deliveries

    func deliver(
        _ kind: WatchDelivery.Kind, to watcher: Watcher, into deliveries: inout [WatchDelivery]
    ) {
        deliveries.append(
            WatchDelivery(
                stream: watcher.stream.id, watchID: watcher.id, revision: revision, kind: kind))
    }

    /// Delivers a watcher's batch of whole revisions, in fragments if the watch allows it.
    func deliverBatch(
        of watcher: Watcher, through revision: Int64, into deliveries: inout [WatchDelivery]
    ) {
        watcher.wasServed = true
        func add(_ events: EventBatch, isLast: Bool) {
            deliveries.append(
                WatchDelivery(
                    stream: watcher.stream.id, watchID: watcher.id, revision: revision,
                    kind: .events(events, fragment: !isLast)))
        }
        guard watcher.fragment else { return add(watcher.batch.take(), isLast: true) }
        let parts: [EventBatch] = watcher.batch.take().fragments(ofBytes: limits.fragmentBytes)
        for (position, part) in parts.enumerated() {
            add(part, isLast: position == parts.count - 1)
        }
    }

    // MARK: Catching up

    /// Whether any watcher still needs to catch up.
    public enum CatchUpResult: Equatable, Sendable {
        /// Every watcher of an unpaused stream is synced.
        case synced
        /// The owner must call `catchUp` again.
        case more
    }

    /// Replays missed events to unsynced watchers, about `maxBytes` in total.
    public mutating func catchUp(
        store: borrowing Store, maxBytes: Int, allowance: Allowance? = nil,
        into deliveries: inout [WatchDelivery]
    ) -> CatchUpResult {
        guard !isBusy else { return .more }
        var bytes = 0
        var scanned = 0
        defer { scannedChanges = scanned }
        for _ in 0..<limits.sentMessages {
            guard bytes < maxBytes, scanned < limits.changes, let watcher = dequeue() else {
                break
            }
            // Paused streams queue their watchers again when they resume.
            if watcher.isCanceled || watcher.isSynced { continue }
            guard !watcher.stream.isPaused else { continue }
            if watcher.nextRevision < store.compactedRevision {
                cancel(watcher, compactedAt: store.compactedRevision, into: &deliveries)
                continue
            }
            let allowed: Int = max(
                allowance?(watcher.client) ?? .max,
                watcher.suspendedAt == nil ? 0 : suspendedAllowance)
            guard watcher.neededBytes <= allowed else {
                scanned += 1
                setAside(watcher)
                continue
            }
            // A batch ends with a whole revision, for which half of the allowance is left.
            var turn = CatchUpTurn(
                watcher: watcher, through: revision, limits,
                byteLimit: min(maxBytes - bytes, allowed / 2 + 1),
                scanLimit: limits.changes - scanned)
            store.replay(&turn, limits)
            bytes += turn.bytes
            watcher.isFarBehind = turn.bytes >= limits.rowBytes || watcher.isFarBehind
            scanned += max(1, turn.scanned)
            guard watcher.batch.byteCount <= allowed else {
                setAside(watcher)
                continue
            }
            guard watcher.suspendedAt == nil else {
                // Serve it first in the next round, so that only one watcher holds a partial
                // revision.
                watcher.isQueued = true
                suspended = watcher
                suspendedAllowance = allowed
                break
            }
            watcher.nextRevision = turn.nextRevision
            watcher.neededBytes = 0
            if !watcher.batch.isEmpty {
                deliverBatch(of: watcher, through: turn.nextRevision - 1, into: &deliveries)
            }
            if turn.nextRevision > revision { synchronize(watcher) } else { enqueue(watcher) }
        }
        return needsCatchUp ? .more : .synced
    }
}

extension WatchCreateRequest {
    /// The watched keys. An empty key means the smallest possible key. The bytes are copied so that
    /// the watcher does not retain the request's buffer.
    var range: KeyRange {
        KeyRange(
            key: key.isEmpty ? [0] : [UInt8](key)[...], rangeEnd: [UInt8](rangeEnd)[...])
    }
}
