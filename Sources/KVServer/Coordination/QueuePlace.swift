import EtcdWire
import NIOCore
import Replica

/// A caller's place in a queue, from the moment it is asked for until it is at the front, or given up.
final class QueuePlace {
    /// Callers without a lease get one that nobody renews, as in etcd.
    private static let ownLeaseSeconds: Int64 = 60
    /// After a failure that passes.
    private static let pause = TimeAmount.seconds(1)

    private let queue: WaitingQueue
    private let value: ArraySlice<UInt8>
    private let store: StoreAccess
    private let done: (Result<TxnAnswer, RequestFailure>) -> Void
    /// The lease that the place lives with; 0 until there is one.
    private(set) var lease: Int64
    private let hasOwnLease: Bool
    private(set) var key: [UInt8] = []
    /// Who has the smallest is at the front; 0 until the place is taken.
    private(set) var createRevision: Int64 = 0
    /// When this call last wrote the key. If it is younger, the client has called again with the same lease,
    /// on another member perhaps, and the place is that call's.
    private var writtenRevision: Int64 = 0
    private var notice: ChangeNotice?
    private var isGivenUp = false

    /// `done` gets what the store said when the place was at the front, or why it can't be.
    init(
        in queue: WaitingQueue, lease: Int64, value: ArraySlice<UInt8>, _ store: StoreAccess,
        done: @escaping (Result<TxnAnswer, RequestFailure>) -> Void
    ) {
        self.queue = queue
        self.lease = lease
        self.value = value
        self.store = store
        self.done = done
        hasOwnLease = lease == 0
    }

    func take() {
        guard hasOwnLease else { return join() }
        store.grantLease(seconds: Self.ownLeaseSeconds) { [self] result in
            switch result {
            case .success(let id):
                lease = id
                isGivenUp ? leave() : join()
            case .failure(let failure): fail(failure)
            }
        }
    }

    /// Nobody waits any more: others needn't wait for this place.
    func giveUp() {
        isGivenUp = true
        notice?.cancel()
        if lease != 0 { leave() }
    }

    /// Writes the key. A client that calls again, because its member went away, keeps the place that it had:
    /// the create revision stays.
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
                if isGivenUp {
                    leave()
                } else if outcome.keyValues[2].first?.key == own.key {
                    done(.success(outcome))
                } else {
                    look()
                }
            case .failure(let failure): fail(failure)
            }
        }
    }

    /// Finds out who stands before this place, and waits until that key is gone: only one caller wakes up for
    /// each that leaves.
    private func look() {
        guard !isGivenUp else { return }
        let operations: [RequestOperation] = [
            .range(RangeRequest(key: key[...])),
            .range(queue.predecessor(ofPlaceAt: createRevision)),
        ]
        store.transact(if: queue.visibilityChecks, operations) { [self] result in
            guard !isGivenUp else { return }
            switch result {
            case .success(let outcome):
                // Its lease may have ended, which the store will say, or somebody has sent it to the end.
                guard outcome.keyValues[0].first?.numbers.createRevision == createRevision else {
                    return join()
                }
                guard let predecessor = outcome.keyValues[1].first else {
                    return done(.success(outcome))
                }
                let keys = [predecessor.key, key[...]].map {
                    WatchCreateRequest(key: $0, filters: .noPut)
                }
                notice = store.notice(keys, after: outcome.revision) { [self] in
                    if let failure = $0 { fail(failure) } else { look() }
                }
            // The place outlasts an election, and so does the wait.
            case .failure(let failure) where failure.error.code == .unavailable:
                store.replica.loop.after(Self.pause, look)
            case .failure(let failure): fail(failure)
            }
        }
    }

    private func fail(_ failure: RequestFailure) {
        if !isGivenUp { done(.failure(failure)) }
        isGivenUp = true
        if hasOwnLease, lease != 0 { store.revokeLease(lease) }
    }

    /// Takes the key away, unless it belongs to a later call.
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
            // The lease may live for long yet: a key that stays would hold everybody up.
            if case .failure(let failure) = result, failure.error.code == .unavailable {
                store.replica.loop.after(Self.pause, leave)
            }
        }
    }
}

extension EventLoop {
    /// Calls back on this loop, where the caller is as well.
    func after(_ time: TimeAmount, _ act: @escaping () -> Void) {
        let guarded = NIOLoopBound(act, eventLoop: self)
        scheduleTask(in: time) { guarded.value() }
    }
}
