import NIOCore

/// Decides how long an idle loop busy-polls for events before it sleeps.
///
/// Waking a sleeping thread takes tens of microseconds on a virtual machine whose processor has
/// halted. A put involves a dozen waits across three members, most not much longer than that. While
/// work is frequent, the loop therefore polls, and yields to other threads in between
/// (`sched_yield`). When there are only heartbeats, it sleeps immediately.
///
/// Yielding costs the thread its time slice. If other threads are CPU-bound, the loop therefore
/// sleeps too, because the scheduler prefers a woken thread or moves it to another processor.
package struct IdlePolling {
    /// The default polling time, which exceeds most waits under frequent work.
    package static let defaultLimit = TimeAmount.microseconds(100)
    /// The maximum polling time. A thread that polled longer would hardly ever sleep.
    package static let largestLimit = idleThreshold
    /// With more sockets, most events come from unrelated quiet clients, and predict no other.
    static let maxSockets: Int = 2_048

    private let limit: TimeAmount
    /// The number of waits that sleep immediately before polling resumes.
    private var sleepsAhead = Self.sleepsAfterIdle

    /// A wait of this length means that the loop is idle. A futile poll costs at most a hundredth
    /// of it.
    private static let idleThreshold = TimeAmount.milliseconds(10)
    /// This exceeds the number of followers that respond to a heartbeat.
    private static let sleepsAfterIdle = 8
    /// A yield that takes this long means that other threads are CPU-bound. Without this rule,
    /// lease renewals on 64 connections × 16 streams were a quarter slower. With a threshold of 300
    /// µs, puts on 8 × 16 gained nothing.
    private static let contentionThreshold = TimeAmount.milliseconds(1)
    private static let sleepsAfterContention = 64

    /// - Parameter limit: The maximum polling time; zero disables polling.
    init(limit: TimeAmount) {
        self.limit = limit
    }

    /// How long to poll before the next sleep.
    var time: TimeAmount { sleepsAhead > 0 ? .zero : limit }

    /// Records how long other threads held the processor between two polls.
    mutating func yielded(for time: TimeAmount) {
        if time >= Self.contentionThreshold { sleepsAhead = Self.sleepsAfterContention }
    }

    /// Records the duration of a wait, whether the loop polled or slept.
    mutating func waited(_ time: TimeAmount) {
        if time >= Self.idleThreshold {
            sleepsAhead = Self.sleepsAfterIdle
        } else if sleepsAhead > 0 {
            sleepsAhead -= 1
        }
    }
}
