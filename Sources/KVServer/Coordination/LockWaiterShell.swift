import EtcdWire
import MartletLocks
import MartletReplica
import NIOCore

/// Executes the effects of a `LockWaiter`. It outlives its request until the clean-up is done.
final class LockWaiterShell {
    private var waiter: LockWaiter
    private let store: StoreAccess
    private let respond: StoreAccess.Completion<LockWaiter.Grant>
    private var changeWatch: OneShotWatch?

    init(
        _ waiter: LockWaiter, _ store: StoreAccess,
        respond: @escaping StoreAccess.Completion<LockWaiter.Grant>
    ) {
        self.waiter = waiter
        self.store = store
        self.respond = respond
    }

    func start() { execute(waiter.start()) }

    func cancel() {
        changeWatch?.cancel()
        execute(waiter.cancel())
    }

    private func execute(_ effects: [LockWaiter.Effect]) {
        for effect in effects {
            switch effect {
            case .grantLease(let seconds):
                store.grantLease(seconds: seconds) { [self] in execute(waiter.leaseGranted($0)) }
            case .checkLease(let lease):
                execute(waiter.leaseChecked(exists: store.replica.hasLease(lease)))
            case .revokeLease(let lease): store.revokeLease(lease)
            case .transact(let step, let request):
                store.transact(request, isCleanUp: step == .leave) { [self] in
                    execute(waiter.transacted(step, $0))
                }
            case .watch(let keys, let revision):
                changeWatch = store.watchOnce(keys, after: revision) { [self] in
                    changeWatch = nil
                    execute(waiter.watchFired($0))
                }
            case .retryLater(let step, let seconds):
                store.replica.loop.after(.seconds(seconds)) { [self] in execute(waiter.retry(step))
                }
            case .respond(let result): respond(result)
            }
        }
    }
}

extension EventLoop {
    /// Runs a closure on this loop after a delay. The caller must be on this loop.
    func after(_ time: TimeAmount, _ act: @escaping () -> Void) {
        let guarded = NIOLoopBound(act, eventLoop: self)
        scheduleTask(in: time) { guarded.value() }
    }
}
