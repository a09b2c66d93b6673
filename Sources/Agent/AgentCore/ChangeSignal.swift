import NIOCore
import NIOPosix
import Synchronization

/// An event that happens once, and that many tasks wait for with deadlines of their own.
///
/// All waiters share one timer, because a cancelled `Task.sleep` keeps its memory until it is due.
final class ChangeSignal: Sendable {
    private struct Waiter {
        let continuation: CheckedContinuation<Void, Never>
        let deadline: NIODeadline
    }

    private struct State {
        var hasFired: Bool = false
        var waiters: [UInt64: Waiter] = [:]
        var lastID: UInt64 = 0
        var timer: (deadline: NIODeadline, task: Scheduled<Void>)?
    }

    private let state: Mutex<State> = Mutex(State())

    var hasFired: Bool { state.withLock { $0.hasFired } }
    var hasWaiters: Bool { state.withLock { !$0.waiters.isEmpty } }

    func fire() {
        state.withLock { $0.hasFired = true }
        resume { _ in true }
    }

    /// Returns when the signal has fired, the deadline has passed or the task is cancelled.
    func wait(until deadline: NIODeadline) async {
        let id = state.withLock { state in
            state.lastID += 1
            return state.lastID
        }
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let isWaiting = state.withLock { state in
                    guard !state.hasFired, !Task.isCancelled else { return false }
                    state.waiters[id] = Waiter(continuation: continuation, deadline: deadline)
                    let nextWakeup: NIODeadline = state.timer?.deadline ?? .distantFuture
                    if deadline < nextWakeup { arm(&state, deadline) }
                    return true
                }
                if !isWaiting { continuation.resume() }
            }
        } onCancel: {
            state.withLock { $0.waiters.removeValue(forKey: id) }?.continuation.resume()
        }
    }

    private func arm(_ state: inout State, _ deadline: NIODeadline?) {
        state.timer?.task.cancel()
        state.timer = deadline.map { deadline in
            // A timer on another loop would wake its thread.
            let loop: any EventLoop =
                MultiThreadedEventLoopGroup.currentEventLoop
                ?? MultiThreadedEventLoopGroup.singleton.any()
            let task = loop.scheduleTask(deadline: deadline) {
                let now = NIODeadline.now()
                self.resume { $0 <= now }
            }
            return (deadline, task)
        }
    }

    private func resume(where isDue: (NIODeadline) -> Bool) {
        let due = state.withLock { state in
            let due = state.waiters.filter { isDue($0.value.deadline) }
            for id in due.keys { state.waiters[id] = nil }
            arm(&state, state.waiters.values.lazy.map(\.deadline).min())
            return due
        }
        for waiter in due.values { waiter.continuation.resume() }
    }
}

/// The signals for the next change of each topic.
struct ChangeSignals<Topic: Hashable> {
    /// Above this number of signals, those without waiters are dropped.
    private static var sweepThreshold: Int { 20_000 }

    private var signals: [Topic: ChangeSignal] = [:]

    mutating func next(_ topic: Topic) -> ChangeSignal {
        if let signal = signals[topic] { return signal }
        if signals.count >= Self.sweepThreshold {
            // A task may be about to wait for one of them, so they fire.
            for (topic, signal) in signals where !signal.hasWaiters { fire(topic) }
        }
        let signal = ChangeSignal()
        signals[topic] = signal
        return signal
    }

    mutating func fire(_ topic: Topic) { signals.removeValue(forKey: topic)?.fire() }

    mutating func fireAll(where isAffected: (Topic) -> Bool) {
        for topic in signals.keys.filter(isAffected) { fire(topic) }
    }

    mutating func fireAll() {
        for signal in signals.values { signal.fire() }
        signals = [:]
    }
}
