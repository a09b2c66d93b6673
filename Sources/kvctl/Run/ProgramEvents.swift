import KVClient
import MartletRollingCore
import Synchronization

/// What `kvctl run` reacts to, in order. Of several pending states, only the latest is kept.
final class ProgramEvents: Sendable {
    enum Event: Sendable {
        /// `takeState` has a new state.
        case changed
        /// The cluster has become unreachable.
        case interrupted(KVClientError)
        /// The server has rejected the watch, as for a missing permission.
        case rejected(KVClientError)
        case exited(Int32)
        /// The result of a check after the delivery with this number.
        case checked(ProgramRunner.State.Event, delivery: Int)
        case other(ProgramRunner.State.Event)
    }

    private struct Pending {
        var state: ConfigurationState?
        var interruption: KVClientError?
        var isFirst: Bool = true
    }

    let stream: AsyncStream<Event>
    private let continuation: AsyncStream<Event>.Continuation
    private let debounce: Duration?
    private let pending: Mutex<Pending> = Mutex(Pending())

    init(debounce: Duration?) {
        (stream, continuation) = AsyncStream.makeStream()
        self.debounce = debounce
    }

    func send(_ event: Event) { continuation.yield(event) }

    /// Follows the source until the task is cancelled.
    func follow(_ source: ConfigurationSource) async { await source.follow(take) }

    func takeState() -> ConfigurationState? { pending.withLock { $0.state.take() } }

    private func announceChange(after delay: Duration?) {
        guard let delay else { return send(.changed) }
        Task {
            try await Task.sleep(for: delay)
            send(.changed)
        }
    }

    @Sendable
    private func take(_ update: ConfigurationSource.Update) {
        pending.withLock { pending in
            let earlier: KVClientError? = pending.interruption.take()
            switch update {
            case .interrupted(let error):
                pending.interruption = error
                if earlier?.isRetryable != error.isRetryable {
                    send(error.isRetryable ? .interrupted(error) : .rejected(error))
                }
                return
            case .state(let state):
                if pending.state == nil { announceChange(after: pending.isFirst ? nil : debounce) }
                pending.state = state
                pending.isFirst = false
            case .resumed: break
            }
            guard let earlier else { return }
            Output.note(
                earlier.isRetryable
                    ? "kvctl: the cluster is reachable again" : "kvctl: the watch resumed")
        }
    }
}
