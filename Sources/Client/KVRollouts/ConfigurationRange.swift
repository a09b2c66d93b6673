import KVClient

/// A followed range, with or without a subscriber's staged values.
package enum ConfigurationRange: AsyncSequence, Sendable {
    case plain(FollowedRange)
    case subscriber(SubscriberRange)

    package enum Iterator: AsyncIteratorProtocol {
        case plain(FollowedRange.Iterator)
        case subscriber(SubscriberRange.Iterator)

        /// The next update; nil if the task is cancelled.
        package mutating func next() async throws(KVClientError) -> RangeUpdate? {
            switch self {
            case .plain(var notices):
                defer { self = .plain(notices) }
                return try await notices.next()
            case .subscriber(var notices):
                defer { self = .subscriber(notices) }
                return try await notices.next()
            }
        }
    }

    package func makeAsyncIterator() -> Iterator {
        switch self {
        case .plain(let range): .plain(range.makeAsyncIterator())
        case .subscriber(let range): .subscriber(range.makeAsyncIterator())
        }
    }
}
