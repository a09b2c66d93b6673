import Bounds
import EtcdWire

/// All watches of one member.
///
/// A watcher is *synced* when everything published so far has been delivered to it; it then waits
/// in an index for the next change. Any other catches up from the store's history, in batches, and
/// joins the index when it reaches the published revision. Nothing is kept per watcher meanwhile,
/// so slow streams cost no memory: a paused stream's watchers just fall back to catching up.
///
/// The owner calls `publish` after applying each entry, or `advance` while nobody watches, and
/// `catchUp` while it answers `more`.
///
/// `@unchecked Sendable`: the hub has one owner at a time, and its watchers are reachable through
/// it only, so they move between threads together with it.
public struct WatchHub: ~Copyable, @unchecked Sendable {
    /// Whether watchers wait for `catchUp`.
    public var needsCatchUp: Bool { queueStart < queue.count }

    /// Whether closed streams wait for `sweep`.
    public var needsSweep: Bool { !closedStreams.isEmpty }

    /// The newest revision published.
    public private(set) var revision: Int64
    /// Watches of all streams.
    public private(set) var watcherCount = 0
    /// How much is given at once.
    public let portions: WatchPortions

    private var streams: [UInt64: WatchStream] = [:]
    /// Closed streams whose watchers `sweep` has yet to remove. They are paused for good.
    private var closedStreams: [WatchStream] = []
    private var index = WatchIndex()
    private var queue: [Watcher] = []
    private var queueStart = 0
    /// Bytes published to all streams since the owner took deliveries.
    private var publishedBytes = 0
    /// Counts how often it did.
    private var turn = 1
    /// The next revision, if `prepare` has begun to match it.
    private var prepared: Matches?

    /// A hub for a store at this revision.
    public init(revision: Int64, portions: WatchPortions = WatchPortions()) {
        self.revision = revision
        self.portions = portions
    }

    // MARK: Requests

    /// What became of a create request.
    public enum CreateResult: Equatable, Sendable {
        /// The watch has this id.
        case created(watchID: Int64)
        /// The watch was created and, since it begins below the compaction, cancelled at once.
        case compacted(watchID: Int64)
        /// The request was refused.
        case refused
    }

    /// The streams that have watches, in ascending order.
    public var streamIDs: [UInt64] { streams.keys.sorted() }

    /// Creates a watch on a stream, which begins to exist with its first watch. The answer is
    /// appended to `deliveries`.
    public mutating func create(
        stream: UInt64, _ request: WatchCreateRequest, by principal: Principal? = nil,
        store: borrowing Store, into deliveries: inout [WatchDelivery]
    ) -> CreateResult {
        func refuse(_ reason: String) -> CreateResult {
            self.refuse(stream: stream, reason, into: &deliveries)
            return .refused
        }
        if request.startRevision < 0 { return refuse(EtcdError.compacted.message) }
        let range = request.range
        if range.isEmpty { return refuse("mvcc: watcher range is empty") }
        let stagedValues: StagedValueFilter?
        do throws(EtcdError) {
            stagedValues = try store.filter(range, for: principal)
        } catch {
            return refuse(error.watchReason)
        }
        let state = streams[stream] ?? WatchStream(id: stream)
        streams[stream] = state
        guard let id = takeID(on: state, wish: request.watchID) else {
            return refuse("mvcc: duplicate watch ID provided on the WatchStream")
        }
        let watcher = Watcher(
            stream: state, id: id, request: request, by: principal, range: range,
            next: request.startRevision == 0 ? revision + 1 : request.startRevision)
        watcher.stagedValues = stagedValues
        deliver(.created, to: watcher, into: &deliveries)
        state.add(watcher)
        state.unsyncedCount += 1
        watcherCount += 1
        if watcher.nextRevision < store.compactedRevision {
            cancel(watcher, compactedAt: store.compactedRevision, into: &deliveries)
            return .compacted(watchID: id)
        }
        if watcher.nextRevision > revision { synchronize(watcher) } else { enqueue(watcher) }
        return .created(watchID: id)
    }

    /// Tells a client that its watch doesn't come into being.
    public func refuse(
        stream: UInt64, _ reason: String, into deliveries: inout [WatchDelivery]
    ) {
        deliveries.append(
            WatchDelivery(
                stream: stream, watchID: WatchDelivery.noWatchID, revision: revision,
                kind: .refused(reason: reason)))
    }

    /// Ends the watches of those who may not read what they watch any more.
    public mutating func endForbidden(
        by store: borrowing Store, into deliveries: inout [WatchDelivery]
    ) {
        for stream in streams.keys.sorted() {
            for watcher in watchers(of: stream) {
                do throws(EtcdError) {
                    try store.check(watcher.range, by: watcher.principal)
                    watcher.stagedValues = try store.filter(watcher.range, for: watcher.principal)
                } catch {
                    deliver(
                        .canceled(compactRevision: 0, reason: error.watchReason), to: watcher,
                        into: &deliveries)
                    remove(watcher)
                }
            }
        }
    }

    /// The wished id if it is free, or the next free one for 0.
    private func takeID(on stream: WatchStream, wish: Int64) -> Int64? {
        guard wish == 0 else { return stream.watchers[wish] == nil ? wish : nil }
        while stream.watchers[stream.nextID] != nil { stream.nextID += 1 }
        defer { stream.nextID += 1 }
        return stream.nextID
    }

    /// Ends a watch at its client's wish. An id nobody has is passed over silently, as in etcd.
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
        watcherCount -= state.ordered.count
        closedStreams.append(state)
    }

    /// Frees a bounded number of the watchers of closed streams.
    public mutating func sweep() {
        for _ in 0..<portions.sweptWatchers {
            guard let stream = closedStreams.last else { return }
            if let watcher = stream.ordered.last {
                detach(watcher)
            } else {
                closedStreams.removeLast()
            }
        }
    }

    /// Answers a progress request if every watcher of the stream is synced; drops it otherwise, as
    /// the client may take the answer for a bookmark.
    public func progress(stream: UInt64, into deliveries: inout [WatchDelivery]) {
        guard let state = streams[stream], !state.watchers.isEmpty, state.unsyncedCount == 0
        else { return }
        deliveries.append(
            WatchDelivery(
                stream: stream, watchID: WatchDelivery.noWatchID, revision: revision,
                kind: .progress))
    }

    /// Sends progress to each synced watch that asked for it and got nothing since the last call.
    /// The owner calls it about every ten minutes.
    public mutating func notifyProgress(into deliveries: inout [WatchDelivery]) {
        for stream in streams.keys.sorted() {
            let isPaused = streams[stream]?.isPaused ?? false
            for watcher in watchers(of: stream) {
                if watcher.progressNotify, watcher.isSynced, !isPaused, !watcher.wasServed {
                    deliver(.progress, to: watcher, into: &deliveries)
                }
                watcher.wasServed = false
            }
        }
    }

    /// Stops deliveries to a stream whose client doesn't keep up: its watchers fall behind and
    /// catch up after `resume`.
    public mutating func pause(stream: UInt64) {
        streams[stream]?.isPaused = true
    }

    /// Goes on delivering to a stream.
    public mutating func resume(stream: UInt64) {
        guard streams[stream]?.isPaused == true else { return }
        streams[stream]?.isPaused = false
        for watcher in watchers(of: stream) where !watcher.isSynced { enqueue(watcher) }
    }

    // MARK: Changes

    /// Takes note of a store's newest revision while nobody watches. `publish` would come to the same,
    /// but to lend it a store that is being changed costs a copy of it.
    public mutating func advance(to newRevision: Int64) {
        precondition(watcherCount == 0, "watchers would miss what changed")
        prepared = nil
        revision = newRevision
    }

    /// How far one revision has been matched with the watchers, whose `batch` holds the events.
    private struct Matches {
        /// The number of the next change.
        var next: Int
        var served: [Watcher] = []
        /// Watchers that must catch up on this revision instead.
        var falling: [Watcher] = []

        mutating func drop(_ watcher: Watcher) {
            if !watcher.isFalling { falling.append(watcher) }
            watcher.isFalling = true
        }
    }

    /// Matches a bounded part of the next revision, which only a fork has so far, so that `publish`
    /// has little left to do. Nothing is delivered. Returns true once the revision is matched.
    public mutating func prepare(changesOf fork: borrowing Store) -> Bool {
        guard watcherCount > 0 else { return true }
        var matches =
            prepared.take() ?? Matches(next: fork.history.firstNumber(atOrAfter: revision + 1))
        let end = fork.history.firstNumber(atOrAfter: revision + 2)
        match(upTo: min(end, matches.next + portions.preparedChanges), of: fork, &matches)
        // An entry that changed nothing has no revision for `publish` to finish.
        if fork.revision > revision { prepared = matches }
        return matches.next == end
    }

    /// Delivers the changes that were made since the last call to the synced watchers. To be called
    /// before any of them is compacted.
    public mutating func publish(
        changesOf store: borrowing Store, into deliveries: inout [WatchDelivery]
    ) {
        func changeRevision(_ number: Int) -> Int64 { store.history[number].version.modRevision }
        var start = store.history.firstNumber(atOrAfter: revision + 1)
        while start < store.history.end {
            revision += 1
            precondition(
                changeRevision(start) == revision, "revisions are published in order, each once")
            let end = store.history.firstNumber(atOrAfter: revision + 1)
            publishRevision(start..<end, of: store, into: &deliveries)
            start = end
        }
        precondition(revision == store.revision, "changes were compacted before their publication")
    }

    private func match(upTo end: Int, of store: borrowing Store, _ matches: inout Matches) {
        for number in matches.next..<end {
            let version = store.history[number].version
            var encoder = EventEncoder(version, compactedRevision: store.compactedRevision)
            version.withKey { key in
                index.visit(key) { watcher in
                    guard watcher.wants(version), !watcher.isFalling else { return }
                    guard !watcher.stream.isPaused else { return matches.drop(watcher) }
                    if watcher.batch.isEmpty { matches.served.append(watcher) }
                    watcher.batch.append(encoder.event(prevKV: watcher.prevKV))
                }
            }
        }
        matches.next = end
    }

    private mutating func publishRevision(
        _ numbers: Range<Int>, of store: borrowing Store, into deliveries: inout [WatchDelivery]
    ) {
        var matches = prepared.take() ?? Matches(next: numbers.lowerBound)
        match(upTo: numbers.upperBound, of: store, &matches)
        // After `prepare`, a watcher may have been canceled, and its stream paused or resumed.
        for watcher in matches.served where !watcher.isCanceled && watcher.stream.isPaused {
            matches.drop(watcher)
        }
        for watcher in matches.falling where !watcher.isCanceled {
            (watcher.batch, watcher.isFalling) = ([], false)
            watcher.nextRevision = revision
            desynchronize(watcher)
            if !watcher.stream.isPaused { enqueue(watcher) }
        }
        for watcher in matches.served where watcher.isSynced && !watcher.isCanceled {
            let batch = watcher.batch
            watcher.batch = []
            let stream = watcher.stream
            let isStreamServed = stream.publishedBytes(inTurn: turn) >= portions.streamBytes
            guard !isStreamServed, publishedBytes < portions.fanOutBytes else {
                (isStreamServed ? Bound.watchStream : .watchFanOut).reached()
                // The share is used up: the rest catches up, and the owner may pause streams first.
                watcher.nextRevision = revision
                desynchronize(watcher)
                enqueue(watcher)
                continue
            }
            let byteCount = batch.reduce(0) { $0 + $1.count }
            stream.notePublished(byteCount, inTurn: turn)
            publishedBytes += byteCount
            deliver(events: batch, to: watcher, through: revision, into: &deliveries)
        }
    }

    /// The owner has taken all deliveries, to hand them to those who pause streams.
    public mutating func deliveriesTaken() {
        guard publishedBytes > 0 else { return }
        publishedBytes = 0
        turn += 1
    }

    /// Tells the hub that the store was replaced, by an installed snapshot for instance. Watchers
    /// go on where they were: what they missed they get from the new store's history.
    public mutating func storeReplaced(revision newRevision: Int64) {
        precondition(newRevision >= revision, "a member never goes back")
        if let matches = prepared.take() {
            for watcher in matches.served + matches.falling {
                (watcher.batch, watcher.isFalling) = ([], false)
            }
        }
        for stream in streams.keys.sorted() {
            for watcher in watchers(of: stream) where watcher.isSynced {
                if watcher.nextRevision > newRevision { continue }
                watcher.nextRevision = max(watcher.nextRevision, revision + 1)
                desynchronize(watcher)
                enqueue(watcher)
            }
        }
        revision = newRevision
    }

    // MARK: States of a watcher

    private func watchers(of stream: UInt64) -> [Watcher] {
        streams[stream]?.ordered ?? []
    }

    private mutating func synchronize(_ watcher: Watcher) {
        watcher.isSynced = true
        watcher.stream.unsyncedCount -= 1
        index.insert(watcher)
        // It has missed the part of the next revision that is matched already.
        if watcher.nextRevision == revision + 1 { prepared?.drop(watcher) }
    }

    private mutating func desynchronize(_ watcher: Watcher) {
        watcher.isSynced = false
        watcher.stream.unsyncedCount += 1
        index.remove(watcher)
    }

    private mutating func enqueue(_ watcher: Watcher) {
        guard !watcher.isQueued else { return }
        watcher.isQueued = true
        queue.append(watcher)
    }

    private mutating func dequeue() -> Watcher? {
        guard queueStart < queue.count else { return nil }
        let watcher = queue[queueStart]
        watcher.isQueued = false
        queueStart += 1
        if queueStart > 64 && queueStart * 2 > queue.count {
            Bound.watchQueueShortened.reached()
            queue.removeFirst(queueStart)
            queueStart = 0
        }
        return watcher
    }

    private mutating func remove(_ watcher: Watcher) {
        detach(watcher)
        watcherCount -= 1
    }

    private mutating func detach(_ watcher: Watcher) {
        watcher.isCanceled = true
        if watcher.isSynced {
            index.remove(watcher)
        } else {
            watcher.stream.unsyncedCount -= 1
        }
        watcher.stream.remove(watcher)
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

    private func deliver(
        _ kind: WatchDelivery.Kind, to watcher: Watcher, into deliveries: inout [WatchDelivery]
    ) {
        deliveries.append(
            WatchDelivery(
                stream: watcher.stream.id, watchID: watcher.id, revision: revision, kind: kind))
    }

    /// Delivers the events of whole revisions, in pieces if the watch allows it.
    private func deliver(
        events: [[UInt8]], to watcher: Watcher, through revision: Int64,
        into deliveries: inout [WatchDelivery]
    ) {
        watcher.wasServed = true
        func add(_ events: [[UInt8]], isLast: Bool) {
            deliveries.append(
                WatchDelivery(
                    stream: watcher.stream.id, watchID: watcher.id, revision: revision,
                    kind: .events(events, fragment: !isLast)))
        }
        guard watcher.fragment else { return add(events, isLast: true) }
        var rest = events[...]
        while !rest.isEmpty {
            var bytes = 0
            let fitting = rest.prefix { event in
                bytes += event.count
                return bytes <= portions.fragmentBytes
            }
            let count = max(1, fitting.count)
            if count < rest.count { Bound.watchFragment.reached() }
            add([[UInt8]](rest.prefix(count)), isLast: count == rest.count)
            rest = rest.dropFirst(count)
        }
    }

    // MARK: Catching up

    /// Whether anything is left to do.
    public enum CatchUpResult: Equatable, Sendable {
        /// Every watcher of a stream that isn't paused is synced.
        case synced
        /// Call again.
        case more
    }

    /// Lets watchers that are behind come closer, with about `maxBytes` of events in all.
    public mutating func catchUp(
        store: borrowing Store, maxBytes: Int, into deliveries: inout [WatchDelivery]
    ) -> CatchUpResult {
        var bytes = 0
        var scanned = 0
        while bytes < maxBytes, scanned < portions.changes, let watcher = dequeue() {
            // Paused streams queue their watchers again when they resume.
            if watcher.isCanceled || watcher.isSynced { continue }
            guard !watcher.stream.isPaused else { continue }
            if watcher.nextRevision < store.compactedRevision {
                cancel(watcher, compactedAt: store.compactedRevision, into: &deliveries)
                continue
            }
            var turn = CatchUpTurn(
                watcher: watcher, through: revision,
                byteLimit: min(portions.rowBytes, maxBytes - bytes),
                scanLimit: portions.changes - scanned)
            store.replay(&turn, portions)
            bytes += turn.bytes
            scanned += max(1, turn.scanned)
            watcher.nextRevision = turn.nextRevision
            if !turn.events.isEmpty {
                deliver(
                    events: turn.events, to: watcher, through: turn.nextRevision - 1,
                    into: &deliveries)
            }
            if turn.nextRevision > revision { synchronize(watcher) } else { enqueue(watcher) }
        }
        return queueStart < queue.count ? .more : .synced
    }
}

extension WatchCreateRequest {
    /// The keys that it is about. The empty key is the smallest there can be. The copies let go of the
    /// request's buffer.
    var range: KeyRange {
        KeyRange(
            key: key.isEmpty ? [0] : [UInt8](key)[...], rangeEnd: [UInt8](rangeEnd)[...])
    }
}
