/// A program has begun to fail its checks during a change, with values that have worked for it.
///
/// If the cause is something that all instances share, such as their database, restarts would only
/// prolong it. The failure therefore counts against the values only once another instance is seen
/// to serve, or after `--ready-timeout`. But all instances may share the bad values too, so while
/// none serves, a few try their other values, one after another.
struct SuspectedOutage {
    /// Instances notice the start or the end of an outage up to one slow check apart.
    private static let skew: Duration = .seconds(5)
    /// By then, a program has had the time to recover from an outage that is over for others.
    private static let recoveryTime: Duration = .seconds(30)
    /// When the first and the second failing instance try their other values.
    private static let testDelays: [Duration] = [.seconds(15), .seconds(90)]

    private let timeout: Duration
    private var othersServe: Bool = false
    /// When `othersServe` last changed.
    private var since: Duration
    /// How many failing instances have preceded this one.
    private var rank: Int = 0

    init(at now: Duration, timeout: Duration) {
        since = now
        self.timeout = now + timeout
    }

    /// When the failure counts.
    var end: Duration { othersServe ? min(timeout, since + Self.skew) : timeout }

    /// When the program falls back even if no turn is free.
    var endOfRecovery: Duration? { othersServe ? since + Self.recoveryTime : nil }

    /// When the program tries its other values, which is no verdict on the current ones.
    var timeToTest: Duration? {
        othersServe ? nil : Self.testDelays.dropFirst(rank).first.map { since + $0 }
    }

    mutating func observe(othersServe: Bool, failingAhead: Int, at now: Duration) {
        if othersServe != self.othersServe { since = now }
        self.othersServe = othersServe
        rank = max(rank, failingAhead)
    }
}
