import Bounds
import EtcdWire
import KVCore
import RaftCore

/// A read that waits until this member has caught up with the moment it came.
struct PendingRead {
    enum Kind {
        case range(Shared<RangeRequest>)
        case txn(Shared<TxnRequest>)
        case leases
        case members
        /// The alarms of one kind, or all of them.
        case alarms(Alarm.Kind?)
        case barrier
        case auth(AuthCall, body: [UInt8])
        case memory(MemoryCall, body: [UInt8])
        /// A call of any kind that is let in or refused by present state.
        case call(Shared<ClientRequest>)
        /// The next watch on this stream, which this member's own state denied.
        case watch(WatchStreamID)
        /// A lease call this member answers as leader.
        case lease(LeaseRead)
    }
    /// The client's call; nil for a lease call that another member has forwarded.
    var request: RequestID?
    var kind: Kind
    /// Who calls.
    var principal: Principal?
    var client: ClientID = 0
}

/// A value too large to be copied at each step of its way.
final class Shared<Value> {
    let value: Value

    init(_ value: consuming Value) { self.value = value }
}

/// A lease call on its way through a leadership round.
struct LeaseRead {
    /// Who waits for the answer.
    enum Caller {
        case client(RequestID, wantsKeys: Bool)
        /// The member that forwarded the call, under a context of its own.
        case member(MemberID, context: UInt64)
    }
    var purpose: PeerMessage.LeaseCall.Purpose
    var lease: Int64
    var caller: Caller
    var principal: Principal?
    var receivedAt: Microseconds
    var deadline: CallDeadline

    /// The client's call, if this member has it from a client.
    var request: RequestID? {
        guard case .client(let request, _) = caller else { return nil }
        return request
    }
}

/// Reads in the three stages they go through: not asked for yet, asked for under a context, and
/// confirmed for an index. Lease calls may be put aside before the first, or wait for an
/// entry after the last.
struct PendingReads {
    private struct Question {
        var context: UInt64
        var reads: [UInt64]
    }
    private struct Confirmation {
        /// Must be applied before the reads are served.
        var index: LogIndex
        var time: Microseconds
        var reads: [UInt64]
    }
    private var calls = WaitingCalls<PendingRead>(firstNumber: 1)
    /// The numbers of clients' reads, lease calls excepted.
    private var numbers = NumberedRing<UInt64>(firstNumber: 1)
    // Reads by number; one that was given up is passed over when its turn comes.
    private(set) var fresh: [UInt64] = []
    private var putAside: [UInt64] = []
    private var asked: [Question] = []
    private var refused: [UInt64] = []
    private var confirmed: [Confirmation] = []
    /// Confirmed lease calls, by the index that must be applied before they are served again.
    private var awaitingApply: MinHeap<UInt64> = MinHeap()
    /// What is taken out now, from `nextReady` on.
    private var ready: [UInt64] = []
    private var nextReady = 0
    /// When it was known that they may be served once enough is applied.
    private(set) var readySince: Microseconds = 0
    /// The deadline of the read that `popReady` returned last.
    private(set) var readyDeadline: CallDeadline = CallDeadline(time: 0, isClients: false)
    private var nextContext: UInt64
    /// When unanswered questions are asked again, for a message may be lost.
    private var retryAt: Microseconds = .max
    /// Whether a question is due even without fresh reads.
    private var needsRetry = false
    /// When refused questions are asked again.
    private var refusedRetryAt: Microseconds = .max
    private var refusalPause = Self.firstRefusalPauseMicroseconds

    /// Pause before an unanswered question is asked again.
    static let retryMicroseconds: Microseconds = 500_000
    /// Pause after the first refusal of a leader; each further one doubles it, up to the pause
    /// after no answer at all. A leader that stepped down can't confirm in its term again, and one
    /// that has too many questions isn't helped by more of them.
    static let firstRefusalPauseMicroseconds: Microseconds = 20_000

    /// - Parameter firstContext: random, so that an answer meant for an earlier life of this
    ///   member is none for this one.
    init(firstContext: UInt64) { nextContext = firstContext }

    /// Reads that wait.
    var count: Int { calls.count }

    mutating func add(
        _ request: RequestID, _ kind: consuming PendingRead.Kind, by principal: Principal? = nil,
        client: ClientID = 0, deadline: CallDeadline
    ) {
        let read = PendingRead(request: request, kind: kind, principal: principal, client: client)
        let number = calls.add(read, deadline: deadline)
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

    /// Takes in a watch whose rights are in doubt.
    mutating func add(
        watchOn stream: WatchStreamID, by principal: Principal?, deadline: CallDeadline
    ) {
        let read = PendingRead(request: nil, kind: .watch(stream), principal: principal)
        fresh.append(calls.add(read, deadline: deadline))
    }

    /// Takes in a lease call. Those are never cancelled.
    mutating func add(_ lease: LeaseRead) {
        let call = PendingRead(request: lease.request, kind: .lease(lease))
        fresh.append(calls.add(call, deadline: lease.deadline))
    }

    /// Takes in a lease call that isn't asked for before `resume`.
    mutating func putAside(_ lease: LeaseRead) {
        add(lease)
        putAside.append(fresh.removeLast())
    }

    /// Takes back a confirmed lease call whose outcome depends on an entry of this leader's log. It needs
    /// no second round unless the leader changes: with a long round trip, that would outlast the request.
    mutating func putAside(_ lease: LeaseRead, _ node: borrowing NodeState) {
        guard node.core.lastIndex > node.store.appliedIndex else { return putAside(lease) }
        add(lease)
        awaitingApply.push(node.core.lastIndex, fresh.removeLast())
    }

    /// What was put aside may be asked for.
    mutating func resume() {
        guard !putAside.isEmpty else { return }
        fresh += putAside
        putAside.removeAll()
    }

    /// Forgets a read whose client no longer waits, if it is one of these.
    mutating func cancel(_ request: RequestID) {
        guard let number = numbers.remove(request) else { return }
        _ = calls.remove(number)
        forgetRemoved(&fresh)
        forgetRemoved(&refused)
    }

    /// While nobody can be asked, reads come and go here: those that went mustn't pile up.
    private func forgetRemoved(_ reads: inout [UInt64]) {
        guard reads.count > 2 * calls.count + 64 else { return }
        Bound.cancelledReadsSwept.reached()
        reads.removeAll { calls[$0] == nil }
    }

    /// Puts all fresh reads under one context, if there are any.
    mutating func issue(now: Microseconds) -> (context: UInt64, reads: Int)? {
        guard !fresh.isEmpty || needsRetry else { return nil }
        needsRetry = false
        let context = nextContext
        nextContext &+= 1
        let count = fresh.count
        asked.append(Question(context: context, reads: fresh))
        fresh.removeAll(keepingCapacity: true)
        retryAt = min(retryAt, now + Self.retryMicroseconds)
        return (context, count)
    }

    /// An answer also confirms all earlier questions: their reads arrived before it was asked for.
    mutating func confirm(context: UInt64, index: LogIndex, now: Microseconds) {
        guard let position = position(of: context) else { return }
        for _ in 0...position {
            confirmed.append(Confirmation(index: index, time: now, reads: takeQuestion(at: 0)))
        }
        refusalPause = Self.firstRefusalPauseMicroseconds
    }

    /// Whoever was asked doesn't lead or has too much to do; it is asked again later, and at once
    /// when another leader is known.
    mutating func fail(context: UInt64, now: Microseconds) {
        guard let position = position(of: context) else { return }
        refused += takeQuestion(at: position)
        guard refusedRetryAt == .max else { return }
        refusedRetryAt = now + refusalPause
        refusalPause = min(2 * refusalPause, Self.retryMicroseconds)
    }

    private func position(of context: UInt64) -> Int? {
        // Answers come in the order of the questions, so that this ends at the first.
        asked.firstIndex { $0.context == context }
    }

    private mutating func takeQuestion(at position: Int) -> [UInt64] {
        let reads = asked.remove(at: position).reads
        if asked.isEmpty { retryAt = .max }
        return reads
    }

    /// Asks everything unanswered again: the leader or the link to it changed.
    mutating func restart() {
        while let waiting = awaitingApply.popFirst() { fresh.append(waiting.value) }
        askRefusedAgain()
        askUnansweredAgain()
        refusalPause = Self.firstRefusalPauseMicroseconds
    }

    private mutating func askRefusedAgain() {
        fresh.insert(contentsOf: refused, at: 0)
        refused.removeAll()
        refusedRetryAt = .max
    }

    private mutating func askUnansweredAgain() {
        fresh.insert(contentsOf: asked.flatMap(\.reads), at: 0)
        asked.removeAll()
        retryAt = .max
        forgetRemoved(&fresh)
    }

    /// Takes out a read that may be served.
    mutating func popReady(applied: LogIndex) -> PendingRead? {
        while true {
            while nextReady < ready.count {
                let number = ready[nextReady]
                nextReady += 1
                guard let (read, deadline) = calls.take(number) else { continue }
                readyDeadline = deadline
                if let request = read.request { _ = numbers.remove(request) }
                return read
            }
            guard let position = confirmed.firstIndex(where: { $0.index <= applied }) else {
                return popAwaitingApply(through: applied)
            }
            let confirmation = confirmed.remove(at: position)
            ready = confirmation.reads
            readySince = confirmation.time
            nextReady = 0
        }
    }

    private mutating func popAwaitingApply(through applied: LogIndex) -> PendingRead? {
        while let first = awaitingApply.first, first.key <= applied {
            awaitingApply.popFirst()
            if let read = calls.remove(first.value) { return read }
        }
        return nil
    }

    var nextDeadline: Microseconds? {
        let deadline = min(calls.nextDeadline ?? .max, retryAt, refusedRetryAt)
        return deadline == .max ? nil : deadline
    }

    /// Takes out a read that waited too long; whose limit it was is told too.
    mutating func removeExpired(now: Microseconds) -> (call: PendingRead, deadline: CallDeadline)? {
        guard let expired = calls.removeExpired(now: now) else { return nil }
        if let request = expired.call.request { _ = numbers.remove(request) }
        return expired
    }

    /// Asks again what got no answer, or a refusal, for long enough.
    mutating func askAgain(now: Microseconds) {
        if refusedRetryAt <= now { askRefusedAgain() }
        if retryAt <= now { retryUnanswered() }
    }

    /// Adds a question and keeps the earlier ones: on a slow link their answers are still in flight.
    private mutating func retryUnanswered() {
        let abandoned = asked.prefix { $0.reads.allSatisfy { calls[$0] == nil } }.count
        asked.removeFirst(abandoned)
        needsRetry = !asked.isEmpty
        retryAt = .max
    }
}
