import EtcdWire
import HTTP2
import NIOCore
import RaftCore
import Replica

/// A call of `v3lockpb.Lock` or `v3electionpb.Election`. These services are made of the store's own
/// operations: a lock is a key that lives with a lease, and the first of several has it.
final class CoordinationCall {
    private let method: RPCMethod
    private let stream: StreamID
    private let session: ClientSession
    private let outbox: ClientOutbox
    private let store: StoreAccess
    private let timeoutMicroseconds: Microseconds?
    private var deadline: Scheduled<Void>?
    private var place: QueuePlace?
    private var observer: LeaderObserver?
    private var hasBegun = false
    private var isOver = false

    init(
        _ method: RPCMethod, _ stream: StreamID, _ head: RequestHead, of session: ClientSession,
        replica: ReplicaLoop, outbox: ClientOutbox
    ) {
        self.method = method
        self.stream = stream
        self.session = session
        self.outbox = outbox
        store = StoreAccess(
            replica: replica, principal: session.principal(on: stream), origin: session.origin,
            account: session.account)
        timeoutMicroseconds = head.timeoutMicroseconds
    }

    // MARK: - The request

    /// Takes the call's message. What a client sends behind it isn't looked at.
    func received(_ message: [UInt8]) {
        guard !hasBegun else { return }
        hasBegun = true
        do throws(WireError) {
            try begin(message[...])
        } catch {
            return fail(RequestFailure(.malformed(error)))
        }
        guard let timeoutMicroseconds, !isOver else { return }
        let time = TimeAmount.microseconds(Int64(clamping: timeoutMicroseconds))
        let guarded = NIOLoopBound(self, eventLoop: store.replica.loop)
        deadline = store.replica.loop.scheduleTask(in: time) {
            guarded.value.fail(RequestFailure(.deadlineExceeded))
            guarded.value.outbox.send()
        }
    }

    /// The client has said all; without a message there is nothing to answer.
    func ended() {
        if !hasBegun { end(.withoutMessage) }
    }

    private func begin(_ message: ArraySlice<UInt8>) throws(WireError) {
        switch method {
        case .lock, .campaign: enter(try QueueRequest(decoding: message))
        case .unlock: delete(try QueueRequest(decoding: message).name)
        case .leader: tellLeader(WaitingQueue(name: try QueueRequest(decoding: message).name))
        case .observe:
            let queue = WaitingQueue(name: try QueueRequest(decoding: message).name)
            observer = LeaderObserver(of: queue, store) { [unowned self] in observed($0) }
            observer?.look()
        case .proclaim: speak(try LeadershipRequest(decoding: message))
        case .resign: resign(try LeadershipRequest(decoding: message))
        default: preconditionFailure("\(method) is no method of these services")
        }
    }

    // MARK: - Locks, and candidates

    private func enter(_ request: QueueRequest) {
        let queue = WaitingQueue(name: request.name)
        let place = QueuePlace(in: queue, lease: request.lease, value: request.value, store) {
            [unowned self] in
            switch $0 {
            case .success(let outcome): entered(request, outcome)
            case .failure(let failure): fail(failure)
            }
        }
        self.place = place
        place.take()
    }

    private func entered(_ request: QueueRequest, _ outcome: TxnAnswer) {
        guard let place else { preconditionFailure("who waits has a place") }
        self.place = nil
        answer(outcome) { message in
            if method == .lock { return WireWriter.appendBytes(2, place.key[...], to: &message) }
            var leader = LeaderKey()
            leader.name = request.name
            leader.key = place.key[...]
            leader.revision = place.createRevision
            leader.lease = place.lease
            let open = WireWriter.beginMessage(2, to: &message)
            leader.encode(into: &message)
            WireWriter.endMessage(open, to: &message)
        }
    }

    private func delete(_ key: ArraySlice<UInt8>) {
        var deletion = DeleteRangeRequest()
        deletion.key = key
        store.transact([.deleteRange(deletion)]) { [self] in take($0) }
    }

    // MARK: - Leaders

    private func speak(_ request: LeadershipRequest) {
        guard let leader = request.leader else { return fail(.missingLeader) }
        var put = PutRequest()
        put.key = leader.key
        put.value = request.value
        put.lease = leader.lease
        store.transact(if: [leader.stillLeads], [.put(put)]) { [self] in
            take($0) { (outcome) throws(RequestFailure) in
                if !outcome.succeeded { throw .notElected }
            }
        }
    }

    /// Succeeds for one that doesn't lead any more, as in etcd.
    private func resign(_ request: LeadershipRequest) {
        guard let leader = request.leader else { return fail(.missingLeader) }
        var deletion = DeleteRangeRequest()
        deletion.key = leader.key
        store.transact(if: [leader.stillLeads], [.deleteRange(deletion)]) { [self] in take($0) }
    }

    private func tellLeader(_ queue: WaitingQueue) {
        store.transact(if: queue.visibilityChecks, [.range(queue.front)]) { [self] result in
            switch result {
            case .success(let outcome):
                guard let leader = outcome.keyValues[0].first else { return fail(.nobodyLeads) }
                answer(outcome) { WireWriter.appendKeyValue(2, leader, to: &$0) }
            case .failure(let failure): fail(failure)
            }
        }
    }

    private func observed(_ news: Result<[UInt8], RequestFailure>) {
        switch news {
        case .success(let message):
            session.connection.sendMessage(stream, message)
            session.account.measure()
            outbox.add(session)
            // It hears of the present leader when it has read of the former ones.
            if session.connection.unsentBytes(stream) > LeaderObserver.maxUnsentBytes {
                observer?.pause()
            }
        case .failure(let failure): fail(failure)
        }
    }

    /// The client has taken nearly all it was given.
    func drained() { observer?.resume() }

    // MARK: - The end

    private func take(
        _ result: Result<TxnAnswer, RequestFailure>,
        check: (TxnAnswer) throws(RequestFailure) -> Void = { _ in }
    ) {
        do throws(RequestFailure) {
            let outcome = try result.get()
            try check(outcome)
            answer(outcome) { _ in }
        } catch {
            fail(error)
        }
    }

    /// Answers with the store's header and what `append` adds.
    private func answer(_ outcome: TxnAnswer, _ append: (inout [UInt8]) -> Void) {
        guard close() else { return }
        var message: [UInt8] = []
        WireWriter.appendPresentBytes(1, outcome.header, to: &message)
        append(&message)
        outbox.journal.ended(method, .ok, stream, on: session.connection)
        session.connection.sendUnary(stream, message)
        outbox.add(session)
    }

    /// Ends it with an error.
    func fail(_ failure: RequestFailure) {
        guard close() else { return }
        session.refuse(stream, failure)
    }

    private func end(_ status: GRPCStatus) {
        guard close() else { return }
        session.finish(stream, status)
        outbox.add(session)
    }

    /// Nobody waits for the answer any more.
    func cancel() { _ = close() }

    /// False if the call was over already.
    private func close() -> Bool {
        guard !isOver else { return false }
        isOver = true
        deadline?.cancel()
        place?.giveUp()
        observer?.pause()
        session.forget(stream)
        return true
    }
}

extension LeaderKey {
    fileprivate var stillLeads: Compare {
        var condition = Compare()
        condition.key = key
        condition.target = .create
        condition.operand = .createRevision(revision)
        return condition
    }
}

extension RequestFailure {
    fileprivate static let nobodyLeads = unknown("election: no leader")
    fileprivate static let notElected = unknown("election: not leader")
    fileprivate static let missingLeader = unknown("\"leader\" field must be provided")

    /// As etcd's own errors in Go reach its clients.
    private static func unknown(_ text: String) -> RequestFailure {
        RequestFailure(EtcdError(code: .unknown, message: text))
    }
}
