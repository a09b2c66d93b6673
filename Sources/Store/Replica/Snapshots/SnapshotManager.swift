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
    /// The log's `writtenByteCount` when the newest snapshot began, and when the one in progress did.
    private var logPosition: (newest: Int, writing: Int)
    /// Whether the newest snapshot's file is damaged or missing.
    private var isDamaged: Bool = false
    /// The most data that the files are known to hold: the newest snapshot's, or the live data since.
    /// It omits the revision history in the log, which returns after each compaction.
    private var peakBytes: Int
    /// The index of the snapshot in progress.
    private var writingIndex: LogIndex?
    private var isWriting: Bool { writingIndex != nil }
    /// Whether a peer is waiting for a snapshot to be written.
    private var isRequested = false
    /// The size of the entries that the snapshot in progress covers.
    private var writingLogBytes = 0
    /// No snapshot starts before this time, because the last attempt failed.
    private var pausedUntil: Microseconds = 0
    /// The same during a repair, which is too urgent for a growing backoff.
    private var repairPausedUntil: Microseconds = 0
    /// Whether the last attempt found the disk too full.
    private(set) var isOutOfSpace: Bool = false
    /// The backoff after the next attempt that fails.
    private var backoffMicroseconds = SnapshotManager.initialBackoffMicroseconds
    /// A snapshot from a leader, held while Raft decides whether to install it.
    var incoming: LoadedSnapshot?
    var transfers = SnapshotTransfers()
    var remover = SnapshotRemover()
    /// The peers that need a snapshot at or after an index for a resync, although their logs are
    /// intact.
    private var requested: [(peer: MemberID, index: LogIndex)] = []
    /// The encoded membership of each configuration entry that is still in the log, and of the
    /// log's base.
    private var memberships: [(index: LogIndex, record: [UInt8])]

    init(_ recovered: RecoveredReplica, mark: SnapshotMark) {
        self.mark = mark
        byteCount = recovered.snapshotByteCount
        logBytes = recovered.logByteCount
        peakBytes = recovered.snapshotByteCount
        logPosition = (-recovered.log.byteCount(after: mark.position.index), 0)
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
        writingIndex = node.store.appliedIndex
        logPosition.writing = node.log.writtenByteCount
        writingLogBytes = logBytes
        logBytes = 0
        // The revision history goes into the new file too, until a compaction frees it.
        peakBytes = Self.storedBytes(node)
    }

    /// Schedules a retry after a backoff.
    private mutating func backOff(now: Microseconds) {
        logBytes += writingLogBytes
        peakBytes = max(peakBytes, byteCount)
        pausedUntil = now + backoffMicroseconds
        repairPausedUntil = now + Self.initialBackoffMicroseconds
        backoffMicroseconds = min(2 * backoffMicroseconds, Self.maxBackoffMicroseconds)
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

    var newestIndex: LogIndex { mark.position.index }

    // MARK: - Replacing files

    /// The newest snapshot, unless there is none or it is being replaced.
    var neededFile: NeededFile? {
        guard newestIndex > 0, !isDamaged else { return nil }
        return NeededFile(
            name: SnapshotName.file(newestIndex), byteCount: byteCount, content: .snapshot)
    }

    mutating func replaceNewest() { isDamaged = true }

    /// Whether a condemned segment, or a damaged or obsolete snapshot, may still be on disk.
    func isReplacingFiles(_ node: borrowing NodeState) -> Bool {
        isDamaged || !remover.isDone || node.log.isReplacingSegments
    }

    /// Whether a snapshot before the newest is still being written or sent.
    var usesOlderFile: Bool {
        writingIndex ?? .max < newestIndex || transfers.running.contains { $0.index < newestIndex }
    }

    /// Whether a snapshot is needed to release the condemned segments, and one now would do it.
    ///
    /// A repair does not wait for their last entries. Committing those may need a peer that lacks
    /// entries which can no longer be read, and so needs a snapshot first.
    private func coversCondemnedLog(_ node: borrowing NodeState) -> Bool {
        guard let last = node.log.lastCondemnedEntry else { return false }
        return last > newestIndex && (last <= node.store.appliedIndex || node.isRepairing)
            && !node.log.isLeavingSegment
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

    /// Small entries take far more disk space than their size, because each batch fills a sector.
    private func hasEnoughLog(_ node: borrowing NodeState) -> Bool {
        max(logBytes, node.log.writtenByteCount - logPosition.newest)
            > max(node.settings.snapshotLogBytes, byteCount)
    }

    /// Starts a snapshot when the log since the last one exceeds both `snapshotLogBytes` and the
    /// last snapshot's size, so that snapshots at most double the bytes written. On a full disk, it
    /// starts one as soon as that would free a segment. A store that has shrunk gets one to free
    /// its files, and a small store also after `snapshotEntries` entries. A snapshot also replaces
    /// damaged files, and those with a purged value.
    mutating func takeSnapshotIfDue(
        _ node: inout NodeState, _ corruption: borrowing CorruptionGuard
    ) {
        peakBytes = max(peakBytes, Int(node.store.logicalBytes) - Int(node.store.historyBytes))
        guard !isWriting, !node.isStopping, !remover.isRemoving(node.store.appliedIndex)
        else { return }
        let entries = node.store.appliedIndex - mark.position.index
        // Do not persist a state with a corruption alarm, unless an operator has chosen it for a
        // resync.
        guard entries > 0 || isDamaged, !corruption.isAlarmed || !requested.isEmpty,
            hasEnoughLog(node) || hasEnoughEntries(node) || hasShrunk(node) || isDamaged
                || coversCondemnedLog(node)
                || (node.log.isDiskFull && node.log.hasOlderSegments) || isRequested,
            node.now >= min(pausedUntil, node.isRepairing ? repairPausedUntil : .max),
            !node.log.isDirectoryLost
        else { return }
        if hasEnoughEntries(node) { Bound.snapshotEntries.reached() }
        if hasShrunk(node) { Bound.shrunkStore.reached() }
        if hasEnoughLog(node) { Bound.snapshotLogBytes.reached() }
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
        writingIndex = nil
        remover.review()
        isOutOfSpace = false
        switch outcome {
        case .failed(_, .disk(let error)) where error.kind == .noSpace:
            isOutOfSpace = true
            node.log.expectGrowth(byteCount: 0)
            backOff(now: node.now)
        case .failed(_, .disk(let error))
        where error.kind != .missing && error.kind != .tooShort && !node.isRepairing:
            node.stop(.log(.disk(error)))
        case .failed:
            // Something has deleted or damaged the temporary file, and the log still has every entry.
            // Or only memory has the data, which a stop would lose.
            backOff(now: node.now)
        case .written(let index, let byteCount):
            backoffMicroseconds = Self.initialBackoffMicroseconds
            // If this snapshot frees no segment, an immediate second one would not either.
            if node.log.isDiskFull {
                pausedUntil = node.now + node.settings.diskSpaceRetryMicroseconds
                repairPausedUntil = pausedUntil
            }
            // A leader's snapshot may have overtaken this one.
            guard index >= node.core.snapshot.position.index,
                let position = node.core.position(at: index)
            else { return }
            let mark = SnapshotMark(
                position: position, configuration: node.core.configuration(at: index))
            node.core.step(.snapshotWritten(mark), now: node.now)
            self.mark = mark
            self.byteCount = byteCount
            logPosition.newest = logPosition.writing
            isDamaged = false
            node.log.expectGrowth(byteCount: node.log.isDiskFull ? 0 : byteCount)
            compactLog(&node)
        }
    }

    /// Compacts the log that the snapshot covers, but retains some entries so that slightly lagging
    /// followers need no snapshot.
    mutating func compactLog(_ node: inout NodeState) {
        var through = node.core.snapshot.position.index
        var bytes = 0
        for _ in 0..<node.settings.retainedEntries where through >= node.core.firstIndex {
            bytes += node.core.byteCount(at: through)
            if bytes > node.settings.retainedBytes {
                Bound.retainedBytes.reached()
                break
            }
            through -= 1
        }
        if through >= node.core.firstIndex { Bound.retainedEntries.reached() }
        through = max(compactionLimit(upTo: through, node), Self.lastEntryToFree(node))
        guard through >= node.core.firstIndex, let position = node.core.position(at: through) else {
            return
        }
        node.core.compactLog(through: through)
        node.log.compact(to: base(at: position))
        forgetMemberships(before: through)
    }

    /// Gives up the retained entries if they keep a condemned segment in the log.
    mutating func compactCondemnedLog(_ node: inout NodeState) {
        guard node.log.lastCondemnedEntry != nil else { return }
        if Self.lastEntryToFree(node) >= node.core.firstIndex { compactLog(&node) }
    }

    /// Freeing a full disk or a condemned segment matters more than entries for followers.
    ///
    /// An erasure discards its entries in one step, once a snapshot covers them all. Each earlier step
    /// would cost a lagging peer another transfer. A repair cannot wait, because they may be unreadable.
    private static func lastEntryToFree(_ node: borrowing NodeState) -> LogIndex {
        let covered: LogIndex = node.core.snapshot.position.index
        if node.log.isDiskFull { return covered }
        guard let last = node.log.lastCondemnedEntry else { return 0 }
        if node.isRepairing { return min(last, covered) }
        return last <= covered && !node.log.isLeavingSegment ? last : 0
    }

    /// Returns how far the log can be compacted, so that no peer needs a second snapshot.
    ///
    /// A peer is given up once it lacks twice as much log as triggers a snapshot. The writes then
    /// outrun its link or its disk, and its log would fill this member's disk.
    private mutating func compactionLimit(upTo index: LogIndex, _ node: borrowing NodeState)
        -> LogIndex
    {
        var kept: [MemberID: LogIndex] = [:]
        for (peer, match) in node.core.peerMatches {
            guard let held = transfers.catchingUp[peer].map({ max($0, match) }),
                match < node.core.snapshot.position.index, held + 1 >= node.core.firstIndex
            else { continue }
            var bytes: Int = 0
            for entry in held..<max(held, index) { bytes += node.core.byteCount(at: entry + 1) }
            bytes = max(bytes, node.log.byteCount(of: held + 1..<max(held, index) + 1))
            if bytes / 2 <= max(node.settings.snapshotLogBytes, byteCount) { kept[peer] = held }
        }
        transfers.catchingUp = kept
        return min(index, kept.values.min() ?? index)
    }

    // MARK: - Sending

    mutating func streamSnapshot(
        to peer: MemberID, _ node: inout NodeState, _ corruption: borrowing CorruptionGuard
    ) {
        cancelTransfersIfDeposed(&node)
        guard !isDamaged, !corruption.isAlarmed || node.store.hasCorruptionAlarm(0) else {
            return transfers.postpone(peer, by: CorruptionGuard.retryMicroseconds, node)
        }
        transfers.start(to: peer, &node)
    }

    mutating func cancelTransfersIfDeposed(_ node: inout NodeState) {
        if transfers.cancelIfDeposed(&node) { remover.review() }
    }

    mutating func snapshotSent(
        to peer: MemberID, term: Term, _ delivery: SnapshotDelivery, _ node: inout NodeState
    ) {
        guard let index = transfers.ended(to: peer, term: term, delivery, &node) else { return }
        if index != mark.position.index {
            remover.review()
        } else if case .damaged(let error) = delivery, !isDamaged {
            replaceNewest()
            node.beginRepair(error)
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
            streamSnapshot(to: peer, &node, corruption)
        }
        requested.removeAll { $0.index <= newest }
        if !requested.isEmpty { isRequested = true }
    }

    // MARK: - Receiving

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
        remover.review()
        var store = snapshot.store.take()
        swap(&node.store, &store)
        node.effects.append(.runStoreJob(StoreJob(discarding: store)))
        self.mark = mark
        self.byteCount = snapshot.byteCount
        logBytes = 0
        logPosition.newest = node.log.writtenByteCount
        isDamaged = false
        peakBytes = snapshot.byteCount
        node.log.expectGrowth(byteCount: 0)
    }

    mutating func discardIncoming(_ mark: SnapshotMark, _ node: inout NodeState) {
        incoming = nil
        remover.discard(mark.position.index, &node)
    }

    // MARK: - Removal

    /// Removes the other snapshots once the newest one's position in the log is durable. Until then,
    /// recovery from a crash would need an older one. After a restart, even the log's base may be
    /// only in the page cache. A resync can install a snapshot at the applied index, so it goes first.
    mutating func removeObsoleteSnapshots(
        _ node: inout NodeState, _ corruption: borrowing CorruptionGuard
    ) {
        guard remover.isSweepDue(node), !corruption.awaitsResync, node.core.isRecoveryDurable,
            node.core.durableIndex >= mark.position.index
        else { return }
        if node.log.isDirectoryLost { return }
        let kept: [LogIndex] =
            [mark.position.index, writingIndex].compactMap { $0 } + transfers.running.map(\.index)
        remover.beginSweep(keeping: kept, &node)
    }
}
