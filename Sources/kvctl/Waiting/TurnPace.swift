import MartletClientCommand
import MartletRollingCore
import MartletSettings

/// Measures how fast an application's instances take their turns, to warn early of a wait that is too
/// short for them.
struct TurnPace {
    /// Only then has the wait seen how many instances go together, because the first goes alone.
    private static let minimumTurns: Int = 2

    /// When the number of pending instances last rose, and to what.
    private var start: (time: ContinuousClock.Instant, pending: Int)?
    private var pending: Int = 0
    private var mostAtOnce: Int = 1
    private var hasWarned: Bool = false

    /// Takes the next state of the application, and warns once.
    mutating func observe(_ name: String, _ state: Application, _ loop: WaitLoop) {
        let states: [Application.Instance.State] = state.instances.values.map(\.status.state)
        let now: ContinuousClock.Instant = .now
        let needed: Duration? = timeNeeded(
            waiting: states.count { $0 == .waiting }, updating: states.count { $0 == .updating },
            at: now)
        guard let needed, now + needed > loop.deadline, !hasWarned else { return }
        hasWarned = true
        let time: String = GoDuration.text(rounding: .seconds(needed.components.seconds + 1))
        Output.printError(
            "warning: at this pace, \(name) needs another \(time) for "
                + "\(Words.count(pending, "instance")), so the wait will end before the change "
                + "does. Raise --timeout, which is \(loop.limit). If the instances are all alike, "
                + "kvctl run --max-unavailable 25% lets more of them go at once")
    }

    /// The time for the remaining turns. Nil unless a turn has just ended, and the pace is known.
    mutating func timeNeeded(waiting: Int, updating: Int, at now: ContinuousClock.Instant)
        -> Duration?
    {
        let earlier: Int = exchange(&pending, with: waiting + updating)
        mostAtOnce = max(mostAtOnce, updating)
        if pending > earlier { start = (now, pending) }
        guard let start, pending < earlier, start.pending - pending >= Self.minimumTurns else {
            return nil
        }
        let pastRounds: Int = 1 + rounds(for: start.pending - pending - 1)
        // The present round may be about to end.
        return waiting == 0 ? nil : (now - start.time) / pastRounds * rounds(for: waiting)
    }

    private func rounds(for instances: Int) -> Int { (instances + mostAtOnce - 1) / mostAtOnce }
}
