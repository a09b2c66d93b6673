import FoundationEssentials
import KVClient
import KVRollouts
import MartletSettings

/// The wait until a reader fails with a rollout's staged values, or all selected ones have applied them.
///
/// It needs at least one, because a rollout that reaches nobody tests nothing. A pending reader whose
/// status disappears stays pending, because the values may have crashed it. If another operator ends the
/// rollout, the stable values show whether it was promoted.
package struct CanaryWait: Wait {
    /// The rollout when it was last seen.
    package private(set) var entry: StoredRollout
    package private(set) var canaries: RolloutProgress
    private let store: any KeyStore
    /// Whether the staged values need no test by the readers that they affect.
    private let isHarmless: (StoredRollout) async -> Bool
    /// The readers that were done before the last look, so that they may have crashed since.
    private var doneEarlier: Set<RolloutProgress.Reader>
    /// For the processes that share a name. `canaries` awaits the other readers.
    private var departures: Departures = Departures()
    private var losses: CanaryLosses

    package init(
        for entry: StoredRollout, _ records: ReaderRecords, _ store: any KeyStore,
        now: ContinuousClock.Instant = .now,
        isHarmless: @escaping (StoredRollout) async -> Bool = { _ in false }
    ) async throws {
        self.entry = entry
        self.store = store
        losses = CanaryLosses(store)
        self.isHarmless = isHarmless
        canaries = RolloutProgress(entry, [])
        doneEarlier = []
        canaries = try await progress(in: records)
        doneEarlier = canaries.applied
        observeDepartures(records, now)
    }

    package var progress: String {
        canaries.summary
            + (departures.isAwaitingReturn
                ? "; gone: a process of \(Words.list(departures.names))" : "")
    }

    package mutating func look(at records: ReaderRecords, now: ContinuousClock.Instant) async throws
        -> WaitOutcome?
    {
        // The salt distinguishes a later rollout of the same prefix.
        let current: StoredRollout? = records.rollouts.first {
            $0.rollout.prefix == entry.rollout.prefix && $0.rollout.salt == entry.rollout.salt
        }
        guard let current else {
            guard !entry.rollout.isDraft else { return .aborted }
            return try await store.keysDifferingFromStable(entry.values).isEmpty
                ? .promoted : .aborted
        }
        let earlier: RolloutProgress = canaries
        entry = current
        canaries = try await progress(in: records)
        canaries.keepPending(of: earlier)
        doneEarlier = earlier.applied
        observeDepartures(records, now)
        return switch canaries.verdict {
        case .failed: .failed
        case .pending, .untested: nil
        case .proven: departures.isAwaitingReturn ? nil : .applied
        }
    }

    /// Makes the readers pending whose leases expire instead of being renewed. The status of a crashed
    /// reader still reports a success.
    package mutating func confirm(_ records: ReaderRecords) async throws {
        let done: [ReaderRecords.Stored] = records.statuses.filter {
            doneEarlier.contains(.init($0.status))
        }
        let expired: Set<Int64> = try await LeaseRenewals.expired(
            among: Set(done.map(\.lease)), store)
        for stored in done where expired.contains(stored.lease) {
            canaries.recordCrash(of: .init(stored.status))
        }
    }

    private mutating func progress(in records: ReaderRecords) async throws -> RolloutProgress {
        var progress = RolloutProgress(entry, records.statuses.map(\.status))
        if !progress.exposed.isEmpty, await isHarmless(entry) { progress.exposed = [] }
        progress.recordLoss(of: try await losses.canaries(of: entry, progress, records))
        return progress
    }

    private mutating func observeDepartures(
        _ records: ReaderRecords, _ now: ContinuousClock.Instant
    ) {
        let present: [String: Int] = Departures.processCounts(
            records.statuses.map { ($0.status.subscriber.name, $0.status.label) })
        let shared: [String] = canaries.pending.map(\.name).filter { present[$0, default: 0] > 1 }
        departures.observe(present: present, pending: Set(shared), now: now)
    }
}
