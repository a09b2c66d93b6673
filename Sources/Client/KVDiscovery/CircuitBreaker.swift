/// A circuit breaker for one service instance.
///
/// While closed, it admits all requests. After consecutive failures it opens and admits none for a
/// backoff period. It then becomes half open and admits one trial, which closes it or opens it for
/// twice as long.
public struct CircuitBreaker: Equatable, Sendable {
    /// The failure threshold and backoff of a circuit breaker.
    public struct Limits: Equatable, Sendable {
        /// The number of consecutive failures that opens the breaker.
        public var failures = 3
        /// How long the breaker stays open the first time.
        public var initialBackoff = Duration.seconds(1)
        /// The longest time that the breaker stays open.
        public var maxBackoff = Duration.seconds(30)

        /// Creates limits that suit services within one data center.
        public init() {}
    }

    /// The state of a circuit breaker.
    public enum State: Equatable, Sendable {
        case closed(failures: Int)
        case open(until: ContinuousClock.Instant, pause: Duration)
        /// A trial is in progress. If its outcome is never reported, another is admitted after the
        /// backoff.
        case halfOpen(until: ContinuousClock.Instant, pause: Duration)
    }

    /// The current state.
    public private(set) var state = State.closed(failures: 0)
    private let limits: Limits

    /// Creates a closed breaker.
    public init(_ limits: Limits = Limits()) {
        self.limits = limits
    }

    /// Whether a request may start.
    public func admits(at now: ContinuousClock.Instant) -> Bool {
        switch state {
        case .closed: true
        case .open(let until, _), .halfOpen(let until, _): now >= until
        }
    }

    /// Records the start of a request. One that the breaker has not admitted is no trial, so its
    /// failure does not prolong the pause.
    public mutating func begin(at now: ContinuousClock.Instant) {
        switch state {
        case .closed: break
        case .open(let until, let pause), .halfOpen(let until, let pause):
            if now >= until { state = .halfOpen(until: now + pause, pause: pause) }
        }
    }

    /// Records a success, which closes the breaker.
    public mutating func succeed() {
        state = .closed(failures: 0)
    }

    /// Records a failure.
    public mutating func fail(at now: ContinuousClock.Instant) {
        switch state {
        case .closed(let failures) where failures + 1 < limits.failures:
            state = .closed(failures: failures + 1)
        case .closed: open(for: limits.initialBackoff, at: now)
        case .halfOpen(_, let pause): open(for: min(pause * 2, limits.maxBackoff), at: now)
        // The request started before the breaker opened, so its failure adds no information.
        case .open: break
        }
    }

    private mutating func open(for pause: Duration, at now: ContinuousClock.Instant) {
        state = .open(until: now + pause, pause: pause)
    }
}
