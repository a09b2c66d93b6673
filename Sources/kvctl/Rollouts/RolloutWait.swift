import ArgumentParser
import ClientCommand
import FoundationEssentials
import KVClient
import KVRollouts
import Settings

/// The flags of commands that can wait for a rollout's subscribers.
struct WaitOptions: ParsableArguments {
    private static let defaultTimeout: DurationArgument = DurationArgument(.seconds(600))

    @Flag(help: "Wait until all selected subscribers have applied the staged values.")
    var wait: Bool = false

    @Option(
        help: ArgumentHelp(
            "With --wait, exit with 4 after this duration (default: 10m).", valueName: "time"))
    private var timeout: DurationArgument?

    var limit: DurationArgument { timeout ?? Self.defaultTimeout }

    func validate() throws {
        guard wait || timeout == nil else { throw ValidationError("--timeout requires --wait") }
    }
}

/// A wait for the outcome of a rollout.
struct RolloutWait {
    /// The raw values appear in JSON output.
    enum Outcome: String {
        case applied
        case promoted
        case failed
        case aborted
        case timedOut = "timed_out"
    }

    static let pollInterval: Duration = .milliseconds(500)

    private let rollouts: Rollouts
    private let limit: DurationArgument
    /// The last read.
    private(set) var state: Rollouts.State
    /// The rollout when it was last seen.
    private(set) var entry: Rollouts.Entry
    private(set) var progress: RolloutProgress

    /// Fails if the prefix has no rollout.
    init(_ rollouts: Rollouts, prefix: String, _ options: WaitOptions) async throws {
        (self.rollouts, limit) = (rollouts, options.limit)
        state = try await rollouts.state()
        entry = try state.find(prefix)
        progress = RolloutProgress(entry, state.reports)
    }

    /// Waits, and reports the progress on stderr.
    mutating func run() async throws -> Outcome {
        let deadline: ContinuousClock.Instant = .now + limit.duration
        var shown: String = ""
        while true {
            guard entry.failures.isEmpty else { return .failed }
            if progress.summary != shown { Output.note("kvctl: \(progress.summary)") }
            shown = progress.summary
            if progress.isComplete { return .applied }
            guard .now < deadline else { return .timedOut }
            try await Task.sleep(for: min(Self.pollInterval, deadline - .now))
            do {
                if let ending = try await refresh() { return ending }
            } catch let error as KVClientError where error.isRetryable {
                Output.printError("\(error); retrying")
            }
        }
    }

    /// Reads the rollout again. Returns its outcome if it has ended.
    private mutating func refresh() async throws -> Outcome? {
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
        (entry, progress) = (current, RolloutProgress(current, state.reports))
        progress.keepPending(of: earlier)
        return nil
    }

    /// Throws the error of an outcome, unless it is a success.
    func check(_ outcome: Outcome) throws(CommandFailure) {
        let prefix: String = String(rawBytes: entry.rollout.prefix).shellQuoted
        switch outcome {
        case .applied, .promoted: return
        case .failed: throw CommandFailure(entry.failureAdvice ?? "")
        case .aborted: throw CommandFailure("another client aborted the rollout of \(prefix)")
        case .timedOut:
            throw CommandFailure(
                "timed out after \(limit): \(progress.summary). The rollout continues; see kvctl "
                    + "rollout status \(prefix)", status: ExitStatus.timedOut)
        }
    }
}
