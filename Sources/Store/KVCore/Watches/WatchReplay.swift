import MartletBounds

/// One watcher's turn in a catch-up round.
struct CatchUpTurn {
    let watcher: Watcher
    /// The last revision to replay.
    let through: Int64
    /// The round's remaining budgets for event bytes and scanned changes.
    let byteLimit: Int
    let scanLimit: Int
    private let fragmentBytes: Int
    /// The batch size at which the watcher gets no further revision in this turn.
    private var rowBytes: Int

    /// The first revision whose replay has not begun.
    private(set) var nextRevision: Int64
    private(set) var bytes = 0
    var scanned = 0

    init(
        watcher: Watcher, through: Int64, _ workLimits: WatchWorkLimits, byteLimit: Int,
        scanLimit: Int
    ) {
        self.watcher = watcher
        self.through = through
        self.byteLimit = byteLimit
        self.scanLimit = scanLimit
        fragmentBytes = workLimits.fragmentBytes
        rowBytes = min(workLimits.rowBytes, byteLimit)
        nextRevision = watcher.nextRevision
    }

    /// Continues a suspended replay, up to the end of that revision.
    mutating func resume(within revision: Int64) {
        nextRevision = revision + 1
        rowBytes = 0
    }

    /// Returns whether the turn ends before this change. It ends only at a revision's first change,
    /// so that no revision is split.
    mutating func stops(before version: VersionStorage) -> Bool {
        guard version.modRevision >= nextRevision else { return false }
        if bytes >= rowBytes || scanned >= scanLimit {
            (bytes >= rowBytes ? Bound.watchRow : .watchChanges).reached()
            nextRevision = version.modRevision
            return true
        }
        nextRevision = version.modRevision + 1
        return false
    }

    /// Whether the round's budget is used up. Within a revision, the watcher then keeps its batch
    /// for the next round.
    var isExhausted: Bool { bytes >= byteLimit || scanned >= scanLimit }

    /// Adds the event for a change in the watcher's range, unless it is filtered out.
    mutating func take(_ version: VersionStorage, compactedRevision: Int64) {
        guard watcher.wants(version) else { return }
        var encoder = EventEncoder(version, compactedRevision: compactedRevision)
        let event = encoder.event(prevKV: watcher.prevKV)
        bytes += event.count
        watcher.knownRevision = version.modRevision
        watcher.batch.append(event, fragmentBytes: fragmentBytes)
    }

    /// Records that the replay is complete.
    mutating func finish() {
        nextRevision = through + 1
    }
}

extension Store {
    /// Replays what a watcher has missed, as far as the turn's limits allow.
    func replay(_ turn: inout CatchUpTurn, _ workLimits: WatchWorkLimits) {
        let resumed: Int? = turn.watcher.suspendedAt.take()
        if let resumed { turn.resume(within: history[resumed].version.modRevision) }
        let first = resumed ?? history.firstNumber(atOrAfter: turn.nextRevision)
        if resumed == nil, history.end - first > workLimits.changesForKeys,
            let matches = collectChanges(
                turn.watcher.range, from: turn.nextRevision, through: turn.through,
                visitLimit: workLimits.keys)
        {
            // Charge the cost afterwards, so that a nearly spent round cannot keep this watcher
            // from making progress.
            defer { turn.scanned += workLimits.changesForKeys }
            for version in matches {
                if turn.stops(before: version) { return }
                turn.take(version, compactedRevision: compactedRevision)
            }
        } else {
            var number = first
            var chunk: (end: Int, numbers: [Int]?) = (first, nil)
            while number < history.end {
                let version = history[number].version
                guard version.modRevision <= turn.through else { break }
                if turn.stops(before: version) { return }
                guard !turn.isExhausted else {
                    Bound.watchSuspended.reached()
                    turn.watcher.suspendedAt = number
                    return
                }
                turn.scanned += 1
                if version.withKey({ turn.watcher.range.contains($0) }) {
                    turn.take(version, compactedRevision: compactedRevision)
                }
                if number == chunk.end {
                    chunk = history.search(turn.watcher.range, after: number, work: &turn.scanned)
                }
                number = chunk.numbers == nil ? number + 1 : chunk.numbers?.popLast() ?? chunk.end
            }
        }
        turn.finish()
    }

    /// Returns a range's changes between two revisions in order, by looking up its keys instead of
    /// scanning the history. Returns nil if that would examine more than `limit` keys and versions.
    private func collectChanges(
        _ range: KeyRange, from: Int64, through: Int64, visitLimit limit: Int
    ) -> [VersionStorage]? {
        var matches: [VersionStorage] = []
        var looks = 0
        tree.reader.scan(range) { head in
            looks += 1
            var candidate: VersionStorage? = head
            while let version = candidate, version.modRevision >= from,
                looks <= limit
            {
                looks += 1
                if version.modRevision <= through { matches.append(version) }
                candidate = version.previous
            }
            return looks <= limit
        }
        guard looks <= limit else {
            Bound.watchKeys.reached()
            return nil
        }
        matches.sort {
            ($0.modRevision, $0.subRevision) < ($1.modRevision, $1.subRevision)
        }
        return matches
    }
}
