/// The position at which writing resumes after recovery.
package struct LogTail: Equatable, Sendable {
    package var segment: UInt64
    package var offset: Int
    package var nextBatchNumber: UInt64
    /// The position up to which the log is known to be synced, usually the start of the last batch.
    var syncedSegment: UInt64
    var syncedOffset: Int
}

/// The state that recovery read from a directory's log.
public struct RecoveredLog: Sendable {
    /// The latest recorded term and vote.
    public internal(set) var vote: RecordedVote
    /// The log base, which precedes the first entry.
    public internal(set) var base: LogBase
    /// The consecutive entries after the base.
    public internal(set) var entries: [LogEntry]
    /// An index known to be committed; at most the last entry's.
    public internal(set) var commitIndex: UInt64
    /// The last entry that is known to be durable. Later entries are in the last batch. If its sync
    /// failed, the kernel may serve it from clean pages of the cache until a power loss ("Can
    /// Applications Recover from fsync Failures?", ATC '20).
    public internal(set) var durableIndex: UInt64
    /// Whether the last batch replaced the whole log.
    var lastBatchResets: Bool
    /// The file and offset of the torn batch that recovery discarded; nil after a clean stop.
    public internal(set) var tornTail: String?

    /// Index of the last entry, or of the base.
    public var lastIndex: UInt64 { entries.last?.index ?? base.index }

    package var epoch: UInt64
    package var tail: LogTail
    /// The number of the last segment file, which may be unused.
    var lastSegment: UInt64
    var locations: BatchIndex

    /// Returns the disk space of the batches that hold the entries after an index.
    public func byteCount(after index: UInt64) -> Int {
        locations.byteCount(of: index + 1..<max(index, lastIndex) + 1)
    }
}

/// Recovers a log, and distinguishes a torn write from corruption.
///
/// A batch that fails verification is *torn* if no later valid batch has a sync watermark beyond
/// it: it was never acknowledged, and is discarded. Otherwise it was synced and has since been
/// corrupted, and the member must not continue without it ("Protocol-Aware Recovery for
/// Consensus-Based Storage", FAST '18).
public enum LogRecovery {
    /// Creates a new log, and writes the identity file last. It replaces what a crash during an
    /// earlier initialization has left, but no log that has been used.
    public static func initialize(
        _ disk: inout some Disk, identity: DirectoryIdentity, base: LogBase,
        settings: DurableLogSettings
    ) throws(LogError) {
        try checkUnused(&disk, allowingSnapshot: base.index)
        do throws(DiskError) {
            try disk.remove(SegmentName.file(1))
            var frame = BatchFrame()
            // The recorded term must be at least the term of every entry.
            frame.appendState(vote: RecordedVote(term: base.term, vote: 0), base: base)
            let header = SegmentHeader(
                number: 1, epoch: 1, identity: identity,
                byteCount: UInt64(settings.segmentByteCount)
            ).encoded()
            let batch = frame.seal(
                seed: LogFormat.seed(segment: 1, directory: identity.directoryID), epoch: 1,
                batchNumber: 1, syncedSegment: 1, syncedOffset: 0, commitIndex: base.index)
            let file = SegmentName.file(1)
            try disk.create(file, byteCount: settings.segmentByteCount)
            try disk.write(file, offset: 0, bytes: header + batch)
            try disk.sync(file)
            try disk.syncDirectory()
        } catch {
            throw .disk(error)
        }
        try disk.replace(DirectoryIdentity.file, with: identity.encoded())
    }

    /// Throws if a directory without an identity file has data: a snapshot, or more of a log than
    /// `initialize` writes.
    ///
    /// - Parameter allowed: The index of a snapshot that the caller has just written.
    public static func checkUnused(
        _ disk: inout some Disk, allowingSnapshot allowed: UInt64? = nil
    ) throws(LogError) {
        let files: [String]
        do throws(DiskError) { files = try disk.list() } catch { throw .disk(error) }
        var evidence: String? = files.first { file in
            SegmentName.number(file).map { $0 != 1 }
                ?? SnapshotName.index(file).map { $0 != allowed } ?? false
        }
        if evidence == nil, let bytes = try disk.contents(of: SegmentName.file(1)),
            stride(from: 0, to: bytes.count, by: LogFormat.sectorByteCount)
                .contains(where: { BatchFrame.batchNumber(in: bytes, at: $0) ?? 0 > 1 })
        {
            evidence = SegmentName.file(1)
        }
        guard let evidence else { return }
        throw .missing(
            file: DirectoryIdentity.file, reason: "the directory has a member's data in \(evidence)"
        )
    }

    /// Reads the log of a directory whose identity is known.
    public static func open(
        _ disk: inout some Disk, identity: DirectoryIdentity
    ) throws(LogError) -> RecoveredLog {
        let numbers = try segmentNumbers(&disk)
        var scan = Scan(identity: identity, segments: numbers[0]...numbers[numbers.count - 1])
        // Reuse one buffer for all segments, because faulting in new pages takes as long as
        // reading.
        var bytes: [UInt8] = []
        for (position, number) in numbers.enumerated() {
            try read(SegmentName.file(number), into: &bytes, &disk)
            switch try scan.segment(number, bytes: bytes) {
            case .used:
                continue
            case .blank:
                for later in numbers[(position + 1)...] {
                    try read(SegmentName.file(later), into: &bytes, &disk)
                    if later == number + 1 { try scan.expectUnused(number, successor: bytes) }
                    try scan.expectNothing(in: later, bytes: bytes)
                }
                return try scan.finish()
            }
        }
        return try scan.finish()
    }

    private static func segmentNumbers(_ disk: inout some Disk) throws(LogError) -> [UInt64] {
        let files: [String]
        do throws(DiskError) { files = try disk.list() } catch { throw .disk(error) }
        let numbers = files.compactMap(SegmentName.number).sorted()
        guard let first = numbers.first else {
            throw .missing(
                file: SegmentName.file(1), reason: "the directory has an identity file but no log")
        }
        for (position, number) in numbers.enumerated() where number != first &+ UInt64(position) {
            throw .missing(
                file: SegmentName.file(first &+ UInt64(position)),
                reason: "later segments of the log exist")
        }
        return numbers
    }

    private static func read(
        _ file: String, into bytes: inout [UInt8], _ disk: inout some Disk
    ) throws(LogError) {
        do throws(DiskError) {
            let size = try disk.byteCount(of: file) ?? 0
            try disk.read(file, offset: 0, byteCount: size, into: &bytes)
        } catch {
            throw .disk(error)
        }
    }
}

/// Scans the segments in order and replays their records.
private struct Scan {
    enum SegmentResult {
        case used
        case blank
    }

    let identity: DirectoryIdentity
    /// The numbers of all segment files.
    let segments: ClosedRange<UInt64>
    private var vote = RecordedVote(term: 0, vote: 0)
    private var base: LogBase?
    private var entries: [LogEntry] = []
    /// An index that the log has reached, although the segments so far lack the entry.
    private var absentIndex: UInt64 = 0
    private var commitIndex: UInt64 = 0
    private var epoch: UInt64 = 0
    private var nextBatchNumber: UInt64?
    private var durableIndex: UInt64 = 0
    private var lastBatchResets = false
    private var locations = BatchIndex()
    /// The segments scanned since the last valid batch. They hold no batch, but must be released
    /// with the others so that the remaining log has no gaps.
    private var emptySegments: [UInt64] = []
    /// The end of the last valid batch.
    private var end: (segment: UInt64, offset: Int) = (0, 0)
    /// The sync watermark of the last valid batch, usually that batch's start. If the batch opened
    /// an epoch, its own sync may have failed too, so the preceding batch is not known to be
    /// durable.
    private var syncWatermark: (segment: UInt64, offset: Int) = (0, 0)
    /// The start of data that failed verification, as long as no valid batch has been found after
    /// it.
    private var suspect: (segment: UInt64, offset: Int)?
    /// The number of sectors between the last valid batch and the current segment.
    private var skippedSectors = 0
    private var tornTail: String?
    /// The epoch of the last segment's first batch, if a release up to 0.10.0 wrote that.
    private var oldReleaseEpoch: UInt64?

    init(identity: DirectoryIdentity, segments: ClosedRange<UInt64>) {
        self.identity = identity
        self.segments = segments
    }

    mutating func segment(_ number: UInt64, bytes: [UInt8]) throws(LogError) -> SegmentResult {
        let file = SegmentName.file(number)
        let seed = LogFormat.seed(segment: number, directory: identity.directoryID)
        let header: SegmentHeader
        switch SegmentHeader.parse(bytes) {
        case .blank:
            try expectNoBatch(in: number, bytes: bytes)
            return .blank
        case .otherVersion(let version):
            throw .unsupportedVersion(
                file: file, found: version, supported: LogFormat.version)
        case .invalid:
            try expectNoBatch(in: number, bytes: bytes)
            tornTail = "\(file) at byte 0"
            return .blank
        case .header(let found):
            header = found
            guard header.identity == identity else {
                throw .foreign(
                    file: file, reason: "the segment belongs to another member or directory")
            }
            if header.number < number {
                // The segment was renamed for recycling, but still has its old header.
                try expectNoBatch(in: number, bytes: bytes)
                return .blank
            }
            guard header.number == number, number <= LogFormat.maxNumber else {
                throw .corrupt(
                    file: file, offset: 0, reason: "its header has segment number \(header.number)")
            }
            guard UInt64(bytes.count) == header.byteCount else {
                throw .corrupt(
                    file: file, offset: bytes.count,
                    reason:
                        "it has \(bytes.count) bytes, but its header declares \(header.byteCount)")
            }
        }
        emptySegments.append(number)
        var offset = LogFormat.sectorByteCount
        while let next = nextBatch(in: bytes, of: header, from: offset, seed: seed) {
            // The previous segment ended early only because the next batch did not fit.
            suspect = nil
            skippedSectors = 0
            let batch = next.batch
            offset = next.offset
            try replay(batch, in: bytes, segment: number, offset: offset)
            let claimed = batch.syncWatermark
            syncWatermark = claimed < (number, offset) ? claimed : (number, offset)
            offset += batch.byteCount
            end = (number, offset)
        }
        try checkSegmentTail(in: number, bytes: bytes, from: offset)
        return .used
    }

    /// Returns the batch at an offset, or a later batch that repeats the one that was lost there.
    private func nextBatch(
        in bytes: [UInt8], of segment: SegmentHeader, from offset: Int, seed: UInt32
    ) -> (batch: BatchFrame.Parsed, offset: Int)? {
        if let batch = BatchFrame.parse(bytes, at: offset, seed: seed), follows(batch) {
            return (batch, offset)
        }
        return firstBatch(in: bytes, from: offset, seed: seed) { repeats($0, in: segment) }
    }

    /// Returns the first sector-aligned batch at or after an offset that satisfies a condition.
    ///
    /// Stale batches in a recycled segment have lower numbers and are skipped without computing
    /// their checksums. Each batch occupies at least one sector, so a candidate's number can exceed
    /// the expected one by at most the sectors skipped. A client that stores imitation batch
    /// headers must guess these numbers, and can at worst slow down a restart.
    private func firstBatch(
        in bytes: [UInt8], from first: Int, seed: UInt32,
        where isWanted: (BatchFrame.Parsed) -> Bool
    ) -> (batch: BatchFrame.Parsed, offset: Int)? {
        var sectors = skippedSectors
        for offset in stride(from: first, to: bytes.count, by: LogFormat.sectorByteCount) {
            defer { sectors += 1 }
            guard let number = BatchFrame.batchNumber(in: bytes, at: offset) else { continue }
            if let expected = nextBatchNumber,
                number < expected || number - expected > UInt64(sectors)
            {
                continue
            }
            if let batch = BatchFrame.parse(bytes, at: offset, seed: seed), isWanted(batch) {
                return (batch, offset)
            }
        }
        return nil
    }

    private func follows(_ batch: BatchFrame.Parsed) -> Bool {
        guard let expected = nextBatchNumber else { return true }
        return batch.batchNumber == expected && batch.epoch >= epoch
    }

    /// Returns whether a batch opens an epoch. Such a batch repeats everything after its sync
    /// watermark, so nothing is lost if the original never reached the disk.
    private func repeats(_ batch: BatchFrame.Parsed, in segment: SegmentHeader) -> Bool {
        guard let expected = nextBatchNumber else {
            // The earlier segments were removed after they became obsolete.
            return batch.epoch > segment.epoch && batch.syncedSegment < segment.number
        }
        return batch.batchNumber > expected && batch.epoch > epoch
            && batch.syncWatermark <= end
    }

    /// Checks the rest of a segment: only a torn batch may follow the last valid one.
    private mutating func checkSegmentTail(
        in number: UInt64, bytes: [UInt8], from offset: Int
    ) throws(LogError) {
        suspect = (number, offset)
        try expectNothing(in: number, bytes: bytes, from: offset)
        // Data without the next batch number is stale content of a recycled segment, not a torn
        // write.
        if let found = BatchFrame.batchNumber(in: bytes, at: offset), found == nextBatchNumber {
            tornTail = "\(SegmentName.file(number)) at byte \(offset)"
        }
    }

    /// Checks that a segment with an invalid header is empty, which means that the header is torn.
    /// Any valid batch proves that the header was synced and later corrupted.
    private mutating func expectNoBatch(in number: UInt64, bytes: [UInt8]) throws(LogError) {
        let seed = LogFormat.seed(segment: number, directory: identity.directoryID)
        guard let found = firstBatch(in: bytes, from: 0, seed: seed, where: { _ in true }) else {
            skippedSectors += bytes.count / LogFormat.sectorByteCount
            return
        }
        throw .corrupt(
            file: SegmentName.file(number), offset: 0,
            reason: """
                the segment header does not match its checksum, but batch \
                \(found.batch.batchNumber) was written after it was synced
                """)
    }

    /// Checks that a segment without a valid header has never been used, although it has a successor.
    ///
    /// `SegmentSupply` leaves no such segment. Releases up to 0.10.0 kept several unused ones, and
    /// prepared them again after a start; the successor is then older than the log's last batch,
    /// unless that start wrote no batch. Only such a release can then continue, but it takes a lost
    /// segment for an unused one. The error therefore names it only if a single run of it began the
    /// last segment, wrote the last batch and prepared the successor, which is still empty.
    func expectUnused(_ number: UInt64, successor: [UInt8]) throws(LogError) {
        var reason = "it has lost its header, which was synced before the next segment was created"
        if case .header(let header) = SegmentHeader.parse(successor), header.number == number + 1 {
            if header.epoch < epoch { return }
            let seed = LogFormat.seed(segment: number + 1, directory: identity.directoryID)
            if header.epoch == epoch, oldReleaseEpoch == epoch,
                BatchFrame.parse(successor, at: LogFormat.sectorByteCount, seed: seed) == nil
            {
                reason += """
                     (if 0.10.0 was stopped just after its start, and nobody has touched the file, \
                    the data is whole: run 0.10.0 until it answers a request, and upgrade again)
                    """
            }
        }
        throw .corrupt(file: SegmentName.file(number), offset: 0, reason: reason)
    }

    /// Throws if a valid batch in this region proves that the preceding invalid data had been
    /// synced, and is therefore corrupt.
    mutating func expectNothing(
        in number: UInt64, bytes: [UInt8], from first: Int = 0
    ) throws(LogError) {
        let seed = LogFormat.seed(segment: number, directory: identity.directoryID)
        let found = firstBatch(in: bytes, from: first, seed: seed) {
            $0.epoch >= epoch && provesCorruption($0)
        }
        guard let found else {
            skippedSectors += (bytes.count - first) / LogFormat.sectorByteCount
            return
        }
        let place = suspect ?? (number, first)
        throw .corrupt(
            file: SegmentName.file(place.segment), offset: place.offset,
            reason: """
                the batch does not match its checksum, but batch \(found.batch.batchNumber) \
                in \(SegmentName.file(number)) was written after it was synced
                """)
    }

    /// Returns whether the batch's sync watermark is beyond the end of the last valid batch.
    private func provesCorruption(_ batch: BatchFrame.Parsed) -> Bool {
        (batch.syncedSegment, batch.syncedOffset) > (end.segment, UInt64(end.offset))
    }

    private mutating func replay(
        _ batch: BatchFrame.Parsed, in bytes: [UInt8], segment: UInt64, offset: Int
    ) throws(LogError) {
        let file = SegmentName.file(segment)
        guard let records = try? batch.records(in: bytes),
            max(batch.batchNumber, batch.epoch) <= LogFormat.maxNumber,
            records.allSatisfy({ $0.largestNumber <= LogFormat.maxNumber })
        else {
            throw .corrupt(file: file, offset: offset, reason: "the batch has a malformed record")
        }
        if offset == LogFormat.sectorByteCount {
            // Later releases follow the vote and the base with a truncation; see `prependState`.
            oldReleaseEpoch = batch.epoch
            if records.count > 2, case .truncation = records[2] { oldReleaseEpoch = nil }
        }
        var range: ClosedRange<UInt64>?
        var highestEntry: UInt64 = 0
        durableIndex = entries.last?.index ?? base?.index ?? 0
        lastBatchResets = false
        for record in records {
            switch record {
            case .vote(let recorded):
                guard recorded.term >= vote.term else {
                    throw .corrupt(
                        file: file, offset: offset,
                        reason: "term \(recorded.term) follows term \(vote.term)")
                }
                vote = recorded
            case .truncation(let index):
                durableIndex = min(durableIndex, index)
                while let last = entries.last, last.index > index { entries.removeLast() }
                if entries.isEmpty { absentIndex = index }
                locations.truncate(to: index)
                range = range.flatMap { $0.lowerBound > index ? nil : $0.clamped(to: 0...index) }
            case .entry(let entry):
                guard entry.index > 0 else {
                    throw .corrupt(file: file, offset: offset, reason: "an entry has index 0")
                }
                if let last = entries.last, entry.index != last.index + 1 {
                    throw .corrupt(
                        file: file, offset: offset,
                        reason: "entry \(entry.index) follows entry \(last.index)")
                }
                entries.append(entry)
                highestEntry = max(highestEntry, entry.index)
                range = (range?.lowerBound ?? entry.index)...entry.index
            case .compaction(let newBase):
                let compactedIndex = base?.index ?? 0
                if newBase.index >= compactedIndex { base = newBase }
                dropEntries(through: newBase.index)
            case .reset(let newBase):
                lastBatchResets = true
                durableIndex = newBase.index
                base = newBase
                entries.removeAll()
                absentIndex = 0
                locations.removeAll()
                locations.noteWrittenReset()
                highestEntry = 0
                range = nil
            }
        }
        if let range {
            locations.add(
                BatchLocation(
                    segment: segment, offset: offset, byteCount: batch.byteCount, entries: range))
        }
        for number in emptySegments { locations.noteWrite(segment: number, highestEntry: 0) }
        emptySegments.removeAll()
        locations.noteWrite(segment: segment, highestEntry: highestEntry)
        locations.noteSynced(
            offset..<offset + batch.byteCount, number: batch.batchNumber, fileByteCount: bytes.count
        )
        commitIndex = max(commitIndex, batch.commitIndex)
        epoch = batch.epoch
        nextBatchNumber = batch.batchNumber + 1
    }

    private mutating func dropEntries(through index: UInt64) {
        let kept = entries.firstIndex { $0.index > index } ?? entries.count
        if kept > 0 { entries.removeFirst(kept) }
    }

    func finish() throws(LogError) -> RecoveredLog {
        guard let base, let nextBatchNumber else {
            throw lostBeginning("the log's first segment holds no batch")
        }
        let firstIndex: UInt64 = entries.first?.index ?? max(absentIndex, base.index) + 1
        guard firstIndex == base.index + 1 else {
            throw lostBeginning(
                "the log begins at entry \(firstIndex), but its base is \(base.index)")
        }
        let tail = LogTail(
            segment: end.segment, offset: end.offset, nextBatchNumber: nextBatchNumber,
            syncedSegment: syncWatermark.segment, syncedOffset: syncWatermark.offset)
        return RecoveredLog(
            vote: vote, base: base, entries: entries,
            commitIndex: min(commitIndex, entries.last?.index ?? base.index),
            durableIndex: max(durableIndex, base.index), lastBatchResets: lastBatchResets,
            tornTail: tornTail, epoch: epoch, tail: tail, lastSegment: segments.upperBound,
            locations: locations)
    }

    private func lostBeginning(_ reason: String) -> LogError {
        let first: UInt64 = segments.lowerBound
        return first > 1
            ? .missing(file: SegmentName.file(first - 1), reason: reason)
            : .corrupt(file: SegmentName.file(first), offset: 0, reason: reason)
    }
}
