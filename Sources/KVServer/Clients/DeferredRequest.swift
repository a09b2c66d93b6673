import EtcdWire
import KVCore
import MartletHTTP2
import MartletRaftCore
import MartletReplica

/// Serves each request of a method as a `DeferredRequest`.
final class DeferredRequests: RequestHandler {
    private let serve: ([UInt8], RPCMethod, DeferredRequest) -> Void

    init(_ serve: @escaping ([UInt8], RPCMethod, DeferredRequest) -> Void) { self.serve = serve }

    func begin(
        _ method: RPCMethod, _ stream: StreamID, _ head: RequestHead,
        on connection: any ClientConnection
    ) -> UInt64 {
        UnaryStage.begun(timeoutMicroseconds: head.timeoutMicroseconds).number
    }

    /// Further messages on the stream are ignored.
    func received(
        _ message: [UInt8], isLast: Bool, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession
    ) {
        guard case .begun(let timeout) = UnaryStage(tag.number) else { return }
        session.connection.setTag(
            stream, StreamTag(tag.method, UnaryStage.submitted(0).number).bits)
        serve(
            message, tag.method,
            DeferredRequest(stream, tag.method, timeoutMicroseconds: timeout, of: session))
    }

    func ended(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        guard case .begun = UnaryStage(tag.number) else { return }
        session.forget(stream)
        session.finish(stream, .withoutMessage)
    }

    func cancel(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) -> Bool {
        let cancelStep: (() -> Void)? = session.deferredSteps.removeValue(forKey: stream)
        cancelStep?()
        return false
    }
}

/// A unary request that completes outside a turn of the replica, such as a login.
struct DeferredRequest {
    private let timeoutMicroseconds: Microseconds?
    private let call: UnaryRequestTag
    let session: ClientSession
    /// The request's principal; nil if it is anonymous.
    let principal: Principal?
    /// The part of the request that may be logged.
    var loggableRequest: [UInt8] = []

    /// Takes over a request whose message has arrived, and discards the session's state for its
    /// stream.
    init(
        _ stream: StreamID, _ method: RPCMethod, timeoutMicroseconds: Microseconds?,
        of session: ClientSession
    ) {
        self.timeoutMicroseconds = timeoutMicroseconds
        call = UnaryRequestTag(stream, method, began: session.connection.lastReadNanoseconds)
        self.session = session
        principal = session.principal(on: stream)
        session.forget(stream)
    }

    /// Submits a step to the replica. If the client cancels the request, `take` is not called.
    ///
    /// - Parameter heldBytes: The size of what `take` retains.
    func submit(
        _ kind: ClientRequest.Kind, _ message: [UInt8], by principal: Principal?,
        to replica: ReplicaLoop, heldBytes: Int = 0,
        _ take: @escaping (Result<[UInt8], RequestFailure>) -> Void
    ) {
        guard session.connection.tag(of: call.stream) != nil else { return }
        session.account.chargeRequest(heldBytes)
        let callback = ResponseCallback { result in
            session.deferredSteps[call.stream] = nil
            session.account.chargeRequest(-heldBytes)
            take(result)
        }
        let request: RequestID = replica.call(
            kind, message, by: principal, account: session.account, from: session.origin,
            timeoutMicroseconds: timeoutMicroseconds, for: callback)
        session.deferredSteps[call.stream] = {
            replica.cancel(request)
            session.account.chargeRequest(-heldBytes)
        }
    }

    /// Charges the account for a job that waits for a worker thread. The job is cancelled if the
    /// client disconnects. The caller must call `end` afterwards.
    func beginJob(byteCount: Int) -> (cancellation: Cancellation, end: () -> Void) {
        let cancellation = Cancellation()
        if session.connection.tag(of: call.stream) == nil { cancellation.cancel() }
        let cost: Int = ClientAccount.cost(ofRequestBytes: byteCount)
        session.deferredSteps[call.stream] = { cancellation.cancel() }
        session.account.chargeRequest(cost)
        return (
            cancellation,
            {
                session.deferredSteps[call.stream] = nil
                session.account.chargeRequest(-cost)
            }
        )
    }

    func respond(_ result: Result<[UInt8], RequestFailure>) {
        // A cancelled request was already recorded at its cancellation.
        guard session.connection.tag(of: call.stream) != nil else { return }
        let context = RequestContext(request: loggableRequest, principal: principal)
        switch result {
        case .success(let message): session.respondOutsideTurn(call, message, context)
        case .failure(let failure): session.didFail(call.bits, failure, context)
        }
        session.connection.flush()
    }

    func fail(_ error: EtcdError, detail: String = "") {
        respond(.failure(RequestFailure(error, detail: detail)))
    }
}
