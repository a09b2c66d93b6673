/// Exponential backoff with jitter, so that many clients do not retry at the same time.
package struct Backoff: Sendable {
    /// For requests that the server has rejected, as for a missing permission.
    package static let afterRejection = Backoff(first: .seconds(1), last: .seconds(4))
    /// For optional data, which many clients never get the permission to read.
    package static let afterUsualRejection = Backoff(
        first: .seconds(1), last: .seconds(60))

    private var delay: Duration
    private let last: Duration

    init(first: Duration = .milliseconds(50), last: Duration = .seconds(1)) {
        delay = first
        self.last = last
    }

    /// Returns the next delay.
    package mutating func next() -> Duration {
        defer { delay = min(delay * 2, last) }
        return delay * Double.random(in: 0.75...1.25)
    }
}
