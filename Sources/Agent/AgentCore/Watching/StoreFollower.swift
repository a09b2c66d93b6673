import KVClient
import KVRollouts
import Logging

/// The updates of a key prefix until the task is cancelled. It retries even after a rejection,
/// because a missing permission may be granted without a restart.
struct StoreFollower: AsyncSequence {
    typealias Failure = Never

    private static let retryInterval = Duration.seconds(10)

    fileprivate let prefix: [UInt8]
    fileprivate let log: Logger
    fileprivate let follow: @Sendable () -> ConfigurationRange

    struct Iterator: AsyncIteratorProtocol {
        private let follower: StoreFollower
        private var notices: ConfigurationRange.Iterator
        /// Whether the last update reported that the watch was rejected.
        private var isRefused = false
        /// The last logged rejection, so that retries do not log it again.
        private var loggedRejection: String?

        fileprivate init(_ follower: StoreFollower) {
            self.follower = follower
            notices = follower.follow().makeAsyncIterator()
        }

        mutating func next() async -> RangeUpdate? {
            if isRefused {
                try? await Task.sleep(for: StoreFollower.retryInterval)
                notices = follower.follow().makeAsyncIterator()
                isRefused = false
            }
            do throws(KVClientError) {
                let update = try await notices.next()
                if case .state = update { loggedRejection = nil }
                return update
            } catch {
                let name = String(decoding: follower.prefix, as: UTF8.self)
                if loggedRejection != "\(error)" {
                    follower.log.error("cannot watch \(name): \(error)")
                }
                loggedRejection = "\(error)"
                isRefused = true
                return .interrupted(error)
            }
        }
    }

    func makeAsyncIterator() -> Iterator { Iterator(self) }
}

extension KVClient {
    /// Watches a key prefix.
    func followForever(_ prefix: [UInt8], log: Logger) -> StoreFollower {
        StoreFollower(prefix: prefix, log: log) { .plain(self.follow(.prefix(prefix))) }
    }

    /// Watches a key prefix as a subscriber, which sees the values of the rollouts that target it.
    func followForever(
        _ prefix: [UInt8], as instance: Subscriber, _ reports: SubscriberStatusReporter, log: Logger
    ) -> StoreFollower {
        StoreFollower(prefix: prefix, log: log) {
            .subscriber(
                self.follow(.prefix(prefix), as: instance, reports: reports) { error in
                    log.info(
                        "cannot read rollouts, so templates use the stable values: \(error)")
                })
        }
    }

    /// Watches a key prefix.
    func followForever(_ prefix: String, log: Logger) -> StoreFollower {
        followForever(Array(prefix.utf8), log: log)
    }
}
