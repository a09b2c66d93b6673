import Configuration
import KVClient
import Logging
import Synchronization

/// Records the types with which the program reads its settings, and logs each failure once.
///
/// A reader with a default swallows the error, so the program itself cannot notice a bad value.
final class SettingReads: Sendable {
    struct Read: Hashable {
        let name: [String]
        let type: ConfigType
    }

    private struct State {
        var all: Set<Read> = []
        var failing: Set<Read> = []
        var unlogged: [KVConfigurationError] = []
        var nextFailure: Latch = .init()
    }

    /// Further settings count as unread.
    private static let maxReads: Int = 100_000

    private let logger: Logger?
    private let state: Mutex<State> = Mutex(State())

    init(logger: Logger?) { self.logger = logger }

    var all: Set<Read> { state.withLock { $0.all } }

    var count: Int { state.withLock { $0.all.count } }

    /// Opens when another read begins to fail.
    var nextFailure: Latch { state.withLock { $0.nextFailure } }

    func record(_ read: Read, failure: KVConfigurationError?) {
        let news: Latch? = state.withLock { state in
            guard state.all.count < Self.maxReads || state.all.contains(read) else { return nil }
            state.all.insert(read)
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
