import Synchronization

/// Waits for a shared task. A timeout or cancellation ends only this wait, not the task.
enum SharedTaskWait {
    /// The task did not finish in time.
    struct Expired: Error {}

    /// Returns the task's value, or throws `Expired` after `timeout`.
    static func value<Value: Sendable>(
        of task: Task<Value, any Error>, timeout: Duration
    ) async throws -> Value {
        let first = FirstResult<Value>()
        Task { first.settle(await task.result) }
        let timer = Task {
            try await Task.sleep(for: timeout)
            first.settle(.failure(Expired()))
        }
        defer { timer.cancel() }
        return try await withTaskCancellationHandler {
            try await first.value()
        } onCancel: {
            first.settle(.failure(CancellationError()))
        }
    }
}

/// Delivers the first of several competing results to one waiter.
private final class FirstResult<Value: Sendable>: Sendable {
    private struct State {
        var result: Result<Value, any Error>?
        var waiter: CheckedContinuation<Value, any Error>?
    }

    private let state = Mutex(State())

    func settle(_ result: Result<Value, any Error>) {
        let waiter = state.withLock { state -> CheckedContinuation<Value, any Error>? in
            guard state.result == nil else { return nil }
            state.result = result
            defer { state.waiter = nil }
            return state.waiter
        }
        waiter?.resume(with: result)
    }

    func value() async throws -> Value {
        try await withCheckedThrowingContinuation { continuation in
            let result = state.withLock { state -> Result<Value, any Error>? in
                if state.result == nil { state.waiter = continuation }
                return state.result
            }
            if let result { continuation.resume(with: result) }
        }
    }
}
