import HeapModule
import NIOCore

/// An action scheduled for a deadline.
///
/// `@unchecked Sendable`: passed to its loop once, and used only there.
final class LoopTimer: Comparable, @unchecked Sendable {
    let deadline: NIODeadline
    /// A sequence number that orders timers with the same deadline.
    fileprivate var number: UInt64 = 0
    fileprivate var isQueued = false
    /// Nil once the timer has run or was cancelled, so that its captures are released immediately.
    fileprivate var action: (() -> Void)?
    /// Called instead of the action if the loop shuts down first.
    fileprivate let abandoned: () -> Void

    init(
        deadline: NIODeadline, action: @escaping () -> Void,
        abandoned: @escaping () -> Void = {}
    ) {
        self.deadline = deadline
        self.action = action
        self.abandoned = abandoned
    }

    static func < (a: LoopTimer, b: LoopTimer) -> Bool {
        (a.deadline, a.number) < (b.deadline, b.number)
    }

    static func == (a: LoopTimer, b: LoopTimer) -> Bool { a === b }
}

/// A priority queue of timers, ordered by deadline.
struct LoopTimers {
    private var heap = Heap<LoopTimer>()
    private var nextNumber: UInt64 = 0
    private var cancelledCount = 0

    mutating func add(_ timer: LoopTimer) {
        guard timer.action != nil else { return }
        timer.number = nextNumber
        timer.isQueued = true
        nextNumber += 1
        heap.insert(timer)
    }

    /// The number of queued timers, including cancelled ones.
    var count: Int { heap.count }

    /// The earliest deadline, which may belong to a cancelled timer.
    var first: NIODeadline? { heap.min?.deadline }

    /// Removes and returns the next action that is due.
    mutating func popDue(_ now: NIODeadline) -> (() -> Void)? {
        while let timer = heap.min, timer.deadline <= now {
            heap.removeMin()
            if let action = timer.action {
                timer.action = nil
                return action
            }
            cancelledCount -= 1
        }
        return nil
    }

    /// Abandons all timers that have not run.
    mutating func removeAll() {
        for timer in heap.unordered where timer.action != nil {
            timer.action = nil
            timer.abandoned()
        }
        heap = Heap()
        cancelledCount = 0
    }

    /// Cancels a timer. It has no effect if the timer has already run.
    mutating func cancel(_ timer: LoopTimer) {
        guard timer.action != nil else { return }
        timer.action = nil
        guard timer.isQueued else { return }
        cancelledCount += 1
        // Rebuild the heap when most timers are cancelled, or frequently rescheduled ones would
        // pile up.
        if cancelledCount > 64, cancelledCount > heap.count / 2 {
            heap = Heap(heap.unordered.filter { $0.action != nil })
            cancelledCount = 0
        }
    }
}
