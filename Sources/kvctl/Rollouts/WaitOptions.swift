import ArgumentParser
import KVClient
import MartletClientCommand

/// How a wait for a canary rollout or a rolling change has ended. The raw values appear in JSON.
enum RolloutOutcome: String {
    case applied
    case promoted
    case failed
    case aborted
    case timedOut = "timed_out"
}

/// The flags of commands that can wait for a change to reach its readers, and their loop.
struct WaitOptions: ParsableArguments {
    private static let defaultTimeout = DurationArgument(.seconds(600))
    private static let pollInterval: Duration = .milliseconds(500)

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

    /// Repeats `look` until there is an outcome, and reports the progress on stderr.
    func poll(_ look: () async throws -> (outcome: RolloutOutcome?, progress: String))
        async throws -> RolloutOutcome
    {
        let deadline: ContinuousClock.Instant = .now + limit.duration
        var shown: String = ""
        while true {
            do {
                let (outcome, progress) = try await look()
                let showsProgress: Bool = outcome == nil || outcome == .applied
                if progress != shown, showsProgress {
                    Output.note("kvctl: \(progress)")
                }
                shown = progress
                if let outcome { return outcome }
            } catch let error as KVClientError where error.isRetryable {
                Output.printError("\(error); retrying")
            }
            guard .now < deadline else { return .timedOut }
            try await Task.sleep(for: min(Self.pollInterval, deadline - .now))
        }
    }
}
