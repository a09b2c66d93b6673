import FoundationEssentials
import KVClient
import KVRollouts
import MartletClientCommand
import MartletSettings

/// A wait for the outcome of a rollout.
///
/// It polls the subscribers' statuses until one reports a failure, or all selected ones have
/// applied the values. It needs at least one, because a rollout that reaches nobody tests nothing.
/// A pending subscriber whose status disappears stays pending, because the values may have crashed
/// it. If another operator ends the rollout, the stable values show whether it was promoted.
struct RolloutWait {
    private let rollouts: Rollouts
    private let options: WaitOptions
    /// The last read.
    private(set) var state: Rollouts.State
    /// The rollout when it was last seen.
    private(set) var entry: Rollouts.Entry
    private(set) var progress: RolloutProgress

    /// Fails if the prefix has no rollout.
    init(_ rollouts: Rollouts, prefix: String, _ options: WaitOptions, _ globals: GlobalOptions)
        async throws
    {
        self.rollouts = rollouts
        self.options = options
        (state, entry) = try await rollouts.find(prefix, isWaiting: options.wait, globals)
        progress = await Self.progress(of: entry, state, rollouts)
    }

    private static func progress(
        of entry: Rollouts.Entry, _ state: Rollouts.State, _ rollouts: Rollouts
    ) async -> RolloutProgress {
        var progress = RolloutProgress(entry, state.reports)
        if !progress.exposed.isEmpty, await rollouts.changesOnlyComments(entry) {
            progress.exposed = []
        }
        return progress
    }

    /// Waits, and reports the progress on stderr.
    mutating func run() async throws -> RolloutOutcome {
        let options: WaitOptions = options
        return try await options.poll {
            let appliedEarlier: Set<RolloutProgress.Reader> = progress.applied
            var ending: RolloutOutcome? = try await refresh()
            if ending == nil, entry.failures.isEmpty, progress.isComplete {
                try await findCrashes(among: appliedEarlier)
                ending = try await refresh()
            }
            let success: RolloutOutcome? = progress.isComplete ? .applied : nil
            let outcome: RolloutOutcome? = entry.failures.isEmpty ? success : .failed
            return (ending ?? outcome, progress.summary)
        }
    }

    private mutating func findCrashes(among readers: Set<RolloutProgress.Reader>) async throws {
        let leases = state.leases.filter { readers.contains($0.key) }
        let expired: Set<Int64> = try await LeaseRenewals.expired(
            among: Set(leases.values), rollouts.client)
        for (reader, lease) in leases where expired.contains(lease) {
            progress.recordCrash(of: reader)
        }
    }

    /// Reads the rollout again. Returns its outcome if it has ended.
    private mutating func refresh() async throws -> RolloutOutcome? {
        state = try await rollouts.state()
        // The salt distinguishes a later rollout of the same prefix.
        let current: Rollouts.Entry? = state.entries.first {
            $0.rollout.prefix == entry.rollout.prefix && $0.rollout.salt == entry.rollout.salt
        }
        guard let current else {
            guard !entry.rollout.isDraft else { return .aborted }
            return try await rollouts.isStable(entry.values) ? .promoted : .aborted
        }
        let earlier: RolloutProgress = progress
        entry = current
        progress = await Self.progress(of: current, state, rollouts)
        progress.keepPending(of: earlier)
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
            throw CommandFailure(
                "timed out after \(options.limit): \(progress.summary). The rollout continues; see kvctl "
                    + "rollout status \(prefix)", status: ExitStatus.timedOut)
        }
    }
}
