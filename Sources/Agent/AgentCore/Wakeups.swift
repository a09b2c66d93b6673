import Synchronization

/// Wakes a worker task, immediately or at a given time. Wake-ups that arrive while it is busy are
/// coalesced.
final class Wakeups: AsyncSequence, Sendable {
    private let stream: AsyncStream<Void>
    private let continuation: AsyncStream<Void>.Continuation
    /// The earliest scheduled wake-up. Later ones are dropped, so the worker must request them
    /// again.
    private let next = Mutex<ContinuousClock.Instant?>(nil)

    init() {
        (stream, continuation) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    }

    func wake() { continuation.yield() }

    func wake(at time: ContinuousClock.Instant) {
        let isFirst = next.withLock { next in
            if let next, next <= time { return false }
            next = time
            return true
        }
        guard isFirst else { return }
        Task {
            try? await Task.sleep(until: time, clock: .continuous)
            next.withLock { if $0 == time { $0 = nil } }
            wake()
        }
    }

    func makeAsyncIterator() -> AsyncStream<Void>.Iterator { stream.makeAsyncIterator() }
}
