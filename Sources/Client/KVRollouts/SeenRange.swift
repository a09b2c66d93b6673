import KVClient

/// A followed range, with or without a subscriber's staged values.
package enum SeenRange: AsyncSequence, Sendable {
    case plain(FollowedRange)
    case instance(InstanceRange)

    package enum Iterator: AsyncIteratorProtocol {
        case plain(FollowedRange.Iterator)
        case instance(InstanceRange.Iterator)

        /// The next update; nil if the task is cancelled.
        package mutating func next() async throws(KVClientError) -> RangeNotice? {
            switch self {
            case .plain(var notices):
                defer { self = .plain(notices) }
                return try await notices.next()
            case .instance(var notices):
                defer { self = .instance(notices) }
                return try await notices.next()
            }
        }
    }

    package func makeAsyncIterator() -> Iterator {
        switch self {
        case .plain(let range): .plain(range.makeAsyncIterator())
        case .instance(let range): .instance(range.makeAsyncIterator())
        }
    }
}
