import KVCore
import MartletRaftCore

/// The settings of automatic compaction.
public struct HistorySettings: Equatable, Sendable {
    /// How much revision history is retained while there is enough space.
    public enum Retention: Equatable, Sendable {
        /// Retains all revisions.
        case everything
        /// Retains the revisions of this period.
        case microseconds(Microseconds)
        /// Retains this number of revisions.
        case revisions(Int64)
    }

    /// The retention set by `--auto-compaction-mode` and `--auto-compaction-retention`.
    public var retention = Retention.everything
    /// The period of recent history that survives a compaction for space, so that watchers and
    /// caches can resume. It is compacted only when writes would otherwise be rejected.
    public var sparedMicroseconds: Microseconds = 300_000_000
    /// The maximum interval between two compactions for retention.
    public var reviewMicroseconds: Microseconds = 300_000_000
    /// The logical size that fits into this member's memory. Above it, the member requests a
    /// compaction.
    public var memoryBudgetBytes = UInt64.max

    /// Creates settings that retain all history while there is space.
    public init() {}
}

/// Samples the revision over time, keeping a few dozen samples at most. Every member does this with
/// its own clock, so that a new leader already has the samples.
struct RevisionAges {
    /// The number of samples within the span.
    static let sampleCount: Microseconds = 30

    let span: Microseconds
    private var samples: [(time: Microseconds, revision: Int64)] = []

    init(span: Microseconds) { self.span = span }

    /// When the next sample is due.
    var nextSample: Microseconds {
        samples.last.map { $0.time + max(1, span / Self.sampleCount) } ?? 0
    }

    mutating func sample(_ revision: Int64, now: Microseconds) {
        guard now >= nextSample else { return }
        samples.append((now, revision))
        // Keep the newest sample that is older than the span, because `oldest` returns it.
        while samples.count > 1, samples[1].time + span <= now { samples.removeFirst() }
    }

    /// Returns the revision of one span ago, or nil if the samples do not reach back that far.
    func oldest(now: Microseconds) -> Int64? {
        guard let first = samples.first, first.time + span <= now else { return nil }
        return first.revision
    }
}

/// Decides when to compact automatically. The leader compacts revisions older than the retention
/// period, and the older half of the history before the quota would reject writes.
struct AutoCompactionPolicy {
    /// The percentage of the quota in use above which old history is compacted.
    private static let fullPercent: UInt64 = 80
    /// The percentage of the quota in use above which recent history is compacted too.
    private static let criticalPercent: UInt64 = 97

    let settings: HistorySettings
    private(set) var spared: RevisionAges
    private(set) var retained: RevisionAges?
    private var nextReview: Microseconds = 0
    /// When to next check a store that exceeds the memory budget.
    private(set) var nextMemoryReview: Microseconds = 0
    /// The last compaction requested for memory, and the time at which the request is considered
    /// lost.
    private var memoryRequest: (revision: Int64, retryAt: Microseconds) = (0, 0)
    private static let memoryReviewMicroseconds: Microseconds = 20_000
    /// Bytes of writes accepted while compacted history is still in memory.
    var bytesWhileTrimming: UInt64 = 0
    private static let minBytesWhileTrimming: UInt64 = 16 << 20

    init(_ settings: HistorySettings) {
        self.settings = settings
        spared = RevisionAges(span: settings.sparedMicroseconds)
        if case .microseconds(let span) = settings.retention { retained = RevisionAges(span: span) }
    }

    var nextSample: Microseconds { min(spared.nextSample, retained?.nextSample ?? .max) }

    mutating func sample(_ revision: Int64, now: Microseconds) {
        spared.sample(revision, now: now)
        retained?.sample(revision, now: now)
    }

    /// Returns the revision to compact to and the reason, or nil if no compaction is due.
    ///
    /// - Parameter bytes: The size of the writes that are about to be added.
    mutating func target(
        in store: borrowing Store, adding bytes: UInt64, now: Microseconds
    ) -> (Int64, Compaction.Reason)? {
        if let revision = targetForSpace(in: store, adding: bytes, now: now) {
            return (revision, .space)
        }
        // Compacting to revision 1 would free nothing.
        guard now >= nextReview, let revision = outdated(in: store, now: now),
            revision > max(1, store.compactedRevision)
        else { return nil }
        let span = retained?.span ?? .max
        nextReview = now + min(span, settings.reviewMicroseconds)
        return (revision, .retention)
    }

    /// The revision to compact to because this member's memory is short; nil if it is not, or if a
    /// compaction would free little.
    mutating func targetForMemory(
        in store: borrowing Store, now: Microseconds, retryAfter pause: Microseconds
    ) -> Int64? {
        let budget = settings.memoryBudgetBytes
        guard store.logicalBytes > budget, now >= nextMemoryReview else { return nil }
        nextMemoryReview = now + Self.memoryReviewMicroseconds
        guard store.historyBytes > budget / 10,
            store.compactedRevision >= memoryRequest.revision || now >= memoryRequest.retryAt
        else { return nil }
        let revision = store.revision(reclaiming: store.historyBytes / 2)
        memoryRequest = (revision, now + pause)
        return revision
    }

    /// Whether to admit a write during trimming. A snapshot in progress keeps compacted history in
    /// memory, so writes must not outrun it.
    mutating func admitWhileTrimming(_ byteCount: Int) -> Bool {
        guard bytesWhileTrimming < max(settings.memoryBudgetBytes / 2, Self.minBytesWhileTrimming)
        else { return false }
        bytesWhileTrimming += UInt64(byteCount)
        return true
    }

    private func outdated(in store: borrowing Store, now: Microseconds) -> Int64? {
        switch settings.retention {
        case .everything: nil
        case .microseconds: retained?.oldest(now: now)
        case .revisions(let count): store.revision - count
        }
    }

    private func targetForSpace(
        in store: borrowing Store, adding bytes: UInt64, now: Microseconds
    ) -> Int64? {
        // A rejected write is retried, and may need much more space than its request's size.
        let bytes: UInt64 = max(bytes, store.compactionMakesRoom ? store.waitingBytes : 0)
        let used = store.logicalBytes + bytes
        let quota = store.versionRecord.quotaBytes
        let history = store.historyBytes
        let isRefusing = used > quota / 100 * Self.criticalPercent || store.isFull
        guard history > 0, isRefusing || used > quota / 100 * Self.fullPercent,
            history >= quota / 10 || used > quota
        else { return nil }
        let excess = used > quota ? used - quota : 0
        let half = store.revision(reclaiming: max(history / 2, min(history, excess)))
        let revision = isRefusing ? half : min(half, spared.oldest(now: now) ?? 0)
        return revision > max(1, store.compactedRevision) ? revision : nil
    }
}

/// An automatic compaction that a member has requested.
public struct Compaction: Equatable, Sendable {
    /// The cause of an automatic compaction.
    public enum Reason: Equatable, Sendable {
        /// The history is older than the retention period.
        case retention
        /// The store is close to its quota.
        case space
        /// The member's memory limit is below the quota.
        case memory
    }
    /// The oldest revision that is retained.
    public var revision: Int64
    /// Why the compaction was requested.
    public var reason: Reason
    /// The store's logical size before the compaction.
    public var logicalBytes: UInt64
    /// The cluster's space quota.
    public var quotaBytes: UInt64
}
