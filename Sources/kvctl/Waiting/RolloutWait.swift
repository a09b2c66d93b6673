import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletRollingCore
import MartletSettings

/// Runs a `CanaryWait` against the cluster, and words its result.
struct RolloutWait {
    private let rollouts: Rollouts
    private let loop: WaitLoop
    private let globals: GlobalOptions
    private let feed: RecordFeed
    private var wait: CanaryWait
    /// The last read.
    private(set) var records: ReaderRecords
    /// The stalled rolling changes that keep pending readers from their turns.
    private var stalled: [RollingChange] = []
    /// By the application's name.
    private var paces: [String: TurnPace] = [:]
    private var hasAskedForTurns: Bool = false

    /// Fails if the prefix has no rollout.
    init(
        _ rollouts: Rollouts, prefix: String, _ loop: WaitLoop, _ globals: GlobalOptions,
        feed shared: RecordFeed? = nil
    ) async throws {
        let feed: RecordFeed = shared ?? RecordFeed(rollouts.client)
        self.rollouts = rollouts
        self.globals = globals
        self.loop = loop
        self.feed = feed
        (records, wait) = try await loop.retrying {
            let (state, entry) = try await rollouts.find(prefix, isWaiting: loop.isWaiting, globals)
            {
                guard loop.isWaiting else { return try await rollouts.state() }
                for range in Rollouts.ranges { try await feed.follow(range) }
                return Rollouts.State(feed.records)
            }
            let wait = try await CanaryWait(
                for: entry, state.records, rollouts.store, isHarmless: rollouts.changesOnlyComments)
            return (state.records, wait)
        }
    }

    var entry: StoredRollout { wait.entry }
    var progress: RolloutProgress { wait.canaries }

    /// Waits, and reports the progress on stderr.
    mutating func run() async throws -> WaitOutcome {
        let loop: WaitLoop = loop
        defer { records = feed.records }
        return try await loop.follow(feed) {
            let outcome: WaitOutcome? = try await wait.step(read: feed.read)
            await observeTurns()
            return (outcome, summary)
        }
    }

    /// The verdict for a command that does not wait, once the canaries are known to be alive.
    mutating func allows(_ isEnough: (RolloutProgress.Verdict) -> Bool) async throws -> Bool {
        if isEnough(progress.verdict) { try await wait.confirm(records) }
        return isEnough(progress.verdict)
    }

    var summary: String {
        let stalls: [String] = stalled.map {
            "\($0.name) is stalled (\($0.state.stallWithNames ?? ""))"
        }
        return ([wait.progress] + stalls + [lossAdvice].compactMap(\.self)).joined(separator: "; ")
    }

    private var lossAdvice: String? {
        guard let name = progress.lost.map(\.name).min() else { return nil }
        return "if the staged values have not ended \(name), forget it ("
            + globals.connection.suggestion(
                "kvctl readers \(entry.rollout.prefix.quoted) --forget=\(name.shellQuoted)") + ")"
    }

    /// Follows the applications of the pending readers, if the caller may read them.
    private mutating func observeTurns() async {
        let pending: Set<String> = Set(progress.pending.map(\.name))
        stalled = []
        guard
            feed.records.statuses.contains(where: {
                $0.status.isInApplication && pending.contains($0.status.subscriber.name)
            })
        else { return }
        if !hasAskedForTurns {
            hasAskedForTurns = true
            let root: [UInt8] = ApplicationKeys.root
            if (try? await feed.follow(.prefix(root))) == nil {
                for range in (try? await rollouts.client.readableRanges(under: root)) ?? [] {
                    try? await feed.follow(range)
                }
            }
        }
        for (name, state) in feed.records.applications.sorted(by: { $0.key < $1.key }) {
            let awaited: [Application.Instance] = state.statuses.filter {
                pending.contains($0.name)
            }
            guard !awaited.isEmpty else { continue }
            paces[name, default: TurnPace()].observe(name, state, loop)
            if state.stallWithNames != nil, awaited.contains(where: { $0.stall != nil }) {
                stalled.append(RollingChange(name: name, state: state))
            }
        }
    }

    /// Throws the error of an outcome, unless it is a success.
    func check(_ outcome: WaitOutcome) throws(CommandFailure) {
        let prefix: String = entry.rollout.prefix.quoted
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
