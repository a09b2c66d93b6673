import EtcdWire
import NIOCore
import Replica

/// A client that waits for a lock or for leadership, from its request until it reaches the front of
/// the queue or cancels.
final class LockWaiter {
    /// The TTL of the lease granted to a client that supplies none. As in etcd, that lease is never
    /// renewed.
    private static let ownLeaseSeconds: Int64 = 60
    /// The delay before retrying after a transient failure.
    private static let retryDelay = TimeAmount.seconds(1)

    private let queue: LockQueue
    private let value: ArraySlice<UInt8>
    private let store: StoreAccess
    private let done: (Result<DecodedTxnResponse, RequestFailure>) -> Void
    /// The lease that the key is attached to; 0 until one is granted.
    private(set) var lease: Int64
    private let hasOwnLease: Bool
    private(set) var key: [UInt8] = []
    /// The waiter with the lowest create revision holds the lock. 0 until the key is written.
    private(set) var createRevision: Int64 = 0
    /// The revision at which this request last wrote the key. A higher mod revision means that the
    /// client has retried with the same lease, possibly on another member, and that the retry now
    /// owns the key.
    private var writtenRevision: Int64 = 0
    private var changeWatch: OneShotWatch?
    private var isCancelled = false

    /// Creates a waiter. `done` receives the transaction that found it at the front, or the
    /// failure.
    init(
        in queue: LockQueue, lease: Int64, value: ArraySlice<UInt8>, _ store: StoreAccess,
        done: @escaping (Result<DecodedTxnResponse, RequestFailure>) -> Void
    ) {
        self.queue = queue
        self.lease = lease
        self.value = value
        self.store = store
        self.done = done
        hasOwnLease = lease == 0
    }

    func start() {
        guard hasOwnLease else { return join() }
        store.grantLease(seconds: Self.ownLeaseSeconds) { [self] result in
            switch result {
            case .success(let id):
                lease = id
                isCancelled ? leave() : join()
            case .failure(let failure): fail(failure)
            }
        }
    }

    /// Stops waiting and leaves the queue, so that later waiters are not blocked.
    func cancel() {
        isCancelled = true
        changeWatch?.cancel()
        if lease != 0 { leave() }
    }

    /// Writes the key. A client that retries after losing its member keeps its position, because
    /// the create revision does not change.
    private func join() {
        key = queue.key(of: lease)
        var put = PutRequest()
        put.key = key[...]
        put.value = value
        put.lease = lease
        let operations: [RequestOperation] = [
            .put(put), .range(RangeRequest(key: key[...])), .range(queue.front),
        ]
        store.transact(if: queue.visibilityChecks, operations) { [self] result in
            switch result {
            case .success(let outcome):
                // Before cluster version 5, apply does not repeat the visibility checks, and a
                // permission may have been revoked since the proposal.
                guard let own = outcome.keyValues[1].first else {
                    return fail(RequestFailure(.permissionDenied))
                }
                createRevision = own.numbers.createRevision
                writtenRevision = own.numbers.modRevision
                if isCancelled {
                    leave()
                } else if outcome.keyValues[2].first?.key == own.key {
                    done(.success(outcome))
                } else {
                    waitForPredecessor()
                }
            case .failure(let failure): fail(failure)
            }
        }
    }

    /// Finds the preceding waiter and waits until its key is deleted. Each deletion therefore wakes
    /// only one waiter.
    private func waitForPredecessor() {
        guard !isCancelled else { return }
        let operations: [RequestOperation] = [
            .range(RangeRequest(key: key[...])),
            .range(queue.predecessor(ofKeyCreatedAt: createRevision)),
        ]
        store.transact(if: queue.visibilityChecks, operations) { [self] result in
            guard !isCancelled else { return }
            switch result {
            case .success(let outcome):
                // The key was deleted or recreated. Rejoin, which fails if the lease has expired.
                guard outcome.keyValues[0].first?.numbers.createRevision == createRevision else {
                    return join()
                }
                guard let predecessor = outcome.keyValues[1].first else {
                    return done(.success(outcome))
                }
                let keys = [predecessor.key, key[...]].map {
                    WatchCreateRequest(key: $0, filters: .noPut)
                }
                changeWatch = store.watchOnce(keys, after: outcome.revision) { [self] in
                    if let failure = $0 { fail(failure) } else { waitForPredecessor() }
                }
            // The key survives a Raft election, so keep waiting.
            case .failure(let failure) where failure.isTransient:
                store.replica.loop.after(Self.retryDelay, waitForPredecessor)
            case .failure(let failure): fail(failure)
            }
        }
    }

    private func fail(_ failure: RequestFailure) {
        var failure: RequestFailure = failure
        // That error would promise that nothing was written.
        if failure.error == .useAnotherMember, createRevision != 0 { failure.error = .memberBehind }
        if !isCancelled { done(.failure(failure)) }
        isCancelled = true
        if hasOwnLease, lease != 0 { store.revokeLease(lease) }
    }

    /// Deletes the key, unless a later request owns it.
    private func leave() {
        if hasOwnLease { return store.revokeLease(lease) }
        guard writtenRevision != 0 else { return }
        var condition = Compare()
        condition.key = key[...]
        condition.target = .mod
        condition.operand = .modRevision(writtenRevision)
        var deletion = DeleteRangeRequest()
        deletion.key = key[...]
        store.transact(if: [condition], [.deleteRange(deletion)]) { [self] result in
            // Retry, because a key left on a long-lived lease would block all waiters.
            if case .failure(let failure) = result, failure.error.code == .unavailable {
                store.replica.loop.after(Self.retryDelay, leave)
            }
        }
    }
}

extension RequestFailure {
    /// Whether a waiting request should retry at this member.
    var isTransient: Bool { error.code == .unavailable && error != .useAnotherMember }
}

extension EventLoop {
    /// Runs a closure on this loop after a delay. The caller must be on this loop.
    func after(_ time: TimeAmount, _ act: @escaping () -> Void) {
        let guarded = NIOLoopBound(act, eventLoop: self)
        scheduleTask(in: time) { guarded.value() }
    }
}
