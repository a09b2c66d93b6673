/// Waits for a shared task. A timeout or cancellation ends only this wait, not the task.
enum SharedTaskWait {
    /// The task did not finish in time.
    struct Expired: Error {}

    /// Returns the task's value, or throws `Expired` after `timeout`.
    static func value<Value: Sendable>(
        of task: Task<Value, any Error>, timeout: Duration
    ) async throws -> Value {
        let finished = Latch()
        Task(executorPreference: DedicatedExecutor.deadlines) {
            _ = await task.result
            finished.open()
        }
        await finished.wait(atMost: timeout)
        try Task.checkCancellation()
        guard finished.isOpen else { throw Expired() }
        return try await task.value
    }
}
