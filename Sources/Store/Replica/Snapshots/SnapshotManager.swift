import KVCore
import MartletBounds
import MartletDurableLog
import MartletRaftCore

/// Decides when snapshot files are written, sent to peers and removed, and compacts the log after a
/// snapshot.
///
/// Invariant: a file is kept while recovery from a crash could need it or a peer is receiving it.
struct SnapshotManager: ~Copyable {
    /// The newest durable snapshot.
    private var mark: SnapshotMark
    /// The size of the newest snapshot's file.
    private var byteCount: Int
    /// The size of the entries logged since the newest snapshot.
    private var logBytes: Int
    /// The most live data that the files are known to hold, including what has since been deleted.
    /// It omits the revision history of updates, which returns after each compaction.
    private var peakBytes: Int
    private var isWriting = false
    /// Whether a peer is waiting for a snapshot to be written.
    private var isRequested = false
    /// The size of the entries that the snapshot in progress covers.
    private var writingLogBytes = 0
    /// No snapshot starts before this time, because the last attempt failed.
    private var pausedUntil: Microseconds = 0
    /// The backoff after the next attempt that fails.
    private var backoffMicroseconds = SnapshotManager.initialBackoffMicroseconds
    /// A snapshot from a leader, held while Raft decides whether to install it.
    var incoming: LoadedSnapshot?
    /// The snapshots to remove once the newest one and its log records are durable.
    private var obsolete: [LogIndex] = []
    /// The snapshots that are being removed. A new file with the same name could be deleted too, so
    /// it must not be used.
    private var removing: [LogIndex] = []
    /// The snapshots being sent to peers. Their files are kept until the transfer succeeds or
    /// fails.
    private var streaming: [(peer: MemberID, index: LogIndex)] = []
    /// The snapshot that each peer is catching up from. The log after it is kept for that peer.
    private var catchingUp: [MemberID: LogIndex] = [:]
    /// The peers whose snapshot transfer failed or was postponed, and when to retry.
    private var delayedRetries: [(peer: MemberID, term: Term, until: Microseconds)] = []
    /// The peers that need a snapshot at or after an index for a resync, although their logs are
    /// intact.
    private var requested: [(peer: MemberID, index: LogIndex)] = []
    /// The number of consecutive failed transfers to each peer.
    private var failures: [MemberID: Int] = [:]
    /// The encoded membership of each configuration entry that is still in the log, and of the
    /// log's base.
    private var memberships: [(index: LogIndex, record: [UInt8])]

    init(_ recovered: RecoveredReplica, mark: SnapshotMark) {
        self.mark = mark
        byteCount = recovered.snapshotByteCount
        logBytes = recovered.logByteCount
        peakBytes = recovered.snapshotByteCount
        obsolete = recovered.olderSnapshots
        let base = recovered.log.base
        memberships = [(base.index, base.configuration)] + recovered.coveredMemberships
    }

    mutating func noteMembership(_ record: [UInt8], at index: LogIndex) {
        memberships.append((index, record))
    }

    /// The first backoff. It doubles each time, because a failed snapshot costs the disk as much
    /// work as a successful one.
    private static let initialBackoffMicroseconds: Microseconds = 5_000_000
    private static let maxBackoffMicroseconds: Microseconds = 300_000_000

    private mutating func begin(_ node: borrowing NodeState) {
        isRequested = false
        isWriting = true
        writingLogBytes = logBytes
        logBytes = 0
        // Deleted keys that no compaction has freed yet go into the new file too.
        peakBytes = min(peakBytes, Self.storedBytes(node))
    }

    /// Schedules a retry after a backoff.
    private mutating func backOff(now: Microseconds) {
        isWriting = false
        logBytes += writingLogBytes
        peakBytes = max(peakBytes, byteCount)
        pausedUntil = now + backoffMicroseconds
        backoffMicroseconds = min(2 * backoffMicroseconds, Self.maxBackoffMicroseconds)
    }

    private mutating func ended() {
        isWriting = false
        backoffMicroseconds = Self.initialBackoffMicroseconds
    }

    /// Records that the log now starts at `base`.
    mutating func reset(to base: LogBase) { memberships = [(base.index, base.configuration)] }

    /// Returns a log base at a position, with the membership in effect there.
    func base(at position: LogPosition) -> LogBase {
        let inForce = memberships.last { $0.index <= position.index } ?? memberships[0]
        return LogBase(
            index: position.index, term: position.term, chain: position.chain,
            configuration: inForce.record)
    }

    private mutating func forgetMemberships(before index: LogIndex) {
        while memberships.count > 1, memberships[1].index <= index { memberships.removeFirst() }
    }

    // MARK: - Writing

    mutating func noteLogged(byteCount: Int) { logBytes += byteCount }

    mutating func request() { isRequested = true }

    mutating func diskSpaceReturned() { pausedUntil = 0 }

    /// Lets a snapshot replace the files if they are mostly obsolete, also through a compaction alone.
    mutating func defragment() { peakBytes = max(peakBytes, byteCount + logBytes) }

    /// Whether a snapshot would free more than it writes, and enough to matter.
    private func hasShrunk(_ node: borrowing NodeState) -> Bool {
        let stored: Int = Self.storedBytes(node)
        return peakBytes - stored > max(stored, node.settings.snapshotLogBytes / 4)
    }

    /// About what a snapshot would hold now, before compression.
    private static func storedBytes(_ node: borrowing NodeState) -> Int {
        Int(node.store.logicalBytes + node.store.changeHistoryBytes)
    }

    private func hasEnoughEntries(_ node: borrowing NodeState) -> Bool {
        node.store.appliedIndex - mark.position.index >= node.settings.snapshotEntries
            && byteCount - logBytes <= node.settings.smallSnapshotBytes
    }

    /// Starts a snapshot when the log since the last one exceeds both `snapshotLogBytes` and the
    /// last snapshot's size, so that snapshots at most double the bytes written. On a full disk, it
    /// starts one as soon as that would free a segment. A store that has shrunk gets one to free
    /// its files, and a small store also after `snapshotEntries` entries.
    mutating func takeSnapshotIfDue(
        _ node: inout NodeState, _ corruption: borrowing CorruptionGuard
    ) {
        peakBytes = max(peakBytes, Int(node.store.logicalBytes) - Int(node.store.historyBytes))
        guard !isWriting, !node.isStopping, !removing.contains(node.store.appliedIndex)
        else { return }
        let entries = node.store.appliedIndex - mark.position.index
        // Do not persist a state with a corruption alarm, unless an operator has chosen it for a
        // resync.
        guard entries > 0, !corruption.isAlarmed || !requested.isEmpty,
            logBytes > max(node.settings.snapshotLogBytes, byteCount)
                || hasEnoughEntries(node) || hasShrunk(node)
                || (node.log.isDiskFull && node.log.hasOlderSegments) || isRequested,
            node.now >= pausedUntil
        else { return }
        if hasEnoughEntries(node) { Bound.snapshotEntries.reached() }
        if hasShrunk(node) { Bound.shrunkStore.reached() }
        if logBytes > max(node.settings.snapshotLogBytes, byteCount) {
            Bound.snapshotLogBytes.reached()
        }
        begin(node)
        node.effects.append(.writeSnapshot(snapshotJob(&node)))
    }

    /// Returns a job that writes the current state to a file, on any thread.
    ///
    /// - Parameter isForClient: Omits the token secret, so that the file cannot be used to forge
    ///   tokens.
    func snapshotJob(isForClient: Bool = false, _ node: inout NodeState) -> SnapshotJob {
        guard let position = node.core.position(at: node.store.appliedIndex) else {
            preconditionFailure("the applied index must be in the log or be its base")
        }
        return SnapshotJob(
            base: base(at: position), clusterID: node.identity.clusterID,
            view: isForClient ? node.store.takeView().withoutTokenSecret : node.store.takeView(),
            pieces: node.settings.snapshotChunkSizes,
            blockBytes: node.settings.workLimits.snapshotBlockBytes)
    }

    mutating func snapshotWritten(_ outcome: SnapshotOutcome, _ node: inout NodeState) {
        switch outcome {
        case .failed(_, let error) where error.kind == .noSpace:
            node.log.expectGrowth(byteCount: 0)
            backOff(now: node.now)
        case .failed(_, let error) where error.kind == .missing:
            // Something has deleted the temporary file. The log still has every entry.
            backOff(now: node.now)
        case .failed(_, let error): node.stop(.log(.disk(error)))
        case .written(let index, let byteCount):
            ended()
            // If this snapshot frees no segment, an immediate second one would not either.
            if node.log.isDiskFull {
                pausedUntil = node.now + node.settings.diskSpaceRetryMicroseconds
            }
            // A leader's snapshot may have overtaken this one.
            guard index > node.core.snapshot.position.index,
                let position = node.core.position(at: index)
            else { return }
            obsolete.append(node.core.snapshot.position.index)
            let mark = SnapshotMark(
                position: position, configuration: node.core.configuration(at: index))
            node.core.step(.snapshotWritten(mark), now: node.now)
            self.mark = mark
            self.byteCount = byteCount
            node.log.expectGrowth(byteCount: node.log.isDiskFull ? 0 : byteCount)
            compactLog(&node)
        }
    }

    /// Compacts the log that the snapshot covers, but retains some entries so that slightly lagging
    /// followers need no snapshot.
    mutating func compactLog(_ node: inout NodeState) {
        var through = node.core.snapshot.position.index
        var bytes = 0
        // On a full disk, freeing segments matters more than retaining entries for followers.
        let retained = node.log.isDiskFull ? 0 : node.settings.retainedEntries
        for _ in 0..<retained where through >= node.core.firstIndex {
            bytes += node.core.byteCount(at: through)
            if bytes > node.settings.retainedBytes {
                Bound.retainedBytes.reached()
                break
            }
            through -= 1
        }
        if through >= node.core.firstIndex { Bound.retainedEntries.reached() }
        through = compactionLimit(upTo: through, node)
        guard through >= node.core.firstIndex, let position = node.core.position(at: through) else {
            return
        }
        node.core.compactLog(through: through)
        node.log.compact(to: base(at: position))
        forgetMemberships(before: through)
    }

    /// Returns how far the log can be compacted, so that no peer needs a second snapshot.
    ///
    /// A peer is given up once it lacks twice as much log as triggers a snapshot. The writes then
    /// outrun its link or its disk, and its log would fill this member's disk.
    private mutating func compactionLimit(upTo index: LogIndex, _ node: borrowing NodeState)
        -> LogIndex
    {
        var kept: [MemberID: LogIndex] = [:]
        for (peer, match) in node.core.peerMatches where !node.log.isDiskFull {
            guard let held = catchingUp[peer].map({ max($0, match) }),
                held < node.core.snapshot.position.index, held + 1 >= node.core.firstIndex
            else { continue }
            var bytes: Int = 0
            for entry in held..<max(held, index) { bytes += node.core.byteCount(at: entry + 1) }
            if bytes / 2 <= max(node.settings.snapshotLogBytes, byteCount) { kept[peer] = held }
        }
        catchingUp = kept
        return min(index, kept.values.min() ?? index)
    }

    // MARK: - Sending

    private func isStreaming(_ index: LogIndex) -> Bool {
        streaming.contains { $0.index == index }
    }

    mutating func streamSnapshot(
        to peer: MemberID, _ node: inout NodeState, _ corruption: borrowing CorruptionGuard
    ) {
        guard !corruption.isAlarmed || node.store.hasCorruptionAlarm(0) else {
            delayedRetries.append(
                (peer, node.core.term, node.now + CorruptionGuard.retryMicroseconds))
            return
        }
        let index = node.core.snapshot.position.index
        delayedRetries.removeAll { $0.peer == peer }
        streaming.append((peer, index))
        catchingUp[peer] = index
        node.effects.append(
            .sendSnapshot(to: peer, file: SnapshotName.file(index), term: node.core.term))
    }

    mutating func snapshotSent(to peer: MemberID, succeeded: Bool, _ node: inout NodeState) {
        if let ended = streaming.firstIndex(where: { $0.peer == peer }) {
            streaming.remove(at: ended)
        }
        let count = succeeded ? 0 : failures[peer, default: 0] + 1
        failures[peer] = count
        if !succeeded { catchingUp[peer] = nil }
        guard count > 1 else {
            return node.core.step(.snapshotSent(to: peer, succeeded: succeeded), now: node.now)
        }
        // Repeated failures, such as a full disk on the peer, would recur. Delay the report to
        // Raft, which delays the retry.
        delayedRetries.append(
            (peer, node.core.term, node.now + node.settings.diskSpaceRetryMicroseconds))
    }

    /// Reports the delayed failures to Raft, so that it retries those transfers. It needs no
    /// deadline of its own, because a leader's heartbeat timer fires often enough.
    mutating func retryFailedSends(_ node: inout NodeState) {
        while let next = delayedRetries.first, next.until <= node.now {
            delayedRetries.removeFirst()
            if next.term == node.core.term {
                node.core.step(.snapshotSent(to: next.peer, succeeded: false), now: node.now)
            }
        }
    }

    /// Handles a peer's request for a snapshot of this leader's state at `index` or later.
    mutating func snapshotRequested(
        by peer: MemberID, from index: LogIndex, _ node: borrowing NodeState,
        _ corruption: borrowing CorruptionGuard
    ) {
        guard node.core.isLeader, !corruption.isAlarmed || node.store.hasCorruptionAlarm(0) else {
            return
        }
        // A retry must not raise the index, or a snapshot that takes longer than the retry interval
        // would never be new enough.
        let needed = requested.first { $0.peer == peer }?.index ?? node.store.appliedIndex
        requested.removeAll { $0.peer == peer }
        requested.append((peer, max(index, needed)))
    }

    /// Sends the requested snapshots as soon as they are written.
    mutating func sendRequestedSnapshots(
        _ node: inout NodeState, _ corruption: borrowing CorruptionGuard
    ) {
        guard !requested.isEmpty else { return }
        guard node.core.isLeader else { return requested.removeAll() }
        let newest = node.core.snapshot.position.index
        for (peer, index) in requested where index <= newest {
            if !streaming.contains(where: { $0.peer == peer }) {
                streamSnapshot(to: peer, &node, corruption)
            }
        }
        requested.removeAll { $0.index <= newest }
        if !requested.isEmpty { isRequested = true }
    }

    // MARK: - Receiving

    func isRemoving(_ index: LogIndex) -> Bool { removing.contains(index) }

    /// Whether a snapshot from the leader may replace this member's state for a resync. It may not
    /// while this member writes its own, which could get the same name.
    func replacesState(
        _ mark: SnapshotMark, _ node: borrowing NodeState, _ corruption: borrowing CorruptionGuard
    ) -> Bool {
        corruption.awaitsResync && !isWriting
            && mark.position.index <= node.core.commitIndex
            && mark.position.index
                >= max(node.store.appliedIndex, node.core.snapshot.position.index)
            && node.core.position(at: mark.position.index) == mark.position
    }

    /// Replaces the store with the incoming snapshot's.
    mutating func installIncoming(_ mark: SnapshotMark, _ node: inout NodeState) {
        guard let snapshot = incoming else { return }
        incoming = nil
        // A snapshot with the same index has the same name, so its file was already replaced.
        if self.mark.position.index != mark.position.index {
            obsolete.append(self.mark.position.index)
        }
        var store = snapshot.store.take()
        swap(&node.store, &store)
        node.effects.append(.runStoreJob(StoreJob(discarding: store)))
        self.mark = mark
        self.byteCount = snapshot.byteCount
        logBytes = 0
        peakBytes = snapshot.byteCount
        node.log.expectGrowth(byteCount: 0)
    }

    mutating func discardIncoming(_ mark: SnapshotMark, _ node: inout NodeState) {
        incoming = nil
        // Keep the file if this member is writing a snapshot, which may get the same name, or if
        // recovery from a crash could need it.
        if mark.position.index != node.core.snapshot.position.index, !isWriting,
            !isStreaming(mark.position.index),
            !obsolete.contains(mark.position.index)
        {
            removeSnapshot(mark.position.index, &node)
        }
    }

    // MARK: - Removal

    /// Removes older snapshots once the newest one's position in the log is durable. Until then,
    /// recovery from a crash would need an older one. After a restart, even the log's base may be
    /// only in the page cache.
    mutating func removeObsoleteSnapshots(_ node: inout NodeState) {
        guard !obsolete.isEmpty, node.core.isRecoveryDurable,
            node.core.durableIndex >= mark.position.index
        else { return }
        var kept: [LogIndex] = []
        for index in obsolete where index > 0 {
            if isStreaming(index) { kept.append(index) } else { removeSnapshot(index, &node) }
        }
        obsolete = kept
    }

    private mutating func removeSnapshot(_ index: LogIndex, _ node: inout NodeState) {
        removing.append(index)
        let id = Self.removalOperationBase + index
        node.effects.append(
            .disk(
                DiskOperation(
                    id: id, lane: .bulk,
                    steps: [.remove(file: SnapshotName.file(index)), .syncDirectory])))
    }

    mutating func snapshotRemoved(operation: UInt64) {
        let index = operation - Self.removalOperationBase
        removing.removeAll { $0 == index }
    }

    /// Disk operations with an ID from this value on remove old snapshots. The log does not wait
    /// for them.
    static let removalOperationBase: UInt64 = 1 << 63
}
