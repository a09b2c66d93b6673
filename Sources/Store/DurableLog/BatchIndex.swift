/// The position of a batch on disk, and the range of its entries that have not been truncated.
struct BatchLocation: Equatable, Sendable {
    var segment: UInt64
    var offset: Int
    var byteCount: Int
    var entries: ClosedRange<UInt64>
}

/// Maps entries to their batches, in ascending order, and tracks which segments are still needed.
///
/// The batch list reflects appends: a truncation or reset drops the affected entries immediately.
/// The segment list reflects writes: until a truncation or reset is on disk, recovery finds the
/// earlier entries and needs all of them.
struct BatchIndex {
    private struct Segment {
        var stored: StoredSegment
        var number: UInt64 { stored.number }
        /// The highest entry written to the segment, even if truncated later; 0 if recovery needs
        /// none of its entries.
        var highestEntry: UInt64
    }
    private var batches: [BatchLocation] = []
    private var segments: [Segment] = []
    /// The number of segments that recovery needs, including the active one.
    var segmentCount: Int { segments.count }

    var firstSegment: UInt64? { segments.first?.number }

    /// Those segments, in ascending order.
    var storedSegments: [StoredSegment] { segments.map(\.stored) }

    /// Whether recovery needs a segment that has been written.
    func holds(segment number: UInt64) -> Bool { number >= firstSegment ?? .max }

    /// Returns the highest entry that recovery needs from the segments up to this one.
    func highestEntry(through number: UInt64) -> UInt64 {
        segments.prefix { $0.number <= number }.map(\.highestEntry).max() ?? 0
    }

    /// Returns the size of the batches that hold any of these entries.
    func byteCount(of range: Range<UInt64>) -> Int {
        batches.reduce(0) { $0 + (range.overlaps($1.entries) ? $1.byteCount : 0) }
    }

    /// Records that a batch was written to a segment.
    ///
    /// - Parameter highestEntry: The batch's highest entry, or 0 if it has none.
    mutating func noteWrite(segment number: UInt64, highestEntry: UInt64) {
        // Avoid `segments.last`, which would copy the segment.
        if let last = segments.indices.last, segments[last].number == number {
            segments[last].highestEntry = max(segments[last].highestEntry, highestEntry)
        } else {
            segments.append(
                Segment(stored: StoredSegment(number: number), highestEntry: highestEntry))
        }
    }

    /// Records that the batch of the last `noteWrite` is on disk, at this range of its segment.
    mutating func noteSynced(_ batch: Range<Int>, number: UInt64, fileByteCount: Int?) {
        segments[segments.count - 1].stored.add(batch: batch, number: number)
        if let fileByteCount { segments[segments.count - 1].stored.byteCount = fileByteCount }
    }

    /// Records that a reset was written. Once it is durable, no earlier entry is needed.
    mutating func noteWrittenReset() {
        for position in segments.indices { segments[position].highestEntry = 0 }
    }

    mutating func add(_ location: BatchLocation) {
        truncate(to: location.entries.lowerBound - 1)
        batches.append(location)
    }

    mutating func truncate(to index: UInt64) {
        while let last = batches.last, last.entries.upperBound > index {
            if last.entries.lowerBound > index {
                batches.removeLast()
            } else {
                batches[batches.count - 1].entries = last.entries.lowerBound...index
            }
        }
    }

    mutating func removeAll() { batches.removeAll() }

    /// Returns the batches that cover a range of entries, or nil if any entry is no longer in the
    /// log.
    func covering(_ range: ClosedRange<UInt64>) -> [BatchLocation]? {
        var low = 0
        var high = batches.count
        while low < high {
            let middle = (low + high) / 2
            if batches[middle].entries.upperBound < range.lowerBound {
                low = middle + 1
            } else {
                high = middle
            }
        }
        var found: [BatchLocation] = []
        var next = range.lowerBound
        while next <= range.upperBound {
            guard low < batches.count, batches[low].entries.contains(next) else { return nil }
            found.append(batches[low])
            next = batches[low].entries.upperBound + 1
            low += 1
        }
        return found
    }

    /// Drops the entries up to `index`, and removes and returns the segments that have no later
    /// entry.
    mutating func removeSegments(through index: UInt64, keeping current: UInt64) -> [UInt64] {
        batches.removeFirst(
            batches.firstIndex { $0.entries.upperBound > index } ?? batches.count)
        let kept =
            segments.firstIndex { $0.number >= current || $0.highestEntry > index }
            ?? segments.count
        let removable = segments[..<kept].map(\.number)
        segments.removeFirst(kept)
        return removable
    }
}
