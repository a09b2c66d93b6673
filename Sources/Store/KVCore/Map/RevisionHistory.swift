import MartletBounds

/// The revision history: every change since the last compaction, in the order of application.
///
/// It consists of append-only chunks of references. Watches replay them, and compaction trims them
/// from the front. A key's versions are linked from the tree through `VersionStorage.previous`, so
/// there is no array per key.
struct RevisionHistory {
    /// A change, with the space that compacting it frees.
    struct Slot {
        let version: VersionStorage
        /// Logical bytes that all changes up to this one, since the store was made or restored,
        /// have superseded. Cumulative, so a compaction adjusts the quota without a walk.
        let reclaimedThrough: UInt64
    }

    /// A fixed number of consecutive changes.
    private final class Chunk {
        static let capacity = 1024
        @exclusivity(unchecked) var changes: ContiguousArray<Slot> = []
        /// The offsets of a full chunk's changes, sorted by key; empty until it has been searched
        /// often. Only the store's owner uses these two, never a fork.
        var byKey: [UInt16] = []
        var searchCount: Int = 0

        init(reserving count: Int) {
            changes.reserveCapacity(count)
        }
    }

    private var chunks: [Chunk] = []
    /// The number of the oldest retained change. Numbers only increase.
    private(set) var start = 0
    /// One more than the number of the newest change.
    private(set) var end = 0
    private var firstChunkNumber = 0

    /// Adds a change that supersedes `reclaiming` logical bytes.
    mutating func append(_ version: consuming VersionStorage, reclaiming: UInt64) {
        totalReclaimed += reclaiming
        if end == firstChunkNumber + chunks.count * Chunk.capacity {
            if !chunks.isEmpty { Bound.historyChunk.reached() }
            chunks.append(Chunk(reserving: chunks.isEmpty ? 16 : Chunk.capacity))
        }
        chunks[chunks.count - 1].changes.append(
            Slot(version: consume version, reclaimedThrough: totalReclaimed))
        end += 1
    }

    /// A history with the same changes, to which another thread may append while this one is
    /// neither appended to nor trimmed.
    func fork() -> RevisionHistory {
        var fork = self
        if let last = chunks.last {
            let own = Chunk(reserving: Chunk.capacity)
            own.changes += last.changes
            fork.chunks[chunks.count - 1] = own
        }
        return fork
    }

    /// The `reclaimedThrough` of the newest change.
    private(set) var totalReclaimed: UInt64 = 0
    /// The `reclaimedThrough` of the last trimmed change.
    private var dropped: UInt64 = 0

    /// The change with this number, which must be in `start..<end`.
    subscript(number: Int) -> Slot {
        precondition(number >= start && number < end)
        let offset = number - firstChunkNumber
        return chunks[offset / Chunk.capacity].changes[offset % Chunk.capacity]
    }

    /// The number of the first change at or after `revision`.
    func firstNumber(atOrAfter revision: Int64) -> Int {
        // Most callers need the last few changes, so the search widens from the end.
        var low = end
        var high = end
        var width = 1
        while low > start, self[low - 1].version.modRevision >= revision {
            high = low - 1
            low = max(start, low - width)
            width *= 4
        }
        return (low..<high).partitionPoint { self[$0].version.modRevision < revision }
    }

    /// Sorting a chunk costs about as much as scanning it this often.
    private static let scansPerSort: Int = 8

    /// Searches the rest of a change's chunk for the changes of a range. All watchers share the
    /// chunk's index, whatever they watch.
    ///
    /// - Returns: The end of the chunk, and the numbers in descending order, or nil for them if the
    ///   caller should scan.
    func search(
        _ range: KeyRange, after number: Int, work: inout Int
    ) -> (end: Int, numbers: [Int]?) {
        let first: Int = number - (number - firstChunkNumber) % Chunk.capacity
        let next: Int = first + Chunk.capacity
        guard first >= start, next <= end else { return (next, nil) }
        let chunk: Chunk = chunks[(first - firstChunkNumber) / Chunk.capacity]
        func key(_ offset: UInt16, _ test: (UnsafeRawBufferPointer) -> Bool) -> Bool {
            chunk.changes[Int(offset)].version.withKey(test)
        }
        chunk.searchCount += 1
        guard chunk.searchCount > Self.scansPerSort else { return (next, nil) }
        if chunk.byKey.isEmpty {
            work += Self.scansPerSort * Chunk.capacity
            chunk.byKey = (0..<UInt16(Chunk.capacity)).sorted { a, b in
                key(a) { a in key(b) { compareBytes(a, $0) < 0 } }
            }
        }
        let low: Int = range.start.withUnsafeBytes { start in
            chunk.byKey.partitionPoint { key($0) { compareBytes($0, start) < 0 } }
        }
        let matches: ArraySlice<UInt16> = chunk.byKey[low...].prefix(Self.denseChanges)
            .prefix { key($0, range.contains) }
        work += Chunk.capacity.trailingZeroBitCount + matches.count
        guard matches.count < Self.denseChanges else { return (next, nil) }
        return (next, matches.map { first + Int($0) }.filter { $0 > number }.sorted(by: >))
    }

    /// With this many changes of a range in a chunk, their events cost more than a scan.
    private static let denseChanges: Int = 64

    /// Logical bytes superseded by changes up to and including `revision`.
    func reclaimed(through revision: Int64) -> UInt64 {
        let number = firstNumber(atOrAfter: revision + 1)
        return number > start ? self[number - 1].reclaimedThrough : dropped
    }

    /// Returns the first revision up to which changes have superseded at least `bytes` logical
    /// bytes.
    func revision(reclaiming bytes: UInt64) -> Int64? {
        let low: Int = (start..<end).partitionPoint { self[$0].reclaimedThrough < bytes }
        return low < end ? self[low].version.modRevision : nil
    }

    /// Removes the oldest change and returns its version.
    mutating func removeFirst() -> VersionStorage {
        let change = self[start]
        dropped = change.reclaimedThrough
        // Clear the slot, because the chunk would otherwise retain up to 1,023 trimmed values.
        chunks[0].changes[start - firstChunkNumber] = Slot(
            version: trimmedVersion.storage, reclaimedThrough: 0)
        start += 1
        if start - firstChunkNumber == Chunk.capacity {
            // This moves only the chunk references, once per chunk.
            chunks.removeFirst()
            firstChunkNumber = start
        }
        return change.version
    }
}

/// The placeholder for a trimmed change in its chunk; never read.
private let trimmedVersion = KeyVersion(
    VersionStorage.make(
        createRevision: 0, modRevision: 0, version: 0, lease: 0, subRevision: 0, previous: nil,
        keyLength: 0, valueLength: 0, fill: { _ in }))
