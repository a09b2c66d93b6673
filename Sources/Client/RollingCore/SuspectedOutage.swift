/// A program has begun to fail its checks during a change, with values that have worked for it.
///
/// If the cause is something that all instances share, such as their database, restarts would only
/// prolong it. The failure therefore counts against the values only once another instance is seen
/// to serve, or after `--ready-timeout`.
struct SuspectedOutage {
    /// Instances notice the start or the end of an outage up to one slow check apart.
    private static let skew: Duration = .seconds(5)

    private let timeout: Duration
    private var othersServeSince: Duration?

    init(until timeout: Duration) { self.timeout = timeout }

    /// When the failure counts, unless the other instances fail too.
    var end: Duration { min(timeout, othersServeSince.map { $0 + Self.skew } ?? timeout) }

    mutating func observe(othersServe: Bool, at now: Duration) {
        othersServeSince = othersServe ? othersServeSince ?? now : nil
    }
}
