import EtcdWire
import MartletHTTP2
import MartletLocks
import MartletRaftCore
import MartletReplica
import NIOCore

/// A request to `v3lockpb.Lock` or `v3electionpb.Election`. Both services are built on ordinary
/// store operations: each waiter writes a key attached to a lease, and the oldest key holds the
/// lock.
final class CoordinationRequest {
    private let method: RPCMethod
    private let stream: StreamID
    private let session: ClientSession
    private let outbox: ClientOutbox
    private let store: StoreAccess
    private let timeoutMicroseconds: Microseconds?
    private var deadline: Scheduled<Void>?
    private var waiter: LockWaiterShell?
    private var observer: LeaderObserver?
    private var hasBegun = false
    private var isFinished = false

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

    // MARK: - Request

    /// Starts the request. Further messages on the stream are ignored.
    func received(_ message: [UInt8]) {
        guard !hasBegun else { return }
        hasBegun = true
        do throws(WireError) {
            try begin(message[...])
        } catch {
            return fail(RequestFailure(.malformed(error)))
        }
        guard let timeoutMicroseconds, !isFinished else { return }
        let time = TimeAmount.microseconds(Int64(clamping: timeoutMicroseconds))
        let guarded = NIOLoopBound(self, eventLoop: store.replica.loop)
        deadline = store.replica.loop.scheduleTask(in: time) {
            guarded.value.fail(RequestFailure(.deadlineExceeded))
            guarded.value.outbox.send()
        }
    }

    /// Handles the client's half-close. The request fails if its message has not arrived.
    func ended() {
        if !hasBegun { end(.withoutMessage) }
    }

    private func begin(_ message: ArraySlice<UInt8>) throws(WireError) {
        switch method {
        case .lock, .campaign: acquire(try QueueRequest(decoding: message))
        case .unlock: delete(try QueueRequest(decoding: message).name)
        case .leader: sendLeader(LockQueue(name: try QueueRequest(decoding: message).name))
        case .observe:
            let queue = LockQueue(name: try QueueRequest(decoding: message).name)
            observer = LeaderObserver(of: queue, store) { [unowned self] in observed($0) }
            observer?.readLeader()
        case .proclaim: proclaim(try LeadershipRequest(decoding: message))
        case .resign: resign(try LeadershipRequest(decoding: message))
        default: preconditionFailure("\(method) is not a lock or election method")
        }
    }

    // MARK: - Locks and campaigns

    private func acquire(_ request: QueueRequest) {
        let queue = LockQueue(name: request.name)
        let state = LockWaiter(in: queue, lease: request.lease, value: request.value)
        let place = LockWaiterShell(state, store) { [unowned self] in
            switch $0 {
            case .success(let grant): acquired(grant.leader, grant.outcome)
            case .failure(let failure): fail(failure)
            }
        }
        self.waiter = place
        place.start()
    }

    private func acquired(_ leader: LeaderKey, _ outcome: DecodedTxnResponse) {
        respond(outcome) { message in
            if method == .lock { return WireWriter.appendBytes(2, leader.key, to: &message) }
            let open = WireWriter.beginMessage(2, to: &message)
            leader.encode(into: &message)
            WireWriter.endMessage(open, to: &message)
        }
    }

    private func delete(_ key: ArraySlice<UInt8>) {
        var deletion = DeleteRangeRequest()
        deletion.key = key
        store.transact([.deleteRange(deletion)]) { [self] in complete($0) }
    }

    // MARK: - Leaders

    private func proclaim(_ request: LeadershipRequest) {
        guard let leader = request.leader else { return fail(.missingLeader) }
        var put = PutRequest()
        put.key = leader.key
        put.value = request.value
        put.lease = leader.lease
        store.transact(if: [leader.isStillLeader], [.put(put)]) { [self] in
            complete($0) { (outcome) throws(RequestFailure) in
                if !outcome.succeeded { throw .notElected }
            }
        }
    }

    /// Gives up leadership. As in etcd, this succeeds even if the client is no longer the leader.
    private func resign(_ request: LeadershipRequest) {
        guard let leader = request.leader else { return fail(.missingLeader) }
        var deletion = DeleteRangeRequest()
        deletion.key = leader.key
        store.transact(if: [leader.isStillLeader], [.deleteRange(deletion)]) { [self] in
            complete($0)
        }
    }

    private func sendLeader(_ queue: LockQueue) {
        store.transact(if: queue.visibilityChecks, [.range(queue.front)]) { [self] result in
            switch result {
            case .success(let outcome):
                guard let leader = outcome.keyValues[0].first else {
                    return fail(.electionHasNoLeader)
                }
                respond(outcome) { WireWriter.appendKeyValue(2, leader, to: &$0) }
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
            // Pause for a slow client. It receives the current leader once it has caught up.
            if session.connection.unsentBytes(stream) > LeaderObserver.maxUnsentBytes {
                observer?.pause()
            }
        case .failure(let failure): fail(failure)
        }
    }

    /// Resumes the observer after the client has read nearly all buffered bytes.
    func drained() { observer?.resume() }

    // MARK: - Completion

    private func complete(
        _ result: Result<DecodedTxnResponse, RequestFailure>,
        check: (DecodedTxnResponse) throws(RequestFailure) -> Void = { _ in }
    ) {
        do throws(RequestFailure) {
            let outcome = try result.get()
            try check(outcome)
            respond(outcome) { _ in }
        } catch {
            fail(error)
        }
    }

    /// Responds with the transaction's header and the fields that `append` adds.
    private func respond(_ outcome: DecodedTxnResponse, _ append: (inout [UInt8]) -> Void) {
        guard close() else { return }
        var message: [UInt8] = []
        WireWriter.appendPresentBytes(1, outcome.header, to: &message)
        append(&message)
        outbox.requestObserver.ended(method, .ok, stream, on: session.connection)
        session.forget(stream)
        session.connection.sendUnary(stream, message)
        outbox.add(session)
    }

    /// Ends the request with an error.
    func fail(_ failure: RequestFailure) {
        guard close() else { return }
        session.rejectAndForget(stream, failure)
    }

    private func end(_ status: GRPCStatus) {
        guard close() else { return }
        session.finish(stream, status)
        session.forget(stream)
        outbox.add(session)
    }

    /// Stops the request without a response, because the client no longer waits for one.
    func cancel() { _ = close() }

    /// Releases the request's resources. Returns false if it had already ended.
    private func close() -> Bool {
        guard !isFinished else { return false }
        isFinished = true
        deadline?.cancel()
        store.withdraw()
        waiter?.cancel()
        observer?.pause()
        return true
    }
}

extension LeaderKey {
    fileprivate var isStillLeader: Compare {
        var condition = Compare()
        condition.key = key
        condition.target = .create
        condition.operand = .createRevision(revision)
        return condition
    }
}

extension RequestFailure {
    fileprivate static let electionHasNoLeader = unknown("election: no leader")
    fileprivate static let notElected = unknown("election: not leader")
    fileprivate static let missingLeader = unknown("\"leader\" field must be provided")

    /// Returns a failure with code UNKNOWN, which is how etcd's plain Go errors reach its clients.
    private static func unknown(_ text: String) -> RequestFailure {
        RequestFailure(EtcdError(code: .unknown, message: text))
    }
}
