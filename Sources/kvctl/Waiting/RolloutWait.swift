import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletRollingCore
import MartletSettings

/// A wait for the outcome of a rollout.
///
/// It polls the subscribers' statuses until one reports a failure, or all selected ones have
/// applied the values. It needs at least one, because a rollout that reaches nobody tests nothing.
/// A pending subscriber whose status disappears stays pending, because the values may have crashed
/// it. If another operator ends the rollout, the stable values show whether it was promoted.
struct RolloutWait {
    private let rollouts: Rollouts
    private let loop: WaitLoop
    private let globals: GlobalOptions
    /// The last read.
    private(set) var state: Rollouts.State
    /// The rollout when it was last seen.
    private(set) var entry: StoredRollout
    private(set) var progress: RolloutProgress
    /// The stalled rolling changes that keep pending subscribers from their turns.
    private var stalled: [RollingChange] = []
    /// For the processes that share a name. `progress` awaits the other subscribers.
    private var departures: Departures = Departures()
    /// By the application's name.
    private var paces: [String: TurnPace] = [:]

    /// Fails if the prefix has no rollout.
    init(_ rollouts: Rollouts, prefix: String, _ loop: WaitLoop, _ globals: GlobalOptions)
        async throws
    {
        self.rollouts = rollouts
        self.globals = globals
        self.loop = loop
        (state, entry) = try await loop.retrying {
            try await rollouts.find(prefix, isWaiting: loop.limit.duration > .zero, globals)
        }
        progress = await Self.progress(of: entry, state, rollouts)
        observeDepartures()
    }

    private mutating func observeDepartures() {
        let present: [String: Int] = Departures.processCounts(
            state.reports.map { ($0.subscriber.name, $0.label) })
        let shared: [String] = progress.pending.map(\.name).filter { present[$0, default: 0] > 1 }
        departures.observe(present: present, pending: Set(shared))
    }

    private static func progress(
        of entry: StoredRollout, _ state: Rollouts.State, _ rollouts: Rollouts
    ) async -> RolloutProgress {
        var progress = RolloutProgress(entry, state.reports)
        if !progress.exposed.isEmpty, await rollouts.changesOnlyComments(entry) {
            progress.exposed = []
        }
        return progress
    }

    /// Waits, and reports the progress on stderr.
    mutating func run() async throws -> RolloutOutcome {
        let loop: WaitLoop = loop
        return try await loop.poll {
            let appliedEarlier: Set<RolloutProgress.Reader> = progress.applied
            var ending: RolloutOutcome? = try await refresh()
            if ending == nil, progress.verdict == .proven {
                try await findCrashes(among: appliedEarlier)
                ending = try await refresh()
            }
            let outcome: RolloutOutcome? =
                switch progress.verdict {
                case .failed: .failed
                case .pending, .untested: nil
                case .proven: departures.isAwaitingReturn ? nil : .applied
                }
            await observeTurns()
            return (ending ?? outcome, summary)
        }
    }

    private var summary: String {
        let stalls: [String] = stalled.map { "\($0.name) is stalled (\($0.stallWithNames ?? ""))" }
        let gone: [String] =
            departures.isAwaitingReturn
            ? ["gone: a process of \(Words.list(departures.names))"] : []
        return ([progress.summary] + stalls + gone).joined(separator: "; ")
    }

    /// Follows the applications of the pending subscribers, if the caller may read them.
    private mutating func observeTurns() async {
        let pending: Set<String> = Set(progress.pending.map(\.name))
        stalled = []
        guard
            state.reports.contains(where: {
                $0.isInApplication && pending.contains($0.subscriber.name)
            }),
            let changes = try? await RollingChange.all(rollouts.client)
        else { return }
        for change in changes {
            let awaited: [Application.Instance] = change.state.statuses.filter {
                pending.contains($0.name)
            }
            guard !awaited.isEmpty else { continue }
            paces[change.name, default: TurnPace()].observe(change.name, change.state, loop)
            if change.stall != nil, awaited.contains(where: { $0.stall != nil }) {
                stalled.append(change)
            }
        }
    }

    /// Makes those of `readers` pending whose leases expire instead of being renewed. The status of a
    /// crashed subscriber still reports a success.
    mutating func findCrashes(among readers: Set<RolloutProgress.Reader>) async throws {
        let leases = state.leases.filter { !readers.isDisjoint(with: $0.value) }
        for lease in try await LeaseRenewals.expired(among: Set(leases.keys), rollouts.client) {
            for reader in readers.intersection(leases[lease] ?? []) {
                progress.recordCrash(of: reader)
            }
        }
    }

    /// Reads the rollout again. Returns its outcome if it has ended.
    private mutating func refresh() async throws -> RolloutOutcome? {
        state = try await rollouts.state()
        // The salt distinguishes a later rollout of the same prefix.
        let current: StoredRollout? = state.entries.first {
            $0.rollout.prefix == entry.rollout.prefix && $0.rollout.salt == entry.rollout.salt
        }
        guard let current else {
            guard !entry.rollout.isDraft else { return .aborted }
            let differences: [Data] = try await rollouts.store.keysDifferingFromStable(entry.values)
            return differences.isEmpty ? .promoted : .aborted
        }
        let earlier: RolloutProgress = progress
        entry = current
        progress = await Self.progress(of: current, state, rollouts)
        progress.keepPending(of: earlier)
        observeDepartures()
        return nil
    }

    /// Throws the error of an outcome, unless it is a success.
    func check(_ outcome: RolloutOutcome) throws(CommandFailure) {
        let prefix: String = String(rawBytes: entry.rollout.prefix).shellQuoted
        switch outcome {
        case .applied, .promoted: return
        case .failed: throw CommandFailure(entry.failureAdvice ?? "")
        case .aborted: throw CommandFailure("another client aborted the rollout of \(prefix)")
        case .timedOut:
            let next: String =
                stalled.first.map { "repair the instances, or run: \($0.retryCommand(globals))" }
                ?? "see kvctl rollout status \(prefix)"
            throw CommandFailure(
                "timed out after \(loop.limit): \(summary). The rollout continues; \(next)",
                status: ExitStatus.timedOut)
        }
    }
}
