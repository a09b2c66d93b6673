import Dispatch
import NIOCore

/// Runs tasks outside the cooperative thread pool, which an application can occupy for longer than
/// a lease lives. A serial dispatch queue gets a thread however busy the cores are.
///
/// Whatever a renewal calls must stay off that pool too. It therefore uses no actor that other
/// tasks share, no `Task.sleep`, and no task without this preference.
final class DedicatedExecutor: TaskExecutor {
    /// For renewals, and for the connections and logins that they need.
    static let requests: DedicatedExecutor = .init(label: "martlet.requests")
    /// For timers and the deadlines of locks. It reads no file, so a slow disk cannot delay them.
    static let deadlines: DedicatedExecutor = .init(label: "martlet.deadlines")

    private let queue: DispatchQueue

    private init(label: String) { queue = DispatchQueue(label: label) }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    /// Like `Task.sleep`, whose timer fires on the cooperative pool.
    static func sleep(for duration: Duration) async throws(KVClientError) {
        await Latch().wait(atMost: duration)
        if Task.isCancelled { throw .cancelledByCaller }
    }

    /// Starts a timer, which the caller must cancel.
    static func schedule(
        after delay: Duration, _ action: @escaping @Sendable () -> Void
    ) -> any DispatchSourceTimer {
        let timer = DispatchSource.makeTimerSource(queue: deadlines.queue)
        let nanoseconds = Int(clamping: TimeAmount(max(delay, .zero)).nanoseconds)
        timer.schedule(deadline: .now() + .nanoseconds(nanoseconds))
        timer.setEventHandler(handler: action)
        timer.activate()
        return timer
    }
}
