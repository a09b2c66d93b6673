import MartletBounds

// DurableLog: a member's write-ahead log and snapshot files, as a state machine.
//
// `DurableLog` decides what to write where, and what a completed write guarantees; it performs no
// I/O. It emits `DiskOperation`s, which a thread or a simulated disk executes without interpreting
// them, and consumes their completions. `LogRecovery` reads a directory at startup.
//
// Guarantees
// - A token completes only when its records and all earlier ones are durable.
// - A single stream holds entries, term and vote, truncations and the log base, in the order in
//   which they were appended. A crash preserves a prefix of the stream.
// - At most one batch is unsynced at any time, and a synced sector is not rewritten until its
//   segment is obsolete. Recovery can therefore distinguish a torn write from corruption: no valid
//   batch follows a torn one.
// - Any write or sync error stops the log permanently, because after a failed `fsync` the kernel
//   may have dropped the data and marked the pages clean.
// - A full disk does not stop the log. Segments are preallocated, so the log detects it while the
//   active segment still has space, and the segment that failed holds no acknowledged data. See
//   `allocationError`.
// - A condemned segment leaves the log with the next compaction that covers it, and its file is
//   removed. A segment is condemned if it turns out to be damaged when it is read back, by
//   `replace(segment:)` or by `condemnEarlierRecords`. See `lastCondemnedEntry`.
//
// Non-goals
// - The log does not interpret entries; their bytes and the configuration are opaque.
// - The log does not clear a recycled segment. Stale batches have lower numbers and another
//   checksum seed; see `LogRecovery`.
//
// docs/internals/storage-format.md specifies the format.

/// The segment and batch sizes of a log.
public struct DurableLogSettings: Equatable, Sendable {
    /// Size of a segment file, fixed when it is created.
    public var segmentByteCount = 16 << 20
    /// The payload size at which a batch is closed. Larger batches block the disk for longer: while
    /// a follower catches up, the slowest put takes half as long with 256 KiB as with 4 MiB, and a
    /// bulk load takes a tenth longer. A batch of a few large entries may reach three times this
    /// size.
    public var maxBatchPayloadBytes = 256 << 10
    /// The number of unused segments that the log keeps although it expects no growth. One of them
    /// follows the active segment, and the others wait in the reserve.
    public var maxReadySegments = 4
    /// The unit that a power failure can damage as a whole, a multiple of 512 bytes. No two batches
    /// share one.
    public var sectorByteCount: Int = LogFormat.sectorByteCount

    /// The average entry size above which new segments are allocated without writing zeroes. Large
    /// batches of small entries do not count: they lose 5 % of their throughput without the zeroes.
    var bulkEntryBytes: Int { maxBatchPayloadBytes / 8 }

    /// Rounds an offset in a segment up to the end of its sector, which the file's end can cut short.
    func sectorEnd(_ offset: Int) -> Int {
        let end: Int = (offset + sectorByteCount - 1) / sectorByteCount * sectorByteCount
        return max(offset, min(end, segmentByteCount))
    }

    /// Creates the default settings.
    public init() {}
}

/// An operation that the log's owner must execute, or an event that it must handle.
public enum LogOutput: Equatable, Sendable {
    /// The owner must execute this operation and pass the result to `completed`.
    case perform(DiskOperation)
    /// The append with this token and all earlier ones are durable.
    case durable(token: UInt64)
    /// The entries that `read` requested.
    case entries(request: UInt64, [LogEntry])
    /// The entries that `read` requested are unavailable, because they were compacted meanwhile.
    case entriesGone(request: UInt64)
    /// A segment is damaged or missing, and the log replaces it; see `DurableLog.lastCondemnedEntry`.
    case damaged(LogError)
    /// The disk has become too full for another segment, or has space again; see
    /// `DurableLog.allocationError`.
    case diskSpaceChanged
    /// The log has failed permanently; the member must stop.
    case failed(LogError)
}

/// The write-ahead log of a running member.
public struct DurableLog: ~Copyable {
    private enum Purpose {
        case batch(removableThrough: UInt64?)
        case supply(SegmentSupply.Task)
        case read(request: UInt64, range: ClosedRange<UInt64>, expected: [BatchLocation])
    }
    private struct OpenBatch {
        var frame: BatchFrame
        var tokens: [UInt64] = []
        var entries: ClosedRange<UInt64>?
        /// The highest entry in the batch, including entries that were truncated later.
        var highestEntry: UInt64 = 0
        var resets = false
        var removableThrough: UInt64?
        /// See `condemnEarlierRecords`.
        var condemnsEarlier: Bool = false
        /// The vote and the base after this batch; each is nil if the batch does not change it.
        var vote: RecordedVote?
        var base: LogBase?
        /// The log's last index after this batch; nil if the batch does not change it.
        var lastIndex: UInt64?
        /// The commit index when the batch's last record was queued. A later value could cover
        /// entries of this batch that a later batch has yet to replace.
        var commitIndex: UInt64 = 0

        // This is a method so that the batch is mutated in place. Accessing its fields one by one
        // through the queue copies it for each entry.
        mutating func append(_ entry: borrowing LogEntry) {
            frame.append(entry: entry)
            let first = entries?.lowerBound ?? entry.index
            entries = min(first, entry.index)...entry.index
            highestEntry = max(highestEntry, entry.index)
            lastIndex = entry.index
        }
    }

    private static var maxExpectedBatchByteCount: Int { 1 << 20 }
    /// An oversized batch still accepts entries up to this count, so that large entries share a
    /// sync.
    private static var maxEntriesInOversizedBatch: Int { 8 }

    // These three and `firstOwnSegment` never change. With a `let`, Swift 6.2 rejects the mutating
    // call in the initializer of a noncopyable type.
    private var settings: DurableLogSettings
    private var identity: DirectoryIdentity
    private var epoch: UInt64
    /// The vote and the base as of the last append.
    private var vote: RecordedVote
    private var base: LogBase
    /// The vote, the base and the last index as of the last batch submitted to the disk. A new
    /// segment starts with these, because queued records must not appear there out of order.
    private var writtenVote: RecordedVote
    private var writtenBase: LogBase
    private var writtenLastIndex: UInt64
    private var queue: [OpenBatch] = []
    private var commitIndex: UInt64 = 0

    private var segment: UInt64 {
        didSet {
            segmentFile = SegmentName.file(segment)
            segmentSeed = seed(segment)
        }
    }
    // The active segment's file name and checksum seed, cached because every batch needs them.
    private var segmentFile: String
    private var segmentSeed: UInt32
    private var offset: Int
    /// The sync watermark of the next batch: the end of the previous batch or, after a restart, the
    /// start of the batch that it repeats.
    private var syncWatermark: (segment: UInt64, offset: Int)
    private var supply: SegmentSupply
    /// The error that prevented allocating another segment on a full disk, or nil if a segment is
    /// ready or can be allocated. While it is set, only the rest of the active segment is writable.
    public var allocationError: DiskError? { supply.allocationError }
    /// Whether `allocationError` is set.
    public var isDiskFull: Bool { supply.isDiskFull }
    /// Whether a batch of this process is durable in the active segment.
    private var isSegmentSynced: Bool = false
    /// The segments up to this one must leave the log; nil once they have.
    private var condemnedSegment: UInt64?
    /// The disk space of all batches that this process has written.
    public private(set) var writtenByteCount: Int = 0
    /// The first segment that this process started. It and all later ones have the configured size.
    private var firstOwnSegment: UInt64
    private var nextBatchNumber: UInt64
    /// The number of entries that this process has written to the active segment, at least one for
    /// each batch.
    private var segmentEntryCount: Int = 0
    private var locations: BatchIndex

    private var inFlight: [UInt64: Purpose] = [:]
    private var isWriting = false
    private var writingTokens: [UInt64] = []
    /// Where the batch that is being written starts.
    private var writingOffset: Int = 0
    /// That batch's steps, if it is the first of a segment, whose file may turn out to be gone.
    private var openingSteps: [DiskStep]?
    /// Set by the owner while the directory's path may lead to another member's files. The log then
    /// stops at a missing segment, instead of creating it there, and the owner changes no other file.
    public var isDirectoryLost: Bool = false
    private var hasUnmarkedBatch = false
    /// The capacity to reserve for the next batch, estimated from the previous one. A growing
    /// buffer would be copied repeatedly.
    private var expectedBatchByteCount = 0
    private var nextOperationID: UInt64 = 1
    private var failure: LogError?
    /// Whether `failure` is set. It matches the case, because comparing an error with nil copies
    /// it.
    private var hasFailed: Bool { if case .some = failure { true } else { false } }
    private var outputs: [LogOutput] = []

    /// Continues a recovered log.
    ///
    /// The first batch opens a new epoch, so that the remains of a torn write cannot be mistaken
    /// for new batches. It repeats the last recovered batch, whose sync may have failed. Until it
    /// is durable, the caller must not rely on entries after `RecoveredLog.durableIndex`.
    ///
    /// - Parameter token: Completes when that first batch is durable.
    public init(
        continuing recovered: RecoveredLog, identity: DirectoryIdentity,
        settings: DurableLogSettings, token: UInt64? = nil
    ) {
        self.settings = settings
        self.identity = identity
        self.epoch = recovered.epoch + 1
        self.vote = recovered.vote
        self.base = recovered.base
        self.writtenVote = recovered.vote
        self.writtenBase = recovered.base
        self.writtenLastIndex = recovered.durableIndex
        self.commitIndex = recovered.commitIndex
        self.segment = recovered.tail.segment
        self.segmentFile = SegmentName.file(recovered.tail.segment)
        self.segmentSeed = LogFormat.seed(
            segment: recovered.tail.segment, directory: identity.directoryID)
        self.firstOwnSegment = recovered.tail.segment + 1
        self.supply = SegmentSupply(
            continuing: recovered, identity: identity, epoch: recovered.epoch + 1,
            settings: settings)
        self.offset = settings.sectorEnd(recovered.tail.offset)
        self.syncWatermark = (recovered.tail.syncedSegment, recovered.tail.syncedOffset)
        // The last batch may not fill its sector. Recovery passes over the rest of that sector as
        // over a lost batch, if a batch number is missing too.
        let skipsBytes: Bool = settings.sectorEnd(recovered.tail.offset) > recovered.tail.offset
        self.nextBatchNumber = recovered.tail.nextBatchNumber + (skipsBytes ? 1 : 0)
        self.locations = recovered.locations
        queue.append(OpenBatch(frame: BatchFrame()))
        repeatLastBatch(recovered)
        queue[0].tokens = token.map { [$0] } ?? []
        // The last process may have ended before it removed the obsolete segments.
        queue[0].removableThrough = recovered.base.index
    }

    /// Repeats the last recovered batch as a single batch of any size, because a crash between two
    /// batches could lose acknowledged entries.
    private mutating func repeatLastBatch(_ recovered: RecoveredLog) {
        if recovered.lastBatchResets {
            queue[0].frame.append(vote: vote)
            queue[0].frame.append(reset: base)
            queue[0].resets = true
        } else {
            queue[0].frame.appendState(vote: vote, base: base)
            queue[0].frame.append(truncation: recovered.durableIndex)
        }
        queue[0].vote = vote
        queue[0].base = base
        queue[0].lastIndex = recovered.lastIndex
        queue[0].commitIndex = recovered.commitIndex
        locations.truncate(to: recovered.durableIndex)
        guard recovered.durableIndex < recovered.lastIndex else { return }
        for entry in recovered.entries where entry.index > recovered.durableIndex {
            queue[0].frame.append(entry: entry)
        }
        queue[0].highestEntry = recovered.lastIndex
        queue[0].entries = recovered.durableIndex + 1...recovered.lastIndex
    }

    /// The number of bytes queued for writing.
    public var unsyncedByteCount: Int { queue.reduce(0) { $0 + $1.frame.byteCount } }

    /// Whether no batch is queued or being written.
    public var isIdle: Bool { queue.isEmpty && !isWriting }

    /// Whether an idle marker would protect the last batch (see `writeMarker`).
    public var wantsMarker: Bool { hasUnmarkedBatch && isIdle }

    /// Whether all records are durable, and a sync watermark covers them.
    public var isSealed: Bool { isIdle && !hasUnmarkedBatch }

    /// Returns the disk space of the batches that hold these entries.
    public func byteCount(of range: Range<UInt64>) -> Int { locations.byteCount(of: range) }

    // MARK: - Appending

    /// Records to append as one unit; all may be absent, which makes a barrier.
    public struct Append: Sendable {
        /// The new term and vote.
        public var vote: RecordedVote?
        /// The base of a snapshot that replaces the whole log. The snapshot file must already be
        /// durable.
        public var reset: LogBase?
        /// The last index to keep; later entries are discarded.
        public var truncation: UInt64?
        /// New entries, consecutive.
        public var entries: [LogEntry]

        /// Creates an append.
        public init(
            vote: RecordedVote? = nil, reset: LogBase? = nil, truncation: UInt64? = nil,
            entries: [LogEntry] = []
        ) {
            self.vote = vote
            self.reset = reset
            self.truncation = truncation
            self.entries = entries
        }
    }

    /// Queues records. The log emits `durable(token)` once they are on disk.
    ///
    /// - Parameter commitIndex: Stored with the records, so that a restarted member knows which
    ///   entries it may apply.
    public mutating func append(_ append: Append, token: UInt64, commitIndex: UInt64) {
        guard !hasFailed else { return }
        self.commitIndex = max(self.commitIndex, commitIndex)
        if let newVote = append.vote {
            precondition(newVote.term >= vote.term, "the recorded term must not decrease")
            vote = newVote
            openBatchIfNeeded()
            queue[queue.count - 1].frame.append(vote: newVote)
            queue[queue.count - 1].vote = newVote
        }
        if let reset = append.reset {
            base = reset
            locations.removeAll()
            openBatchIfNeeded()
            queue[queue.count - 1].frame.append(reset: reset)
            for position in queue.indices { queue[position].entries = nil }
            queue[queue.count - 1].base = reset
            queue[queue.count - 1].lastIndex = reset.index
            queue[queue.count - 1].resets = true
            queue[queue.count - 1].highestEntry = 0
            queue[queue.count - 1].removableThrough = reset.index
        }
        if let truncation = append.truncation { truncate(to: truncation) }
        for entry in append.entries { self.append(entry) }
        if !queue.isEmpty { queue[queue.count - 1].commitIndex = self.commitIndex }
        finishAppend(token: token)
    }

    /// Advances the log's base. Segments entirely before it are released once the new base is
    /// durable. A durable snapshot must cover their entries.
    public mutating func compact(to newBase: LogBase) {
        guard !hasFailed, newBase.index > base.index else { return }
        base = newBase
        openBatchIfNeeded()
        queue[queue.count - 1].frame.append(compaction: newBase)
        queue[queue.count - 1].base = newBase
        queue[queue.count - 1].removableThrough = newBase.index
    }

    /// Condemns every segment that has held a record which was appended so far, so that no file keeps
    /// a copy of a purged value. Later records go to a new segment as soon as one is ready.
    public mutating func condemnEarlierRecords() {
        guard !hasFailed else { return }
        queue.append(OpenBatch(frame: BatchFrame(), condemnsEarlier: true))
    }

    /// Keeps enough obsolete segments for the log to grow by this much without allocating any.
    public mutating func expectGrowth(byteCount: Int) { supply.expectGrowth(byteCount: byteCount) }

    /// Writes an empty marker batch, whose sync watermark covers the last batch. Later corruption
    /// of that batch then cannot be mistaken for a torn write. Call this when the log has been
    /// idle.
    public mutating func writeMarker() {
        guard !hasFailed, wantsMarker else { return }
        hasUnmarkedBatch = false
        queue.append(OpenBatch(frame: BatchFrame()))
    }

    private mutating func openBatchIfNeeded() {
        // Avoid `queue.last`, which would copy the batch.
        if let last = queue.indices.last {
            let bytes: Int = queue[last].frame.payloadByteCount
            if bytes < settings.maxBatchPayloadBytes { return }
            let hasFew: Bool = (queue[last].entries?.count ?? 0) < Self.maxEntriesInOversizedBatch
            // The batch must still fit into a segment after its last entry is added.
            let limit: Int = min(3 * settings.maxBatchPayloadBytes, settings.segmentByteCount / 4)
            if hasFew, bytes < limit { return }
            Bound.batchBytes.reached()
        }
        queue.append(OpenBatch(frame: BatchFrame(expectedByteCount: expectedBatchByteCount)))
    }

    private mutating func truncate(to index: UInt64) {
        locations.truncate(to: index)
        for position in queue.indices {
            guard let entries = queue[position].entries else { continue }
            queue[position].entries =
                entries.lowerBound > index
                ? nil : entries.lowerBound...min(entries.upperBound, index)
        }
        openBatchIfNeeded()
        queue[queue.count - 1].frame.append(truncation: index)
        queue[queue.count - 1].lastIndex = index
    }

    private mutating func append(_ entry: borrowing LogEntry) {
        openBatchIfNeeded()
        queue[queue.count - 1].append(entry)
    }

    private mutating func finishAppend(token: UInt64) {
        if let last = queue.indices.last {
            queue[last].tokens.append(token)
        } else if isWriting {
            writingTokens.append(token)  // A barrier completes with the write in progress.
        } else {
            outputs.append(.durable(token: token))
        }
    }

    // MARK: - Full disk

    /// Retries allocating a segment. Call this periodically while `allocationError` is set, because
    /// the log cannot otherwise detect that an operator has freed disk space.
    public mutating func retryAllocation() { supply.retryAllocation() }

    /// Whether the log retains segments before the active one, which a snapshot would release.
    public var hasOlderSegments: Bool { locations.segmentCount > 1 }

    /// Returns how many bytes of entries, measured by `LogEntry.recordByteCount`, still fit into
    /// the active segment.
    ///
    /// - Parameter withReserve: Whether to include the last eighth of the segment. It is reserved
    ///   for what consensus must record while the disk is full: votes, a term's first entry and
    ///   membership changes.
    public func remainingEntryBytes(withReserve: Bool) -> Int {
        let whole = settings.segmentByteCount
        // Each batch has a header, a trailer and up to a sector of padding.
        let frame = LogFormat.sectorByteCount + settings.sectorByteCount
        let queued = queue.reduce(0) { $0 + settings.sectorEnd($1.frame.byteCount) }
        let left = whole - offset - queued - (withReserve ? 0 : whole / 8) - frame
        let batch = settings.maxBatchPayloadBytes
        return max(0, left) * batch / (batch + frame)
    }

    // MARK: - Reading back

    /// Requests entries that are no longer in memory. They must be durable.
    public mutating func read(_ range: ClosedRange<UInt64>, request: UInt64) {
        guard let found = locations.covering(range) else {
            outputs.append(.entriesGone(request: request))
            return
        }
        let steps = found.map { location in
            DiskStep.read(
                file: SegmentName.file(location.segment), offset: location.offset,
                byteCount: location.byteCount)
        }
        begin(
            steps, lane: .background,
            purpose: .read(request: request, range: range, expected: found))
    }

    // MARK: - Replacing segments

    /// The segments that recovery would read, apart from those that are being replaced.
    package var neededSegments: [StoredSegment] {
        let successor = StoredSegment(number: segment + 1, byteCount: settings.segmentByteCount)
        return (locations.storedSegments + (supply.isReady ? [successor] : []))
            .filter { $0.number > min(condemnedSegment ?? 0, segment) }
    }

    /// Whether a condemned record or a damaged segment may still be on disk.
    public var isReplacingSegments: Bool {
        condemnedSegment != nil || supply.isChangingFiles || queue.contains { $0.condemnsEarlier }
    }

    /// The lowest segment that should have a file, or nil while files are being removed.
    package var firstSegment: UInt64? { supply.isChangingFiles ? nil : locations.firstSegment }

    /// Removes the file of a segment that has left the log before.
    package mutating func remove(stray: UInt64) {
        supply.excludeFromReuse(through: stray)
        supply.release([stray])
    }

    /// Takes a damaged segment out of the log, with all earlier ones.
    public mutating func replace(segment damaged: UInt64) {
        guard !hasFailed else { return }
        // Whatever has damaged the active segment may have hit the one that takes its place.
        if damaged >= segment { supply.distrustSuccessor() }
        guard damaged <= segment else { return }
        condemn(through: damaged)
        // Segments are released when a batch is synced, and the log may be compacted already.
        if queue.isEmpty { queue.append(OpenBatch(frame: BatchFrame())) }
    }

    /// The last entry of the condemned segments, or nil if the log has none. The owner must compact the
    /// log through this entry. Until then, recovery would refuse a damaged log.
    public var lastCondemnedEntry: UInt64? {
        guard let condemnedSegment else { return nil }
        return min(locations.highestEntry(through: condemnedSegment), writtenLastIndex)
    }

    /// Whether the active segment is condemned and about to be left, so that `lastCondemnedEntry` may
    /// still rise.
    public var isLeavingSegment: Bool { segment <= condemnedSegment ?? 0 && !isDiskFull }

    private mutating func condemn(through last: UInt64) {
        condemnedSegment = max(condemnedSegment ?? 0, last)
        supply.excludeFromReuse(through: last)
    }

    // MARK: - Operations

    /// Starts pending work, and moves the outputs since the last call into `sink`.
    public mutating func drain(into sink: inout [LogOutput]) {
        startWriting()
        supplySegments()
        guard !outputs.isEmpty else { return }
        sink.append(contentsOf: outputs)
        outputs.removeAll(keepingCapacity: true)
    }

    /// Handles the completion of a disk operation.
    public mutating func completed(_ completion: DiskCompletion) {
        guard let purpose = inFlight.removeValue(forKey: completion.operation) else {
            preconditionFailure("received a completion for an unknown disk operation")
        }
        guard !hasFailed else { return }
        switch (purpose, completion.result) {
        case (.batch(let removableThrough), .success): batchSynced(removableThrough)
        case (.batch, .failure(let error)):
            // Nothing was written if the file was missing, so this is no retry of a failed write.
            guard error.kind == .missing, !isDirectoryLost, let steps = openingSteps.take() else {
                return fail(error)
            }
            outputs.append(.damaged(.disk(error)))
            begin(supply.recreation(of: segment) + steps, lane: .log, purpose: purpose)
        case (.supply(let task), let result):
            let wasDiskFull: Bool = isDiskFull
            do throws(DiskError) { try supply.completed(task, result) } catch { return fail(error) }
            if isDiskFull != wasDiskFull { outputs.append(.diskSpaceChanged) }
        case (.read(let request, let range, let expected), .success(let buffers)):
            finishRead(request, range: range, expected: expected, buffers: buffers)
        case (.read(let request, _, let expected), .failure(let error)):
            guard error.isLossOfData else { return fail(error) }
            readFailed(request, expected: expected, .disk(error))
        }
    }

    private mutating func fail(_ error: DiskError) {
        failure = .disk(error)
        outputs.append(.failed(.disk(error)))
    }

    private mutating func batchSynced(_ removableThrough: UInt64?) {
        isWriting = false
        isSegmentSynced = true
        openingSteps = nil
        locations.noteSynced(
            writingOffset..<offset, number: nextBatchNumber - 1,
            fileByteCount: segment >= firstOwnSegment ? settings.segmentByteCount : nil)
        // A condemned segment may still have been the active one when its compaction was synced.
        if let index = removableThrough ?? (condemnedSegment == nil ? nil : writtenBase.index) {
            releaseSegments(through: index)
        }
        for token in writingTokens { outputs.append(.durable(token: token)) }
        writingTokens.removeAll(keepingCapacity: true)
    }

    private mutating func readFailed(
        _ request: UInt64, expected: [BatchLocation], _ error: LogError
    ) {
        // A segment that was released while the read was queued is not damaged.
        if locations.holds(segment: expected[0].segment), let last = expected.last?.segment,
            last > condemnedSegment ?? 0
        {
            replace(segment: last)
            outputs.append(.damaged(error))
        }
        outputs.append(.entriesGone(request: request))
    }

    private mutating func finishRead(
        _ request: UInt64, range: ClosedRange<UInt64>, expected: [BatchLocation],
        buffers: [[UInt8]]
    ) {
        var entries: [LogEntry] = []
        for (location, buffer) in zip(expected, buffers) {
            guard
                let batch = BatchFrame.parse(buffer, at: 0, seed: seed(location.segment)),
                let records = try? batch.records(in: buffer)
            else {
                let error = LogError.corrupt(
                    file: SegmentName.file(location.segment), offset: location.offset,
                    reason: "a synced batch no longer matches its checksum")
                return readFailed(request, expected: expected, error)
            }
            for case .entry(let entry) in records
            where range.contains(entry.index) && location.entries.contains(entry.index) {
                // A batch may hold an entry, its truncation and its replacement.
                while let last = entries.last, last.index >= entry.index { entries.removeLast() }
                entries.append(entry)
            }
        }
        guard entries.count == range.count else {
            outputs.append(.entriesGone(request: request))
            return
        }
        outputs.append(.entries(request: request, entries))
    }

    private func seed(_ segment: UInt64) -> UInt32 {
        LogFormat.seed(segment: segment, directory: identity.directoryID)
    }

    private mutating func begin(_ steps: [DiskStep], lane: DiskLane, purpose: Purpose) {
        let operation = DiskOperation(id: nextOperationID, lane: lane, steps: steps)
        nextOperationID += 1
        inFlight[operation.id] = purpose
        outputs.append(.perform(operation))
    }

    /// Lets the supply remove obsolete segments, and prepare the next one before the log needs it.
    private mutating func supplySegments() {
        guard !hasFailed, supply.hasWork else { return }
        // The first batch after a start may not fit, and cannot sync the segment then.
        let isBlocked: Bool = !isWriting && !queue.isEmpty
        let state: SegmentSupply.ActiveState =
            isSegmentSynced ? .synced : isBlocked ? .unsynced : .awaitsFirstBatch
        guard let (steps, task) = supply.nextTask(active: segment, state) else { return }
        begin(steps, lane: .background, purpose: .supply(task))
    }

    private mutating func startWriting() {
        guard !hasFailed, !isWriting else { return }
        if queue.isEmpty {
            // An idle log needs a batch to leave its segment.
            guard isLeavingSegment, supply.isReady else { return }
            queue.append(OpenBatch(frame: BatchFrame()))
        } else if exchange(&queue[0].condemnsEarlier, with: false) {
            condemn(through: supply.isSuccessorRecycled ? segment + 1 : segment)
        }
        if offset + queue[0].frame.byteCount > settings.segmentByteCount {
            guard supply.isReady else { return }  // The next segment is being prepared.
            Bound.segmentBytes.reached()
            beginNextSegment()
        } else if isLeavingSegment, supply.isReady {
            beginNextSegment()
        }
        writeFirst()
    }

    private mutating func beginNextSegment() {
        let written: Int = offset - LogFormat.sectorByteCount
        supply.takeSegment(
            isWritingInBulk: segment >= firstOwnSegment
                && written > segmentEntryCount * settings.bulkEntryBytes)
        segmentEntryCount = 0
        segment += 1
        isSegmentSynced = false
        offset = LogFormat.sectorByteCount
        queue[0].frame.prependState(
            vote: writtenVote, base: writtenBase, lastIndex: writtenLastIndex)
    }

    private mutating func writeFirst() {
        var batch = queue.removeFirst()
        hasUnmarkedBatch = !batch.frame.isEmpty
        writtenVote = batch.vote ?? writtenVote
        writtenBase = batch.base ?? writtenBase
        writtenLastIndex = batch.lastIndex ?? writtenLastIndex
        let start = offset
        batch.frame.pad(
            to: settings.sectorEnd(start + batch.frame.byteCount) - start, repeating: writtenVote)
        let frame = batch.frame.seal(
            seed: segmentSeed, epoch: epoch, batchNumber: nextBatchNumber,
            syncedSegment: syncWatermark.segment, syncedOffset: UInt64(syncWatermark.offset),
            commitIndex: batch.commitIndex)
        precondition(
            start + frame.count <= settings.segmentByteCount,
            "the batch does not fit into its segment")
        if let entries = batch.entries {
            locations.add(
                BatchLocation(
                    segment: segment, offset: start, byteCount: frame.count,
                    entries: entries))
        }
        if batch.resets { locations.noteWrittenReset() }
        locations.noteWrite(segment: segment, highestEntry: batch.highestEntry)
        nextBatchNumber += 1
        segmentEntryCount += batch.entries?.count ?? 1
        expectedBatchByteCount = min(frame.count, Self.maxExpectedBatchByteCount)
        writtenByteCount += frame.count
        offset = start + frame.count
        syncWatermark = (segment, offset)
        isWriting = true
        writingTokens = batch.tokens
        writingOffset = start
        let file = segmentFile
        let steps: [DiskStep] = [
            .write(file: file, offset: start, bytes: frame), .sync(file: file),
        ]
        if !isSegmentSynced, segment >= firstOwnSegment { openingSteps = steps }
        begin(steps, lane: .log, purpose: .batch(removableThrough: batch.removableThrough))
    }

    /// Releases the segments whose entries are all at or before `index`, once the base that makes
    /// them obsolete is durable.
    private mutating func releaseSegments(through index: UInt64) {
        // Any higher entry has been truncated, and an idle log may never reach its index again.
        let covered: UInt64 = index >= writtenLastIndex ? .max : index
        supply.release(locations.removeSegments(through: covered, keeping: segment))
        if let last = condemnedSegment, !locations.holds(segment: last) { condemnedSegment = nil }
    }
}
