import EtcdWire
import HTTP2
import KVCore
import Replica

/// A unary request that completes outside a turn of the replica, such as a login.
struct DeferredRequest {
    /// The tag number of a stream whose message has arrived. The client may half-close the stream
    /// in a later frame.
    private static let hasMessage: UInt64 = 1

    private let call: UnaryRequestTag
    let session: ClientSession
    /// The request's principal; nil if it is anonymous.
    let principal: Principal?
    /// The part of the request that may be logged.
    var loggableRequest: [UInt8] = []

    /// Takes over a request whose message has arrived, and discards the session's state for its
    /// stream.
    init(_ stream: StreamID, _ method: RPCMethod, of session: ClientSession) {
        call = UnaryRequestTag(stream, method, began: session.connection.lastReadNanoseconds)
        self.session = session
        principal = session.principal(on: stream)
        session.forget(stream)
        session.connection.setTag(stream, StreamTag(method, Self.hasMessage).bits)
    }

    /// Handles the client's half-close. The request fails if its message has not arrived.
    static func ended(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        if tag.number != hasMessage { session.finish(stream, .withoutMessage) }
    }

    /// Charges the account for a job that waits for a worker thread. The job is cancelled if the
    /// client disconnects. The caller must call `end` afterwards.
    func beginJob(byteCount: Int) -> (cancellation: Cancellation, end: () -> Void) {
        let cancellation: Cancellation = Cancellation()
        if session.connection.tag(of: call.stream) == nil { cancellation.cancel() }
        let cost: Int = ClientAccount.cost(ofRequestBytes: byteCount)
        session.jobs[call.stream] = cancellation
        session.account.chargeRequest(cost)
        return (
            cancellation,
            {
                session.jobs[call.stream] = nil
                session.account.chargeRequest(-cost)
            }
        )
    }

    func respond(_ result: Result<[UInt8], RequestFailure>) {
        // A cancelled request was already recorded at its cancellation.
        guard session.connection.tag(of: call.stream) != nil else { return }
        let context = RequestContext(request: loggableRequest, principal: principal)
        switch result {
        case .success(let message): session.didRespond(call.bits, message, context)
        case .failure(let failure): session.didFail(call.bits, failure, context)
        }
        session.connection.flush()
    }

    func fail(_ error: EtcdError, detail: String = "") {
        respond(.failure(RequestFailure(error, detail: detail)))
    }
}
