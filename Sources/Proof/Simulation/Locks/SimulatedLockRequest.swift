import EtcdWire
import MartletLocks
import MartletRaftCore
import MartletReplica

/// Executes the effects of a `LockWaiter`, like the server's `CoordinationRequest` and
/// `LockWaiterShell`, and tells the oracle when the request has nothing left in progress.
final class SimulatedLockRequest {
    /// A lease that the member grants would otherwise block the lock for the rest of the run.
    private static let maxOwnLeaseSeconds: Int64 = 6

    private let store: SimulatedStoreAccess
    private let respond: SimulatedStoreAccess.Completion<LockWaiter.Grant>
    private let name: String
    private var waiter: LockWaiter
    private var lease: Int64
    private var isFinished: Bool = false
    private var wasGranted: Bool = false
    /// Whether a write's outcome is unknown, or the request's own lease is left to expire.
    private var isInDoubt: Bool = false
    /// The number of operations and timers in progress.
    private var pendingCount: Int = 0
    /// A watch that should have fired, and when that was first seen.
    private var overdue: (watch: WatchStreamID, since: Microseconds)?

    private var run: SimulationRun { store.run }

    init(
        lease: Int64, _ store: SimulatedStoreAccess,
        respond: @escaping SimulatedStoreAccess.Completion<LockWaiter.Grant>
    ) {
        self.lease = lease
        self.store = store
        self.respond = respond
        name = "lock request \(store.run.clients.newID())"
        waiter = LockWaiter(
            in: LockQueue(name: LockOracle.name[...]), lease: lease, value: ArraySlice(name.utf8))
    }

    func start() {
        log("starts with lease \(lease)")
        execute(waiter.start())
    }

    func cancel() {
        guard !isFinished else { return }
        log("is cancelled")
        isFinished = true
        if store.withdraw() { pendingCount -= 1 }
        store.closeWatch()
        execute(waiter.cancel())
    }

    private func log(_ text: @autoclosure () -> String) {
        run.log("\(name) at n\(store.member.id) \(text())")
    }

    private func execute(_ effects: [LockWaiter.Effect]) {
        effects.forEach(execute)
        guard isFinished, !wasGranted, pendingCount == 0 else { return }
        run.guarded { () throws(Violation) in
            try run.lockOracle.left(
                value: Array(name.utf8), isInDoubt: isInDoubt, run.clients.oracle.model)
        }
    }

    private func completed(with effects: [LockWaiter.Effect]) {
        pendingCount -= 1
        execute(effects)
    }

    private func execute(_ effect: LockWaiter.Effect) {
        switch effect {
        case .grantLease(let seconds):
            pendingCount += 1
            store.grantLease(seconds: min(seconds, Self.maxOwnLeaseSeconds)) { [self] result in
                lease = (try? result.get()) ?? 0
                completed(with: waiter.leaseGranted(result))
            }
        case .checkLease(let lease):
            let exists: Bool = store.process?.replica.hasLease(lease) == true
            waiter.leaseChecked(exists: exists).forEach(execute)
        case .revokeLease(let lease):
            pendingCount += 1
            store.revokeLease(lease) { [self] result in
                if case .failure(let failure) = result, failure.error != .leaseNotFound {
                    isInDoubt = true
                }
                completed(with: [])
            }
        case .transact(let step, let transaction):
            pendingCount += 1
            store.transact(transaction, isCleanUp: step == .leave) { [self] result in
                log("ends \(step): \(result.map { ($0.succeeded, revision: $0.revision) })")
                if step == .write, case .failure(let failure) = result, failure.error.isTimeout {
                    isInDoubt = true
                }
                completed(with: waiter.transacted(step, result))
            }
        case .watch(let keys, let revision):
            store.watchOnce(keys, after: revision) { [self] in execute(waiter.watchFired($0)) }
        case .retryLater(let step, let seconds):
            pendingCount += 1
            store.after(Microseconds(seconds) * 1_000_000) { [self] in
                // A member that stays behind repeats its clean-up for ever, but the run must end.
                if run.phase != .quiet { completed(with: waiter.retry(step)) }
            }
        case .respond(let result):
            guard !isFinished else {
                return run.report("LockOracle", "\(name) responds after it has ended")
            }
            log("responds: \(result.map(\.leader.revision))")
            isFinished = true
            wasGranted = (try? result.get()) != nil
            respond(result)
        }
    }

    /// Checks that a request on a healthy member sleeps only while its key has a predecessor.
    func checkProgress() {
        guard let watch = store.watch, let revision = store.process?.replica.revision else {
            return
        }
        Check.lockProgress.decided()
        let queue: [Model.Version] = LockOracle.queue(in: run.clients.oracle.model, at: revision)
        if queue.dropFirst().contains(where: { $0.lease == lease }) { return }
        guard let overdue, overdue.watch == watch else { return overdue = (watch, run.now) }
        if run.now > overdue.since + run.clientTimeoutMicroseconds {
            run.report("LockOracle", "\(name) keeps waiting without a predecessor")
        }
    }
}
