import CMartletEpoll
import Dispatch
import Glibc
import NIOCore
import Synchronization

/// A SwiftNIO event loop that waits on epoll and runs timers and tasks on its own thread.
///
/// NIOPosix's loop took 3,200 instructions per turn for its locks and queues and 1,200 for its
/// selector, and a single put costs a leader five turns. Here a task from the loop's own thread
/// takes no lock, and epoll's timeout serves as the timer.
///
/// `@unchecked Sendable`: state outside the mutex is accessed only by the loop's thread.
package final class SocketLoop: EventLoop, @unchecked Sendable {
    private typealias Task = @Sendable () -> Void

    /// The tasks submitted by other threads.
    private struct Inbox {
        var tasks: [Task] = []
        /// Whether the wake-up event was signalled since the loop last took the tasks.
        var isSignalled = false
        var isEnded = false
    }

    /// A descriptor registered with epoll.
    private struct Registration {
        var source: any EventSource
        /// Distinguishes this registration from an earlier use of the same descriptor within one
        /// turn.
        var generation: UInt32
    }

    /// The maximum number of events returned by one poll.
    private static let maxEventsPerPoll = 256
    /// The maximum polls per turn. Polling again while there is input lets new requests join the
    /// turn's batch. Compared with one poll, put throughput rose by 6 % with 8 connections × 16
    /// streams, and by 3 % with 64 × 1.
    private static let maxPollsPerTurn = 4
    /// Polling stops for the turn after this many bytes, so that timers and the received requests
    /// get processed.
    private static let maxBytesPerTurn = 1 << 20
    /// Tasks may queue further tasks. After this many rounds, the descriptors are polled again.
    private static let maxTaskRoundsPerTurn = 8
    /// The size of one socket read.
    static let readBytes = 64 << 10

    private let poll: Int32
    private let wakeUpDescriptor: Int32
    private let inbox = Mutex(Inbox())
    @exclusivity(unchecked) private var thread = pthread_self()
    @exclusivity(unchecked) private var registrations: [Registration?] = []
    @exclusivity(unchecked) private var registrationCount: Int = 0
    private var generation: UInt32 = 0
    @exclusivity(unchecked) private var tasks: [Task] = []
    @exclusivity(unchecked) private var running: [Task] = []
    @exclusivity(unchecked) private var timers = LoopTimers()
    @exclusivity(unchecked) private var isStopping = false
    private var whenStopped: [(DispatchQueue, @Sendable ((any Error)?) -> Void)] = []
    /// The bytes that all sockets have read in this turn.
    @exclusivity(unchecked) var readInTurn = 0
    /// The read buffer shared by all sockets.
    @exclusivity(unchecked) var readBuffer = ByteBufferAllocator().buffer(
        capacity: SocketLoop.readBytes)
    @exclusivity(unchecked) private var idlePolling: IdlePolling

    /// Creates the loop and starts its thread.
    ///
    /// - Parameter idlePolling: How long the thread may busy-poll before it sleeps, while work is
    ///   frequent.
    package init(idlePolling: TimeAmount = IdlePolling.defaultLimit) {
        self.idlePolling = IdlePolling(limit: idlePolling)
        poll = epoll_create1(Int32(EPOLL_CLOEXEC))
        wakeUpDescriptor = eventfd(0, Int32(EFD_CLOEXEC | EFD_NONBLOCK))
        precondition(
            poll >= 0 && wakeUpDescriptor >= 0,
            "cannot create the event loop's descriptors: errno \(errno)")
        // This fails only when memory is exhausted, and nothing can run without a loop.
        try! add(
            WakeUpEvent(descriptor: wakeUpDescriptor) { [unowned self] in drainInbox() },
            wakeUpDescriptor, EPOLLIN.rawValue)
        let started = DispatchSemaphore(value: 0)
        let body = ThreadBody { [self] in
            thread = pthread_self()
            // Block SIGPIPE, so that writing to a closed connection fails instead of killing the
            // process.
            var brokenPipe = sigset_t()
            sigemptyset(&brokenPipe)
            sigaddset(&brokenPipe, SIGPIPE)
            pthread_sigmask(SIG_BLOCK, &brokenPipe, nil)
            started.signal()
            run()
        }
        body.start()
        started.wait()
    }

    deinit {
        Glibc.close(poll)
        Glibc.close(wakeUpDescriptor)
    }

    // MARK: Descriptors

    /// Registers a descriptor for the epoll events in `interest`, level-triggered. Errors and
    /// hang-ups are always reported.
    ///
    /// - Throws: `IOError` if `epoll_ctl` fails.
    func add(_ source: any EventSource, _ descriptor: Int32, _ interest: UInt32) throws {
        generation &+= 1
        let number = Int(descriptor)
        while registrations.count <= number { registrations.append(nil) }
        registrations[number] = Registration(source: source, generation: generation)
        guard control(EPOLL_CTL_ADD, descriptor, interest) else {
            registrations[number] = nil
            throw IOError(errnoCode: errno, reason: "epoll_ctl")
        }
        registrationCount += 1
    }

    func change(_ descriptor: Int32, _ interest: UInt32) {
        let isChanged = control(EPOLL_CTL_MOD, descriptor, interest)
        precondition(isChanged, "the descriptor is not registered: errno \(errno)")
    }

    /// Unregisters a descriptor. Call it before closing the descriptor.
    func remove(_ descriptor: Int32) {
        if registrations[Int(descriptor)].take() != nil { registrationCount -= 1 }
        _ = control(EPOLL_CTL_DEL, descriptor, 0)
    }

    private func control(_ operation: Int32, _ descriptor: Int32, _ interest: UInt32) -> Bool {
        let generation = registrations[Int(descriptor)]?.generation ?? 0
        let key = UInt64(generation) << 32 | UInt64(UInt32(bitPattern: descriptor))
        var event = epoll_event(events: interest, data: epoll_data_t(u64: key))
        return epoll_ctl(poll, operation, descriptor, &event) == 0
    }

    // MARK: Loop thread

    private func run() {
        let ready = UnsafeMutablePointer<epoll_event>.allocate(capacity: Self.maxEventsPerPoll)
        defer { ready.deallocate() }
        while !isStopping {
            wait(into: ready)
            runTimers()
            runTasks()
        }
        end()
    }

    /// Waits until a descriptor, timer or task is ready, and dispatches the descriptors' events.
    private func wait(into ready: UnsafeMutablePointer<epoll_event>) {
        readInTurn = 0
        var count = tasks.isEmpty ? awaitEvents(into: ready) : pollEvents(into: ready, timeout: 0)
        for polls in 1... {
            for event in UnsafeBufferPointer(start: ready, count: count) { dispatch(event) }
            guard count > 0, polls < Self.maxPollsPerTurn, readInTurn < Self.maxBytesPerTurn else {
                return
            }
            count = pollEvents(into: ready, timeout: 0)
        }
    }

    /// Busy-polls for the time that `idlePolling` allows, then sleeps until an event arrives or a
    /// timer is due.
    private func awaitEvents(into ready: UnsafeMutablePointer<epoll_event>) -> Int {
        let start = NIODeadline.now()
        defer { idlePolling.waited(.now() - start) }
        let pollingEnd = min(start + idlePolling.time, timers.first ?? .distantFuture)
        var now = start
        while now < pollingEnd, registrationCount <= IdlePolling.maxSockets {
            let count = pollEvents(into: ready, timeout: 0)
            guard count == 0 else { return count }
            sched_yield()
            let before = now
            now = .now()
            idlePolling.yielded(for: now - before)
        }
        return pollEvents(into: ready, timeout: sleepMilliseconds)
    }

    /// Calls `epoll_wait` and returns the number of ready descriptors.
    ///
    /// - Parameter timeout: The timeout in milliseconds; -1 waits indefinitely.
    private func pollEvents(into ready: UnsafeMutablePointer<epoll_event>, timeout: Int32) -> Int {
        let count = epoll_wait(poll, ready, Int32(Self.maxEventsPerPoll), timeout)
        precondition(count >= 0 || errno == EINTR, "epoll_wait: errno \(errno)")
        return max(0, Int(count))
    }

    private func dispatch(_ event: epoll_event) {
        let descriptor = Int(UInt32(truncatingIfNeeded: event.data.u64))
        let generation = UInt32(truncatingIfNeeded: event.data.u64 >> 32)
        guard let registration = registrations[descriptor], registration.generation == generation
        else { return }
        registration.source.ready(event.events)
    }

    /// The time until the next timer in milliseconds, rounded up so that the timer is due on
    /// waking.
    private var sleepMilliseconds: Int32 {
        guard let deadline = timers.first else { return -1 }
        let nanoseconds = (deadline - .now()).nanoseconds
        guard nanoseconds > 0 else { return 0 }
        return Int32(min((nanoseconds + 999_999) / 1_000_000, 3_600_000))
    }

    private func runTimers() {
        guard timers.first != nil else { return }
        let now = NIODeadline.now()
        while let action = timers.popDue(now) { action() }
    }

    private func runTasks() {
        for _ in 0..<Self.maxTaskRoundsPerTurn where !tasks.isEmpty {
            swap(&tasks, &running)
            for task in running { task() }
            running.removeAll(keepingCapacity: true)
        }
    }

    private func drainInbox() {
        var taken: [Task] = []
        inbox.withLock {
            swap(&taken, &$0.tasks)
            $0.isSignalled = false
        }
        tasks.append(contentsOf: taken)
    }

    /// Closes the remaining sources, runs the tasks that this queues, and calls the shutdown
    /// callbacks.
    private func end() {
        inbox.withLock { $0.isEnded = true }
        drainInbox()
        repeat {
            for registration in registrations { registration?.source.loopEnds() }
            runTasks()
        } while registrations.contains { $0 != nil && !($0!.source is WakeUpEvent) }
        tasks.removeAll()
        timers.removeAll()
        // Clear the thread ID, which another thread may soon reuse.
        thread = 0
        for (queue, callback) in whenStopped { queue.async { callback(nil) } }
    }

    // MARK: EventLoop

    package var inEventLoop: Bool { pthread_equal(pthread_self(), thread) != 0 }

    package func execute(_ task: @escaping @Sendable () -> Void) {
        if inEventLoop {
            tasks.append(task)
            return
        }
        let mustSignal = inbox.withLock { handOver in
            guard !handOver.isEnded else { return false }
            handOver.tasks.append(task)
            defer { handOver.isSignalled = true }
            return !handOver.isSignalled
        }
        if mustSignal { eventfd_write(wakeUpDescriptor, 1) }
    }

    @discardableResult
    package func scheduleTask<T>(
        deadline: NIODeadline, _ task: @escaping @Sendable () throws -> T
    ) -> Scheduled<T> {
        let promise = makePromise(of: T.self)
        let timer = LoopTimer(
            deadline: deadline,
            action: {
                do {
                    promise.assumeIsolated().succeed(try task())
                } catch {
                    promise.fail(error)
                }
            }, abandoned: { promise.fail(EventLoopError.shutdown) })
        onLoop { $0.timers.add(timer) }
        return Scheduled(promise: promise) { [self] in onLoop { $0.timers.cancel(timer) } }
    }

    @discardableResult
    package func scheduleTask<T>(
        in delay: TimeAmount, _ task: @escaping @Sendable () throws -> T
    ) -> Scheduled<T> {
        scheduleTask(deadline: .now() + delay, task)
    }

    private func onLoop(_ action: @escaping @Sendable (SocketLoop) -> Void) {
        if inEventLoop { action(self) } else { execute { action(self) } }
    }

    package func shutdownGracefully(
        queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void
    ) {
        let hasEnded = inbox.withLock { $0.isEnded }
        guard !hasEnded else { return queue.async { callback(nil) } }
        onLoop {
            $0.whenStopped.append((queue, callback))
            $0.isStopping = true
        }
    }
}

/// The handler of a registered descriptor. Its methods are called on the loop.
protocol EventSource: AnyObject {
    /// - Parameter events: The epoll event mask.
    func ready(_ events: UInt32)
    /// Closes the descriptor because the loop is shutting down.
    func loopEnds()
}

/// The eventfd that wakes the loop when another thread submits a task.
private final class WakeUpEvent: EventSource {
    private let descriptor: Int32
    private let signalled: () -> Void

    init(descriptor: Int32, signalled: @escaping () -> Void) {
        self.descriptor = descriptor
        self.signalled = signalled
    }

    func ready(_ events: UInt32) {
        var count: eventfd_t = 0
        eventfd_read(descriptor, &count)
        signalled()
    }

    func loopEnds() {}
}

/// Runs a closure on a detached thread.
private final class ThreadBody {
    private let run: () -> Void

    init(_ run: @escaping () -> Void) { self.run = run }

    func start() {
        var attributes = pthread_attr_t()
        pthread_attr_init(&attributes)
        pthread_attr_setdetachstate(&attributes, Int32(PTHREAD_CREATE_DETACHED))
        defer { pthread_attr_destroy(&attributes) }
        var thread = pthread_t()
        let body = Unmanaged.passRetained(self).toOpaque()
        let code = pthread_create(
            &thread, &attributes,
            { body in
                Unmanaged<ThreadBody>.fromOpaque(body!).takeRetainedValue().run()
                return nil
            }, body)
        precondition(code == 0, "cannot start the event loop's thread: errno \(code)")
    }
}
