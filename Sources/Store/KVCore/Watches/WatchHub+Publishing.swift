import MartletBounds

/// Matches new changes with the synced watchers, and delivers them, one revision at a time.
///
/// This can stop anywhere. Between two steps, watchers may be created or canceled, and streams
/// paused.
extension WatchHub {
    /// The progress of publishing the revision after `publishedRevision`. Each watcher's `batch`
    /// holds its events.
    struct Matches {
        /// The numbers of the revision's changes that are not fully matched; nil before matching
        /// starts.
        var changes: Range<Int>?
        /// The watchers of the first unmatched change, as they were in the index when its matching
        /// started.
        var groups: [[Watcher]] = []
        var nextGroup: Int = 0
        var nextSlot: Int = 0
        /// The watchers that have events.
        var served: [Watcher] = []
        var deliveredCount: Int = 0
        var byteCount: Int = 0
        var eventCount: Int = 0
    }

    /// Copying this many bytes takes about as long as visiting a watcher.
    private static let bytesPerVisit: Int = 256

    /// Records the store's newest revision while there are no watchers. `publish` would have the
    /// same effect, but passing it a store that is being mutated costs a copy.
    public mutating func advance(to newRevision: Int64) {
        precondition(
            watcherCount == 0 && publishedRevision == revision,
            "cannot skip a revision while the hub has watchers or unpublished changes")
        revision = newRevision
        publishedRevision = newRevision
    }

    /// Delivers the changes since the last call to the synced watchers. Call this before any of
    /// them is compacted. If they take more than one step, the hub is busy afterwards.
    public mutating func publish(
        changesOf store: borrowing Store, allowance: Allowance? = nil,
        into deliveries: inout [WatchDelivery]
    ) {
        precondition(review == nil, "the store must not change during a review")
        revision = store.revision
        var visits: Int = limits.visits
        while publishedRevision < revision {
            guard match(in: store, &visits), deliverMatches(&visits, allowance, into: &deliveries)
            else {
                return Bound.watchPublishing.reached()
            }
        }
    }

    /// Returns true once all changes of the revision are matched.
    private mutating func match(in store: borrowing Store, _ visits: inout Int) -> Bool {
        var changes: Range<Int> = matches.changes ?? nextChanges(in: store)
        defer { matches.changes = changes }
        while let number = changes.first {
            guard visits > 0 else { return false }
            let version: VersionStorage = store.history[number].version
            if matches.groups.isEmpty {
                version.withKey { index.appendGroups(of: $0, to: &matches.groups) }
                visits -= 1
            }
            guard matches.groups.isEmpty || matchGroups(with: version, of: store, &visits) else {
                return false
            }
            changes.removeFirst()
        }
        return true
    }

    private func nextChanges(in store: borrowing Store) -> Range<Int> {
        let next: Int64 = publishedRevision + 1
        let first: Int = store.history.firstNumber(atOrAfter: next)
        precondition(
            first < store.history.end && store.history[first].version.modRevision == next,
            "revisions must be published in order, once each, and before their compaction")
        return first..<store.history.firstNumber(atOrAfter: next + 1)
    }

    /// Returns true once all watchers of the change have its event, or must catch up on it.
    private mutating func matchGroups(
        with version: VersionStorage, of store: borrowing Store, _ visits: inout Int
    ) -> Bool {
        var encoder = EventEncoder(version, compactedRevision: store.compactedRevision)
        while matches.nextGroup < matches.groups.count {
            let group: [Watcher] = matches.groups[matches.nextGroup]
            while matches.nextSlot < group.count {
                guard visits > 0 else { return false }
                visits -= 1 + match(group[matches.nextSlot], version, &encoder) / Self.bytesPerVisit
                matches.nextSlot += 1
            }
            matches.nextGroup += 1
            matches.nextSlot = 0
        }
        visits -= encoder.byteCount / Self.bytesPerVisit
        matches.groups.removeAll(keepingCapacity: true)
        matches.nextGroup = 0
        return true
    }

    /// Adds the change's event to a watcher's batch, and returns the number of bytes copied.
    private mutating func match(
        _ watcher: Watcher, _ version: VersionStorage, _ encoder: inout EventEncoder
    ) -> Int {
        guard !watcher.isCanceled, watcher.wants(version) else { return 0 }
        let fitsBudget: Bool =
            matches.byteCount < limits.fanOutBytes && publishedEvents < limits.fanOutEvents
        guard fitsBudget, !watcher.stream.isPaused else {
            if !fitsBudget { Bound.watchMatches.reached() }
            fallBehind(watcher)
            return 0
        }
        let isFirst: Bool = watcher.batch.isEmpty
        if isFirst { matches.served.append(watcher) }
        let event: [UInt8] = encoder.event(prevKV: watcher.prevKV)
        watcher.batch.append(event, fragmentBytes: limits.fragmentBytes)
        matches.byteCount += event.count
        matches.eventCount += 1
        return isFirst ? 0 : event.count
    }

    /// Returns true once the revision is published.
    private mutating func deliverMatches(
        _ visits: inout Int, _ allowance: Allowance?, into deliveries: inout [WatchDelivery]
    ) -> Bool {
        while matches.deliveredCount < matches.served.count {
            guard visits > 0 else { return false }
            deliverMatches(of: matches.served[matches.deliveredCount], allowance, into: &deliveries)
            matches.deliveredCount += 1
            visits -= 1
        }
        publishedRevision += 1
        publishedEvents += matches.eventCount
        if !matches.served.isEmpty { matches.served.removeAll(keepingCapacity: true) }
        matches.changes = nil
        matches.deliveredCount = 0
        matches.byteCount = 0
        matches.eventCount = 0
        return true
    }

    private mutating func deliverMatches(
        of watcher: Watcher, _ allowance: Allowance?, into deliveries: inout [WatchDelivery]
    ) {
        guard watcher.isSynced, !watcher.isCanceled else { return }
        let stream: WatchStream = watcher.stream
        guard !stream.isPaused else { return fallBehind(watcher) }
        if let allowance, watcher.batch.byteCount > allowance(watcher.client) {
            watcher.neededBytes = watcher.batch.byteCount
            return fallBehind(watcher)
        }
        let isStreamServed: Bool = stream.publishedBytes(inTurn: turn) >= limits.streamBytes
        guard !isStreamServed, publishedBytes < limits.fanOutBytes else {
            (isStreamServed ? Bound.watchStream : .watchFanOut).reached()
            // The budget is used up. The remaining watchers catch up later, so the owner can pause
            // streams first.
            return fallBehind(watcher)
        }
        stream.notePublished(watcher.batch.byteCount, inTurn: turn)
        publishedBytes += watcher.batch.byteCount
        // If a snapshot interrupts this revision, the watcher must not get it again.
        watcher.nextRevision = publishedRevision + 2
        watcher.knownRevision = publishedRevision + 1
        deliverBatch(of: watcher, through: publishedRevision + 1, into: &deliveries)
    }

    /// Makes a watcher catch up, beginning with the revision that is being published.
    private mutating func fallBehind(_ watcher: Watcher) {
        desynchronize(watcher, from: publishedRevision + 1)
        watcher.isFarBehind = matches.byteCount >= limits.streamBytes
        enqueue(watcher)
    }

    /// Renews the fan-out budgets once the owner has taken all deliveries and can pause slow
    /// streams. They are not renewed while the hub is busy, so that fan-out cannot delay a backlog
    /// of entries for long.
    public mutating func deliveriesTaken() {
        guard !isBusy else { return }
        publishedBytes = 0
        publishedEvents = 0
        turn += 1
    }
}
