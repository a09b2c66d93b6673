import KVCore
import MartletRaftCore

/// Work on a whole store, for a thread other than the event loop.
public struct StoreJob: Sendable {
    private let work: @Sendable () -> ReplicaEvent?

    fileprivate init(_ work: @escaping @Sendable () -> ReplicaEvent?) { self.work = work }

    /// Frees a store that is no longer used.
    init(discarding store: consuming Store) {
        let box = TransferBox(store)
        work = {
            _ = box.take()
            return nil
        }
    }

    /// Runs the job, which may be done only once. The shell passes the returned event, if any, to
    /// the replica.
    public func run() -> ReplicaEvent? { work() }
}

/// A fork of the store, after a large entry was applied to it.
public struct AppliedFork: Sendable {
    fileprivate let ticket: UInt64
    let store: TransferBox<Store>
    let envelope: Envelope
    let result: ApplyResult
}

/// Applies an entry that changes many keys to a fork of the store, on another thread. Meanwhile the
/// member takes part in consensus, and serves the state before the entry to serializable reads. The
/// fork then replaces the store in one step, so the entry stays atomic.
///
/// Invariant: while it runs, nothing is applied to the store or trimmed from it.
struct BackgroundApply {
    private(set) var isRunning: Bool = false
    private var ticket: UInt64 = 0

    mutating func start(
        _ envelope: Envelope, index: LogIndex, term: Term, _ bounds: RangeBounds,
        on store: inout Store
    ) -> StoreJob {
        isRunning = true
        ticket += 1
        let fork = TransferBox(store.fork())
        return StoreJob { [ticket] in
            var store = fork.take()
            let result = store.apply(envelope, index: index, term: term, respondingWithin: bounds)
            return .forkApplied(
                AppliedFork(
                    ticket: ticket, store: TransferBox(store), envelope: envelope, result: result))
        }
    }

    /// Whether this is the fork that was awaited.
    func awaits(_ fork: AppliedFork) -> Bool { isRunning && fork.ticket == ticket }

    /// Ends the background apply, after the fork or a snapshot has replaced the store.
    mutating func end() { isRunning = false }
}
