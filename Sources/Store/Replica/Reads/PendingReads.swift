import EtcdWire
import KVCore
import MartletBounds
import MartletRaftCore

/// A read that waits until this member has applied everything that was committed when it arrived.
struct PendingRead {
    enum Kind {
        case range(Shared<RangeRequest>)
        case txn(Shared<TxnRequest>)
        case leases
        case members
        /// The alarms of one kind, or all of them.
        case alarms(Alarm.Kind?)
        case barrier
        case auth(AuthRequestKind, body: [UInt8])
        case extensionRequest(ExtensionRequest, body: [UInt8])
        /// A request of any kind that must be authorized against up-to-date state.
        case admission(Shared<ClientRequest>)
        /// The next watch on this stream, which this member's own state denied.
        case watch(WatchStreamID)
        /// A lease request that this member serves as the leader.
        case lease(LeaseRead)
    }
    /// The client's request, or nil for a watch or for a lease request that a peer has forwarded.
    var request: RequestID?
    var kind: Kind
    /// The authenticated user, if any.
    var principal: Principal?
    var client: ClientID = 0
}

/// A box for a value that is too large to copy at each step.
final class Shared<Value> {
    let value: Value

    init(_ value: consuming Value) { self.value = value }
}

/// A lease request that waits for a read round.
struct LeaseRead {
    /// The recipient of the response.
    enum Caller {
        case client(RequestID, wantsKeys: Bool)
        /// The member that forwarded the request, with its context for it.
        case member(MemberID, context: UInt64)
    }
    var purpose: PeerMessage.LeaseRequest.Purpose
    var lease: Int64
    var caller: Caller
    var principal: Principal?
    var receivedAt: Microseconds
    var deadline: RequestDeadline

    /// The request's ID, if a client sent it directly to this member.
    var request: RequestID? {
        guard case .client(let request, _) = caller else { return nil }
        return request
    }
}

/// Reads in their three stages: waiting for a read index request, requested under a context, and
/// confirmed for an index. Lease requests may also be deferred before the first stage, or wait for
/// an entry after the last.
struct PendingReads: ~Copyable {
    private struct IndexRequest {
        var context: UInt64
        var reads: [UInt64]
    }
    private struct Confirmation {
        /// The index that must be applied before the reads are served.
        var index: LogIndex
        var time: Microseconds
        var reads: [UInt64]
    }
    private var requests = DeadlineTable<PendingRead>(firstNumber: 1)
    /// The number of each client read, by request ID. Lease requests are not included.
    private var numbers = NumberedRing<UInt64>(firstNumber: 1)
    // These hold read numbers. A cancelled read is skipped when its turn comes.
    private(set) var fresh: [UInt64] = []
    private var putAside: [UInt64] = []
    private var inFlight: [IndexRequest] = []
    private var rejected: [UInt64] = []
    private var confirmed: [Confirmation] = []
    /// The confirmed lease requests, keyed by the index that must be applied before they are
    /// retried.
    private var awaitingApply: MinHeap<UInt64> = MinHeap()
    /// The reads that are being served, from `nextReady` on.
    private var ready: [UInt64] = []
    private var nextReady = 0
    /// When the round of the reads in `ready` was confirmed.
    private(set) var readySince: Microseconds = 0
    /// The deadline of the read that `popReady` returned last.
    private(set) var readyDeadline = RequestDeadline(time: 0, isSetByClient: false)
    private var nextContext: UInt64
    /// When to retry the read index requests without a response, because a message may have been
    /// lost.
    private var retryAt: Microseconds = .max
    /// Whether a read index request is due even without new reads.
    private var needsRetry = false
    /// When to retry the rejected read index requests.
    private var rejectedRetryAt: Microseconds = .max
    private var rejectionBackoff = Self.initialBackoffMicroseconds

    /// The delay before a read index request without a response is retried.
    static let retryMicroseconds: Microseconds = 500_000
    /// The backoff after a leader's first rejection. It doubles up to `retryMicroseconds`. Fast
    /// retries would not help: a leader that stepped down cannot confirm reads in its term, and an
    /// overloaded one would only get more load.
    static let initialBackoffMicroseconds: Microseconds = 20_000

    /// - Parameter firstContext: A random number, so that a response to an earlier process of this
    ///   member matches no request.
    init(firstContext: UInt64) { nextContext = firstContext }

    /// The number of pending reads.
    var count: Int { requests.count }

    mutating func add(
        _ request: RequestID, _ kind: consuming PendingRead.Kind, by principal: Principal? = nil,
        client: ClientID = 0, deadline: RequestDeadline
    ) {
        let read = PendingRead(request: request, kind: kind, principal: principal, client: client)
        let number = requests.add(read, deadline: deadline)
        numbers.insert(number, at: request)
        fresh.append(number)
    }

    @inline(__always)
    mutating func add(
        _ request: ClientRequest, _ kind: consuming PendingRead.Kind, _ node: borrowing NodeState
    ) {
        add(
            request.id, kind, by: request.principal, client: request.client,
            deadline: node.deadline(of: request))
    }

    /// Adds a watch that this member's possibly stale state has denied.
    mutating func add(
        watchOn stream: WatchStreamID, by principal: Principal?, deadline: RequestDeadline
    ) {
        let read = PendingRead(request: nil, kind: .watch(stream), principal: principal)
        fresh.append(requests.add(read, deadline: deadline))
    }

    /// Adds a lease request. Lease requests are never cancelled.
    mutating func add(_ lease: LeaseRead) {
        let call = PendingRead(request: lease.request, kind: .lease(lease))
        fresh.append(requests.add(call, deadline: lease.deadline))
    }

    /// Adds a lease request that waits for `resume` before it joins a round.
    mutating func putAside(_ lease: LeaseRead) {
        add(lease)
        putAside.append(fresh.removeLast())
    }

    /// Defers a confirmed lease request whose outcome depends on an entry in this leader's log. It
    /// needs no second round unless the leader changes: with a long round trip, that would outlast
    /// the request.
    mutating func putAside(_ lease: LeaseRead, _ node: borrowing NodeState) {
        guard node.core.lastIndex > node.store.appliedIndex else { return putAside(lease) }
        add(lease)
        awaitingApply.push(node.core.lastIndex, fresh.removeLast())
    }

    /// Lets the deferred lease requests join the next round.
    mutating func resume() {
        guard !putAside.isEmpty else { return }
        fresh += putAside
        putAside.removeAll()
    }

    /// Removes a read that its client has cancelled, if it is pending.
    mutating func cancel(_ request: RequestID) {
        guard let number = numbers.remove(request) else { return }
        _ = requests.remove(number)
        Self.sweepRemoved(&fresh, requests)
        Self.sweepRemoved(&rejected, requests)
    }

    /// Sweeps out cancelled reads, which would otherwise accumulate while there is no leader.
    private static func sweepRemoved(
        _ reads: inout [UInt64], _ requests: borrowing DeadlineTable<PendingRead>
    ) {
        guard reads.count > 2 * requests.count + 64 else { return }
        Bound.cancelledReadsSwept.reached()
        reads.removeAll { requests[$0] == nil }
    }

    /// Assigns one context to all new reads, or returns nil if no request is due.
    mutating func issue(now: Microseconds) -> (context: UInt64, reads: Int)? {
        guard !fresh.isEmpty || needsRetry else { return nil }
        needsRetry = false
        let context = nextContext
        nextContext &+= 1
        let count = fresh.count
        inFlight.append(IndexRequest(context: context, reads: fresh.takeAll()))
        retryAt = min(retryAt, now + Self.retryMicroseconds)
        return (context, count)
    }

    /// Confirms a request and all earlier ones, whose reads also arrived before it was sent.
    mutating func confirm(context: UInt64, index: LogIndex, now: Microseconds) {
        guard let position = position(of: context) else { return }
        for _ in 0...position {
            confirmed.append(Confirmation(index: index, time: now, reads: takeRequest(at: 0)))
        }
        rejectionBackoff = Self.initialBackoffMicroseconds
    }

    /// Handles a rejection by a member that is not the leader or is overloaded. The reads are
    /// retried after a backoff, or immediately when another leader is known.
    mutating func fail(context: UInt64, now: Microseconds) {
        guard let position = position(of: context) else { return }
        rejected += takeRequest(at: position)
        guard rejectedRetryAt == .max else { return }
        rejectedRetryAt = now + rejectionBackoff
        rejectionBackoff = min(2 * rejectionBackoff, Self.retryMicroseconds)
    }

    private func position(of context: UInt64) -> Int? {
        // Responses usually arrive in request order, so the search stops at the first element.
        inFlight.firstIndex { $0.context == context }
    }

    private mutating func takeRequest(at position: Int) -> [UInt64] {
        let reads = inFlight.remove(at: position).reads
        if inFlight.isEmpty { retryAt = .max }
        return reads
    }

    /// Retries all unconfirmed reads, after the leader or the link to it has changed.
    mutating func restart() {
        while let waiting = awaitingApply.popFirst() { fresh.append(waiting.value) }
        requeueRejected()
        requeueInFlight()
        rejectionBackoff = Self.initialBackoffMicroseconds
    }

    private mutating func requeueRejected() {
        fresh.insert(contentsOf: rejected, at: 0)
        rejected.removeAll()
        rejectedRetryAt = .max
    }

    private mutating func requeueInFlight() {
        fresh.insert(contentsOf: inFlight.flatMap(\.reads), at: 0)
        inFlight.removeAll()
        retryAt = .max
        Self.sweepRemoved(&fresh, requests)
    }

    /// Removes and returns a read that can be served.
    mutating func popReady(applied: LogIndex) -> PendingRead? {
        while true {
            while nextReady < ready.count {
                let number = ready[nextReady]
                nextReady += 1
                guard let (read, deadline) = requests.take(number) else { continue }
                readyDeadline = deadline
                if let request = read.request { _ = numbers.remove(request) }
                return read
            }
            // Read indexes do not decrease, so later confirmations need not be searched.
            guard let first = confirmed.first, first.index <= applied else {
                return popAwaitingApply(through: applied)
            }
            let confirmation = confirmed.removeFirst()
            ready = confirmation.reads
            readySince = confirmation.time
            nextReady = 0
        }
    }

    private mutating func popAwaitingApply(through applied: LogIndex) -> PendingRead? {
        while let first = awaitingApply.first, first.key <= applied {
            awaitingApply.popFirst()
            if let read = requests.remove(first.value) { return read }
        }
        return nil
    }

    var nextDeadline: Microseconds? {
        let deadline = min(requests.nextDeadline ?? .max, retryAt, rejectedRetryAt)
        return deadline == .max ? nil : deadline
    }

    /// Removes and returns a read whose deadline has passed, with that deadline.
    mutating func removeExpired(now: Microseconds) -> (
        call: PendingRead, deadline: RequestDeadline
    )? {
        guard let expired = requests.removeExpired(now: now) else { return nil }
        if let request = expired.call.request { _ = numbers.remove(request) }
        return expired
    }

    /// Removes and returns all reads, and forgets their rounds.
    mutating func removeAll() -> [PendingRead] {
        let reads: [PendingRead] = requests.numbers.compactMap { requests[$0] }
        self = PendingReads(firstContext: nextContext)
        return reads
    }

    /// Retries the rejected and timed-out read index requests that are due.
    mutating func retryIfDue(now: Microseconds) {
        if rejectedRetryAt <= now { requeueRejected() }
        if retryAt <= now { retryInFlight() }
    }

    /// Schedules another request and keeps the earlier ones, because on a slow link their responses
    /// may still arrive.
    private mutating func retryInFlight() {
        let abandoned = inFlight.prefix { $0.reads.allSatisfy { requests[$0] == nil } }.count
        inFlight.removeFirst(abandoned)
        needsRetry = !inFlight.isEmpty
        retryAt = .max
    }
}
