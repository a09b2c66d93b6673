import NIOCore
import NIOPosix

/// Runs tasks on an event loop, so that they use its sockets without waking another thread.
///
/// The HTTP server's loops also carry DNS, health checks and proxies. A task that may block or compute
/// for long must leave its loop, with `offLoop`.
final class EventLoopExecutor: TaskExecutor {
    private let loop: any EventLoop

    init(_ loop: any EventLoop) { self.loop = loop }

    /// For a new task that should stay on the caller's loop; nil outside of a loop.
    static var current: EventLoopExecutor? {
        MultiThreadedEventLoopGroup.currentEventLoop.map(EventLoopExecutor.init)
    }

    func enqueue(_ job: consuming ExecutorJob) {
        let job: UnownedJob = UnownedJob(job)
        loop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    /// Prepares a response, on the cooperative thread pool if the condition holds.
    static func offLoop(if isSlow: Bool, _ respond: () async -> HTTPReply) async -> HTTPReply {
        guard isSlow else { return await respond() }
        return await withTaskExecutorPreference(globalConcurrentExecutor, operation: respond)
    }
}
