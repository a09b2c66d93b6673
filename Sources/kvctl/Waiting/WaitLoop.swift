import KVClient
import MartletClientCommand

/// Repeats the requests of a wait until its time limit, so that an outage of the store only delays it.
struct WaitLoop {
    private static let pollInterval: Duration = .milliseconds(500)

    /// For a command without `--wait`: it is over at once.
    static var once: WaitLoop { WaitLoop(limit: DurationArgument(.zero)) }

    let limit: DurationArgument
    let deadline: ContinuousClock.Instant

    init(limit: DurationArgument) {
        self.limit = limit
        deadline = .now + limit.duration
    }

    /// Repeats a read that precedes `poll`. At the time limit, it throws the last error.
    func retrying<Value>(_ read: () async throws -> Value) async throws -> Value {
        var shown: String = ""
        while true {
            do {
                return try await read()
            } catch let error as KVClientError where error.isRetryable && .now < deadline {
                if "\(error)" != shown { Output.printError("\(error); retrying") }
                shown = "\(error)"
            }
            try await pause()
        }
    }

    /// Repeats `look` until there is an outcome, and reports the progress on stderr.
    func poll(_ look: () async throws -> (outcome: RolloutOutcome?, progress: String))
        async throws -> RolloutOutcome
    {
        var shown: String = ""
        while true {
            do {
                let (outcome, progress) = try await retrying(look)
                let showsProgress: Bool = outcome == nil || outcome == .applied
                if progress != shown, showsProgress {
                    Output.note("kvctl: \(progress)")
                }
                shown = progress
                if let outcome { return outcome }
            } catch let error as KVClientError where error.isRetryable {
                Output.printError("\(error)")
            }
            guard .now < deadline else { return .timedOut }
            try await pause()
        }
    }

    private func pause() async throws {
        try await Task.sleep(for: min(Self.pollInterval, deadline - .now))
    }
}
