import Configuration
import KVClient
import Logging
import Synchronization

/// Records how the program reads its settings and what it gets, and logs each failure once.
///
/// A reader with a default swallows the error, so the program itself cannot notice a bad value.
final class SettingReads: Sendable {
    struct Read: Hashable {
        let name: [String]
        let type: ConfigType
    }

    typealias Outcome = Result<ConfigValue?, KVConfigurationError>

    private struct State {
        /// What the program last got.
        var outcomes: [Read: Outcome] = [:]
        var version: Int = 0
        var failing: Set<Read> = []
        var unlogged: [KVConfigurationError] = []
        var nextFailure: Latch = .init()
    }

    /// Further settings count as unread.
    private static let maxReads: Int = 100_000

    private let logger: Logger?
    private let state: Mutex<State> = Mutex(State())

    init(logger: Logger?) { self.logger = logger }

    var all: [Read] { state.withLock { Array($0.outcomes.keys) } }

    /// The results that the program has at present.
    var inUse: [Read: Outcome] { state.withLock { $0.outcomes } }

    /// Rises whenever `all` or `inUse` changes.
    var version: Int { state.withLock { $0.version } }

    /// Opens when another read begins to fail.
    var nextFailure: Latch { state.withLock { $0.nextFailure } }

    func record(_ read: Read, outcome: Outcome, failure: KVConfigurationError?) {
        let news: Latch? = state.withLock { state in
            let previous: Outcome? = state.outcomes[read]
            guard previous != nil || state.outcomes.count < Self.maxReads else { return nil }
            if outcome != previous {
                state.outcomes[read] = outcome
                state.version += 1
            }
            guard let failure, state.failing.insert(read).inserted else { return nil }
            state.unlogged.append(failure)
            return exchange(&state.nextFailure, with: Latch())
        }
        news?.open()
    }

    /// Call this without the provider's lock, because a log handler may read the configuration.
    func logFailures() {
        for failure in state.withLock({ exchange(&$0.unlogged, with: []) }) {
            logger?.error("a setting cannot be read", metadata: ["error": "\(failure)"])
        }
    }

    /// Lets the next failure of these reads be logged again.
    func forgetFailures(where isRepaired: (Read) -> Bool) {
        let repaired: Set<Read> = state.withLock { $0.failing }.filter(isRepaired)
        state.withLock { $0.failing.subtract(repaired) }
    }
}
