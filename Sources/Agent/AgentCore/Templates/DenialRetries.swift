import KVClient
import Logging

/// Decides when to ask again for a key prefix that the agent has never been allowed to read.
///
/// Templates look for a key with and without its leading slash, and most users may read only one of
/// the two. That denial is no error, and each repetition is a line in the member's log.
struct DenialRetries {
    enum Need {
        /// A template that reads the prefix is not rendered.
        case needed
        /// All are rendered without it.
        case dispensable
        /// Their other data is still being read.
        case unknown
    }

    private static let minDispensableWait: Duration = .seconds(60)
    private static let maxDispensableWait: Duration = .seconds(3_600)

    private var pauses: Backoff = .afterRejection
    /// The first retry does not wait: one grant may have covered both spellings, and the templates
    /// may have been rendered with a default from the other.
    private var dispensableWait: Duration = .zero
    private var reported: Set<Need> = []

    /// The time until the need should be determined again.
    mutating func nextPause() -> Duration { pauses.next() }

    /// Returns whether to ask now, this long after the last denial.
    mutating func beginRetry(_ need: Need, after elapsed: Duration) -> Bool {
        switch need {
        case .needed, .unknown: dispensableWait = .zero
        case .dispensable:
            guard elapsed >= dispensableWait else { return false }
            dispensableWait = min(
                max(dispensableWait * 2, Self.minDispensableWait), Self.maxDispensableWait)
        }
        return true
    }

    /// Logs each need once.
    mutating func report(_ denial: KVClientError, of prefix: String, _ need: Need, to log: Logger) {
        guard reported.insert(need).inserted else { return }
        switch need {
        case .needed: log.error("cannot watch \(prefix): \(denial)")
        case .unknown: break
        case .dispensable:
            log.info(
                "templates are rendered without \(prefix), which the agent may not read; if it has their keys, grant the permission and send the agent SIGHUP"
            )
        }
    }
}
