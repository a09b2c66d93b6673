import KVCore
import MartletReplica
import NIOCore
import Synchronization

/// A flag with which the event loop cancels work queued on a `FairWorker`.
final class Cancellation: Sendable {
    private let flag: Atomic<Bool> = Atomic(false)

    var isCancelled: Bool { flag.load(ordering: .relaxed) }

    func cancel() { flag.store(true, ordering: .relaxed) }
}

/// A thread for work that is too costly for the event loop. Clients take turns, one job at
/// a time. The queue is unbounded, so callers must charge queued work to the memory budget.
///
/// `@unchecked Sendable`: `pendingCount` is used only on the event loop.
final class FairWorker<State>: @unchecked Sendable {
    private let loop: any EventLoop
    private let thread: WorkThread<State>
    private let jobs: Mutex<AlternatingQueue<WorkThread<State>.Work>> = Mutex(AlternatingQueue())
    private var pendingCount: Int = 0

    init(loop: any EventLoop, makeState: @escaping @Sendable () -> State) {
        self.loop = loop
        // Use normal priority. At bulk priority on a busy host, one costly job would delay all
        // clients ten times longer.
        thread = WorkThread(niceness: 0, makeState: makeState)
    }

    var isIdle: Bool { pendingCount == 0 }

    func close() { thread.close() }

    /// Runs `work` in the client's turn, then calls `finish` on the event loop with the result, or
    /// with nil if the job was cancelled.
    ///
    /// - Parameter clients: See `AlternatingQueue`.
    func submit<Output: Sendable>(
        for clients: [ClientID], unless cancellation: Cancellation,
        _ work: @escaping @Sendable (inout State) -> Output, finish: @escaping (Output?) -> Void
    ) {
        pendingCount += 1
        let finish: NIOLoopBound<(Output?) -> Void> = NIOLoopBound(finish, eventLoop: loop)
        let job: WorkThread<State>.Work = { [self] state in
            let output: Output? = cancellation.isCancelled ? nil : work(&state)
            loop.execute {
                self.pendingCount -= 1
                finish.value(output)
            }
        }
        jobs.withLock { $0.append(job, for: clients) }
        // The thread runs one job for each submission, but not necessarily this one.
        thread.submit { [self] state in jobs.withLock { $0.popFirst() }?(&state) }
    }
}
