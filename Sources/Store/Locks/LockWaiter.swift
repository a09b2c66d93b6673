import EtcdWire
import MartletReplica

/// A request for a lock or for leadership, until it reaches the front of the queue or has left it.
/// It has no I/O: each method takes an event, and returns the effects for its shell to execute.
///
/// Requests with one lease share one key, and can commit in another order than they were sent:
///
/// 1. A request is delayed on its way to the leader, and its client gives up.
/// 2. The client retries at another member, and is granted the lock.
/// 3. The first request commits, and its member cleans up after it.
///
/// A request therefore removes only what cannot have been granted. It is granted only a key that it
/// has written, so a key that nobody has rewritten since its creation has no other holder. Nor has
/// a key behind a predecessor. In any other case, the key stays until its lease ends.
///
/// A request never joins twice, because its member cannot know that the client still waits:
///
/// 1. The member drops off the network, and the client retries at another one.
/// 2. The client is granted the lock, works and unlocks.
/// 3. The member returns, and finds the key deleted. A new key would block the queue.
package struct LockWaiter {
    /// The purpose of a transaction. The shell returns it with the outcome.
    package enum Step {
        case write, findPredecessor, leave
    }

    package enum Effect {
        /// Answered by `leaseGranted`.
        case grantLease(seconds: Int64)
        /// Answered by `leaseChecked`, from the member's applied state.
        case checkLease(Int64)
        /// A `ClientRequest.isCleanUp`.
        case revokeLease(Int64)
        /// Answered by `transacted`. The step `leave` is a `ClientRequest.isCleanUp`.
        case transact(Step, TxnRequest)
        /// Answered by `watchFired`, at the first event after the revision.
        case watch([WatchCreateRequest], after: Int64)
        /// Answered by `retry`.
        case retryLater(Step, seconds: Int64 = 1)
        /// Occurs at most once, and never after `cancel`.
        case respond(Result<Grant, RequestFailure>)
    }

    package struct Grant {
        package let leader: LeaderKey
        /// The transaction that found the key at the front.
        package let outcome: DecodedTxnResponse
    }

    /// The key as this request wrote it.
    private struct Written {
        let createRevision: Int64
        let modRevision: Int64
    }

    /// The TTL of the lease granted to a client that supplies none. As in etcd, that lease is never
    /// renewed.
    private static let ownLeaseSeconds: Int64 = 60
    /// How long a client that is sent to another member keeps its place in the queue.
    private static let handOverSeconds: Int64 = 5

    private let queue: LockQueue
    private let value: ArraySlice<UInt8>
    private let hasOwnLease: Bool
    /// 0 until the request's own lease is granted.
    private var lease: Int64
    private var written: Written?
    private var isClientWaiting: Bool = true

    private var key: ArraySlice<UInt8> { queue.key(of: lease)[...] }

    package init(in queue: LockQueue, lease: Int64, value: ArraySlice<UInt8>) {
        self.queue = queue
        self.lease = lease
        self.value = value
        hasOwnLease = lease == 0
    }

    // MARK: - Events

    package func start() -> [Effect] {
        hasOwnLease ? [.grantLease(seconds: Self.ownLeaseSeconds)] : write(over: nil)
    }

    /// The client no longer waits. A write in flight is undone when its outcome arrives.
    package mutating func cancel() -> [Effect] {
        guard isClientWaiting else { return [] }
        isClientWaiting = false
        return leave()
    }

    package mutating func leaseGranted(_ result: Result<Int64, RequestFailure>) -> [Effect] {
        switch result {
        case .success(let id):
            lease = id
            return isClientWaiting ? write(over: nil) : leave()
        case .failure(let failure): return fail(failure)
        }
    }

    /// Tells the client why its key is gone, and so whether it can ask again with this lease.
    package mutating func leaseChecked(exists: Bool) -> [Effect] {
        guard exists else { return fail(RequestFailure(.leaseNotFound)) }
        let detail: String = "this request's key was deleted; repeat the request to queue again"
        return fail(RequestFailure(.lockKeyDeleted, detail: detail))
    }

    package mutating func transacted(
        _ step: Step, _ result: Result<DecodedTxnResponse, RequestFailure>
    ) -> [Effect] {
        switch (step, result) {
        case (.write, .success(let outcome)): wrote(outcome)
        case (.write, .failure(let failure)): fail(failure)
        case (.findPredecessor, .success(let outcome)): foundPredecessor(outcome)
        // The key survives a Raft election, so keep waiting.
        case (.findPredecessor, .failure(let failure)):
            failure.isTransient ? [.retryLater(step)] : fail(failure)
        case (.leave, .success): []
        // A key left on a long-lived lease would block all waiters. A corruption alarm ends too.
        case (.leave, .failure(let failure)):
            [.unavailable, .resourceExhausted, .dataLoss].contains(failure.error.code)
                ? [.retryLater(step)] : []
        }
    }

    package mutating func watchFired(_ failure: RequestFailure?) -> [Effect] {
        if let failure { fail(failure) } else { findPredecessor() }
    }

    package func retry(_ step: Step) -> [Effect] { step == .leave ? leave() : findPredecessor() }

    // MARK: - Joining the queue

    /// Creates the key, or takes it over if it is still as it was read. A client that retries thus
    /// keeps its position, because the create revision does not change.
    private func write(over existing: KeyValue?) -> [Effect] {
        precondition(written == nil, "a request must join the queue only once")
        var put = PutRequest()
        put.key = key
        put.value = value
        put.lease = lease
        let read: RequestOperation = .range(RangeRequest(key: key))
        let isUnchanged: Compare = isModified(at: existing?.numbers.modRevision ?? 0)
        let request = TxnRequest(
            if: queue.visibilityChecks + [isUnchanged],
            then: [.put(put), read, .range(queue.front)], else: [read])
        return [.transact(.write, request)]
    }

    private mutating func wrote(_ outcome: DecodedTxnResponse) -> [Effect] {
        guard outcome.succeeded else {
            return isClientWaiting ? write(over: outcome.keyValues[0].first) : []
        }
        // Before cluster version 5, apply does not repeat the visibility checks, and a permission
        // may have been revoked since the proposal.
        guard let own = outcome.keyValues[1].first else {
            return fail(RequestFailure(.permissionDenied))
        }
        written = Written(
            createRevision: own.numbers.createRevision, modRevision: own.numbers.modRevision)
        guard isClientWaiting else { return leave() }
        return outcome.keyValues[2].first?.key == own.key ? grant(own, outcome) : findPredecessor()
    }

    // MARK: - Waiting

    /// Each request waits for the key before its own, so a deletion wakes only one.
    private func findPredecessor() -> [Effect] {
        guard isClientWaiting, let written else { return [] }
        let reads: [RequestOperation] = [
            .range(RangeRequest(key: key)),
            .range(queue.predecessor(ofKeyCreatedAt: written.createRevision)),
        ]
        return [.transact(.findPredecessor, TxnRequest(if: queue.visibilityChecks, then: reads))]
    }

    private mutating func foundPredecessor(_ outcome: DecodedTxnResponse) -> [Effect] {
        guard isClientWaiting else { return [] }
        let own: KeyValue? = outcome.keyValues[0].first
        guard let own, own.numbers.createRevision == written?.createRevision else {
            // The key was deleted or recreated, so nothing is left to clean up.
            written = nil
            return [.checkLease(lease)]
        }
        guard let predecessor = outcome.keyValues[1].first else { return grant(own, outcome) }
        let deletions: [WatchCreateRequest] = [predecessor.key, key].map {
            WatchCreateRequest(key: $0, filters: .noPut)
        }
        return [.watch(deletions, after: outcome.revision)]
    }

    // MARK: - Ending

    private mutating func grant(_ own: KeyValue, _ outcome: DecodedTxnResponse) -> [Effect] {
        isClientWaiting = false
        var leader = LeaderKey()
        leader.name = queue.name
        leader.key = key
        leader.revision = own.numbers.createRevision
        leader.lease = lease
        return [.respond(.success(Grant(leader: leader, outcome: outcome)))]
    }

    private mutating func fail(_ failure: RequestFailure) -> [Effect] {
        guard isClientWaiting else { return [] }
        var failure: RequestFailure = failure
        // That error would promise that nothing was written.
        if failure.error == .useAnotherMember, written != nil { failure.error = .memberBehind }
        isClientWaiting = false
        let awaitsRetry: Bool = failure.error == .memberBehind && !hasOwnLease
        return [.respond(.failure(failure))]
            + (awaitsRetry ? [.retryLater(.leave, seconds: Self.handOverSeconds)] : leave())
    }

    private func leave() -> [Effect] {
        if hasOwnLease { return lease == 0 ? [] : [.revokeLease(lease)] }
        guard let written else { return [] }
        var deletion = DeleteRangeRequest()
        deletion.key = key
        var removal: RequestOperation = .deleteRange(deletion)
        if written.createRevision != written.modRevision {
            let isFront: Compare = queue.hasNoKey(createdBefore: written.createRevision)
            removal = .txn(TxnRequest(if: [isFront], then: [], else: [removal]))
        }
        let request = TxnRequest(if: [isModified(at: written.modRevision)], then: [removal])
        return [.transact(.leave, request)]
    }

    /// An absent key has the revision 0.
    private func isModified(at revision: Int64) -> Compare {
        var condition = Compare()
        condition.key = key
        condition.target = .mod
        condition.operand = .modRevision(revision)
        return condition
    }
}

extension RequestFailure {
    /// Whether a waiting request should retry at this member.
    package var isTransient: Bool { error.code == .unavailable && error != .useAnotherMember }
}
