import MartletRaftCore
import MartletReplica

/// Records when entries were appended to this member's log, synced, committed and applied.
///
/// It takes one sample in each turn of the loop that makes progress. Older samples are thinned out,
/// so older times are less precise.
struct EntryTimes {
    private struct Sample {
        var nanoseconds: UInt64
        var progress: LogProgress
    }

    static let capacity = 1_024
    /// Times are precise to their age divided by this number.
    private static let precision: UInt64 = 16

    private var samples: [Sample] = []

    /// - Parameter nanoseconds: The current time of the system clock.
    mutating func record(_ progress: LogProgress, at nanoseconds: UInt64) {
        if let last = samples.last, last.progress == progress { return }
        if samples.count == Self.capacity { thinOut(now: nanoseconds) }
        samples.append(Sample(nanoseconds: nanoseconds, progress: progress))
    }

    /// Drops samples that are closer together than a fraction of their age, which spaces them
    /// logarithmically.
    private mutating func thinOut(now: UInt64) {
        var kept = [samples[0]]
        kept.reserveCapacity(Self.capacity)
        for line in samples.dropFirst() {
            let gap = line.nanoseconds - kept[kept.count - 1].nanoseconds
            if gap >= (now - line.nanoseconds) / Self.precision { kept.append(line) }
        }
        // Even a century of samples thins out to 600.
        precondition(
            kept.count < Self.capacity, "thinning must reduce the samples below the capacity")
        samples = kept
    }

    /// Returns when an entry reached a stage, or nil if it has not or did so before the first
    /// sample.
    func time(
        _ index: LogIndex, _ stage: (LogProgress) -> LogIndex
    ) -> UInt64? {
        var place = samples.startIndex
        var end = samples.endIndex
        while place < end {
            let middle = (place + end) / 2
            if stage(samples[middle].progress) < index { place = middle + 1 } else { end = middle }
        }
        return place > 0 && place < samples.count ? samples[place].nanoseconds : nil
    }
}
