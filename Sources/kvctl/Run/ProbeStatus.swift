import MartletRollingCore
import Synchronization

/// What `ProbeServer` reports.
final class ProbeStatus: Sendable {
    private struct State {
        var program = ProgramProbes()
        var isShuttingDown: Bool = false
        /// When the instance last stopped being ready.
        var withdrawnAt: ContinuousClock.Instant?

        var isReady: Bool { program.isReady && !isShuttingDown }
    }

    private let state: Mutex<State> = Mutex(State())

    var isReady: Bool { state.withLock { $0.isReady } }
    var isLive: Bool { state.withLock { $0.program.isLive } }

    func update(_ program: ProgramProbes) { change { $0.program = program } }

    /// Makes the instance unready for good, and returns once it has been unready for this long.
    func drain(for time: Duration) async {
        change { $0.isShuttingDown = true }
        guard let start = state.withLock({ $0.withdrawnAt }) else { return }
        try? await Task.sleep(until: start + time)
    }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { state in
            let wasReady: Bool = state.isReady
            body(&state)
            if wasReady, !state.isReady { state.withdrawnAt = .now }
        }
    }
}
