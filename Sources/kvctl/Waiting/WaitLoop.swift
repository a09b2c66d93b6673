import KVClient
import MartletChanges
import MartletClientCommand

/// Repeats the requests of a wait until its time limit, so that an outage of the store only delays it.
struct WaitLoop {
    /// Between two attempts, two lines of progress, or two looks at unchanged records.
    private static let interval: Duration = .milliseconds(500)

    /// For a command without `--wait`: it is over at once.
    static var once: WaitLoop { WaitLoop(limit: DurationArgument(.zero), isWaiting: false) }

    let limit: DurationArgument
    let deadline: ContinuousClock.Instant
    let isWaiting: Bool

    init(limit: DurationArgument, isWaiting: Bool = true) {
        self.isWaiting = isWaiting
        self.limit = limit
        deadline = .now + limit.duration
    }

    /// Repeats a read that precedes `follow`. At the time limit, it throws the last error.
    func retrying<Value>(_ read: () async throws -> Value) async throws -> Value {
        var shown: String = ""
        while true {
            do {
                return try await read()
            } catch let error as KVClientError where error.isRetryable && .now < deadline {
                if "\(error)" != shown { Output.printError("\(error); retrying") }
                shown = "\(error)"
            }
            try await Task.sleep(for: min(Self.interval, deadline - .now))
        }
    }

    /// Repeats `look` after each change of the records until there is an outcome, and reports the
    /// progress on stderr.
    func follow(
        _ feed: RecordFeed, _ look: () async throws -> (outcome: WaitOutcome?, progress: String)
    ) async throws -> WaitOutcome {
        var shown: (text: String, until: ContinuousClock.Instant) = ("", .now)
        while true {
            let version: Int = feed.version
            let start: ContinuousClock.Instant = .now
            do {
                let (outcome, progress) = try await retrying(look)
                if progress != shown.text,
                    outcome == .applied || outcome == nil && .now >= shown.until
                {
                    Output.note("kvctl: \(progress)")
                    shown = (progress, .now + Self.interval)
                }
                if let outcome { return outcome }
            } catch let error as KVClientError where error.isRetryable {
                Output.printError("\(error)")
            }
            guard .now < deadline else { return .timedOut }
            // A large fleet changes all the time, and its looks must not take a whole core.
            try await Task.sleep(for: min(.now - start, Self.interval, deadline - .now))
            try await feed.waitForChange(since: version, until: min(.now + Self.interval, deadline))
        }
    }
}
