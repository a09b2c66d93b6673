/// A call of an application's check, which must not hold a service up, even if it ignores its
/// cancellation.
package struct LimitedCall<Value: Sendable>: Sendable {
    private let ended: Latch
    private let task: Task<Value, Never>

    /// Starts the call.
    package init(_ work: @escaping @Sendable () async -> Value) {
        let ended = Latch()
        self.ended = ended
        task = Task {
            defer { ended.open() }
            return await work()
        }
    }

    /// Cancels the call and returns nil if the time is over, or if this task is cancelled.
    package func value(within limit: Duration) async -> Value? {
        await ended.wait(atMost: limit)
        if ended.isOpen { return await task.value }
        task.cancel()
        return nil
    }

    /// Returns when the call has ended, or this task is cancelled.
    package func waitUntilEnded() async { await ended.wait() }
}
