import Dispatch
import Synchronization

/// Lets any number of tasks wait for something that happens once.
package final class Latch: Sendable {
    /// Nil once the latch is open.
    private let waiters: Mutex<[Int: AsyncStream<Never>.Continuation]?> = Mutex([:])
    private let waitCount: Atomic<Int> = Atomic(0)

    package init() {}

    package var isOpen: Bool { waiters.withLock { $0 == nil } }

    package func open() {
        for waiter in (waiters.withLock { $0.take() } ?? [:]).values { waiter.finish() }
    }

    /// Returns when the latch is open, the time is over or the task is cancelled.
    package func wait(atMost limit: Duration? = nil) async {
        let (end, waiter) = AsyncStream<Never>.makeStream()
        let id = waitCount.wrappingAdd(1, ordering: .relaxed).newValue
        waiters.withLock { $0?[id] = waiter }
        defer { waiters.withLock { $0?[id] = nil } }
        guard !isOpen else { return }
        let timer = limit.map { DedicatedExecutor.schedule(after: $0) { waiter.finish() } }
        defer { timer?.cancel() }
        for await _ in end {}
    }
}
