import MartletBounds

/// Prepares the segment that follows the active one, and takes obsolete segments out of the log.
///
/// Invariant: a segment gets a successor only once a batch is durable in it, and its header is never
/// written again. So only the last file of a log can lack a valid header after a crash, and recovery
/// knows that any other such file has lost data.
struct SegmentSupply {
    /// A disk operation. Only one runs at a time, because a removal that succeeded after a failed
    /// one would leave a gap in the log.
    enum Task {
        case allocate
        case recycle
        case retire(obsolete: [UInt64], kept: [UInt64])
    }

    /// What is known to be durable in the active segment.
    enum ActiveState {
        /// A batch of this process.
        case synced
        /// Nothing yet, but a batch is being written.
        case awaitsFirstBatch
        /// Nothing: the segment was recovered, and has no room for a batch.
        case unsynced
    }

    private let settings: DurableLogSettings
    private let identity: DirectoryIdentity
    private let epoch: UInt64
    /// Whether the successor of the active segment is prepared.
    private(set) var isReady: Bool = false
    /// Whether that successor has, or is about to get, the stale contents of an obsolete segment.
    private(set) var isSuccessorRecycled: Bool = false
    /// Whether the successor's file must be removed and prepared again.
    private var isSuccessorSuspect: Bool = false
    /// See `DurableLog.allocationError`.
    private(set) var allocationError: DiskError?
    /// Whether to retry allocating a segment although the last attempt found the disk full.
    private var shouldRetryAllocation: Bool = false
    private var isBusy: Bool = false
    /// Whether the last full segment had such large entries that zero-filling a new one would cost
    /// more than it saves.
    private var isWritingInBulk: Bool = false
    /// The segments that will leave the log, in ascending order.
    private var obsolete: [UInt64] = []
    private var reserve: SegmentReserve = .init()
    /// The number of segments that the log is expected to fill before the next compaction.
    private var expectedSegments: Int = 0
    /// Earlier segments are not recycled, because they may have another size or be condemned.
    private var firstReusable: UInt64
    /// The steps that precede the next preparation.
    private var cleanUp: [DiskStep]

    init(
        continuing recovered: RecoveredLog, identity: DirectoryIdentity, epoch: UInt64,
        settings: DurableLogSettings
    ) {
        self.settings = settings
        self.identity = identity
        self.epoch = epoch
        firstReusable = recovered.tail.segment + 1
        // The successor is prepared again, so it must be the last file. A killed process may not
        // have synced its own removals.
        cleanUp = [.syncDirectory]
        for number in stride(from: recovered.lastSegment, to: firstReusable, by: -1) {
            cleanUp += [.remove(file: SegmentName.file(number)), .syncDirectory]
        }
    }

    /// It matches the case, because comparing an error with nil copies it.
    var isDiskFull: Bool { if case .some = allocationError { true } else { false } }

    /// Whether `nextTask` may return one.
    var hasWork: Bool {
        !isBusy && (!isReady || hasSegmentsToRetire)
    }

    /// Whether a file may still be removed or rewritten.
    var isChangingFiles: Bool { isBusy || hasSegmentsToRetire || isSuccessorSuspect }

    private var hasSegmentsToRetire: Bool {
        !obsolete.isEmpty || reserve.count > reserveCapacity
            || reserve.hasAny(before: firstReusable)
    }

    private var reserveCapacity: Int {
        max(expectedSegments - settings.maxReadySegments, 0) + max(settings.maxReadySegments - 1, 0)
            + (isReady ? 0 : 1)
    }

    mutating func expectGrowth(byteCount: Int) {
        expectedSegments = (byteCount + settings.segmentByteCount - 1) / settings.segmentByteCount
    }

    mutating func retryAllocation() { shouldRetryAllocation = isDiskFull }

    /// Records that the prepared segment has become the active one.
    mutating func takeSegment(isWritingInBulk: Bool) {
        isReady = false
        isSuccessorRecycled = false
        self.isWritingInBulk = isWritingInBulk
    }

    /// Prepares the successor again, because something may have damaged it.
    mutating func distrustSuccessor() {
        isReady = false
        isSuccessorSuspect = true
    }

    /// Takes over the log's oldest segments. Some are recycled, because zero-filling every new
    /// segment takes as much disk bandwidth as the log itself.
    mutating func release(_ segments: [UInt64]) { obsolete += segments }

    mutating func excludeFromReuse(through segment: UInt64) {
        firstReusable = max(firstReusable, segment + 1)
    }

    /// Returns the next operation, if one can start.
    mutating func nextTask(active: UInt64, _ state: ActiveState) -> ([DiskStep], Task)? {
        guard !isBusy else { return nil }
        if exchange(&isSuccessorSuspect, with: false) {
            // Without the removal, the disk could write through a descriptor of a deleted file.
            cleanUp += [.remove(file: SegmentName.file(active + 1)), .syncDirectory]
        }
        // Recycling needs no free disk space, and an obsolete segment is about to allow it.
        let mayAllocate: Bool = obsolete.isEmpty && (!isDiskFull || shouldRetryAllocation)
        if !isReady, state != .awaitsFirstBatch, !reserve.hasAny(before: firstReusable),
            !reserve.isEmpty || mayAllocate
        {
            isBusy = true
            shouldRetryAllocation = false
            let sync: [DiskStep] = state == .synced ? [] : [.sync(file: SegmentName.file(active))]
            let (steps, task) = prepare(active + 1)
            return (sync + cleanUp + steps, task)
        }
        guard hasSegmentsToRetire else { return nil }
        isBusy = true
        let (steps, kept) = reserve.retire(
            obsolete, firstReusable: firstReusable, capacity: reserveCapacity)
        if obsolete.count(where: { $0 >= firstReusable }) > kept.count {
            Bound.readySegments.reached()
        }
        defer { obsolete = [] }
        return (steps, .retire(obsolete: obsolete, kept: kept))
    }

    /// Returns the steps that create a prepared segment again, after something has deleted it.
    func recreation(of number: UInt64) -> [DiskStep] {
        [.create(file: SegmentName.file(number), byteCount: settings.segmentByteCount)]
            + heading(number)
    }

    private func heading(_ number: UInt64) -> [DiskStep] {
        let file: String = SegmentName.file(number)
        let header = SegmentHeader(
            number: number, epoch: epoch, identity: identity,
            byteCount: UInt64(settings.segmentByteCount))
        // Sync the rename before writing the header. Otherwise a crash could leave a recycled file
        // with its old name and the new segment's header. Sync the header before the first batch:
        // if that batch's sync fails, it is written again, and recovery needs the header to find it.
        return [
            .syncDirectory, .write(file: file, offset: 0, bytes: header.encoded()),
            .sync(file: file),
        ]
    }

    private mutating func prepare(_ number: UInt64) -> ([DiskStep], Task) {
        let file: String = SegmentName.file(number)
        let size: Int = settings.segmentByteCount
        let heading: [DiskStep] = heading(number)
        isSuccessorRecycled = !reserve.isEmpty
        guard reserve.isEmpty else {
            // The read fails if something has shortened the temporary file.
            let recycling: [DiskStep] = [
                .rename(file: reserve.take(), to: file),
                .read(file: file, offset: size - 1, byteCount: 1),
            ]
            return (recycling + heading, .recycle)
        }
        let allocation: DiskStep =
            isWritingInBulk
            ? .allocate(file: file, byteCount: size) : .create(file: file, byteCount: size)
        return ([allocation] + heading, .allocate)
    }

    /// Handles the result of an operation, and throws if the log must stop.
    mutating func completed(_ task: Task, _ result: Result<[[UInt8]], DiskError>) throws(DiskError)
    {
        isBusy = false
        switch (task, result) {
        case (.allocate, .success), (.recycle, .success):
            isReady = !isSuccessorSuspect
            allocationError = nil
            cleanUp = []
        case (.retire(_, let kept), .success):
            reserve.add(kept)
            retryAllocation()
        case (.allocate, .failure(let error)):
            // The segment has no data yet; the next attempt recreates it.
            guard error.kind == .noSpace else { throw error }
            allocationError = error
        case (.recycle, .failure(let error)):
            // Something has deleted or shortened the file; the next attempt takes another.
            guard error.kind == .missing || error.kind == .tooShort else { throw error }
            retryAllocation()
        case (.retire(let segments, let kept), .failure(let error)):
            // Something has deleted a segment that was to be renamed. Remove the others.
            guard error.kind == .missing, let last = kept.last else { throw error }
            reserve.add(kept)
            obsolete = segments + obsolete
            excludeFromReuse(through: last)
        }
    }
}
