import EtcdWire
import HTTP2
import KVCore
import Replica

/// A call of one message each way that isn't answered in a turn of the replica.
struct WaitingCall {
    /// What the number of a stream's tag says once the message has come: its client may say separately that it has
    /// said all.
    private static let hasMessage: UInt64 = 1

    private let call: UnaryCallTag
    let session: ClientSession
    /// Who calls; nil for nobody.
    let principal: Principal?
    /// What logs may tell of the request.
    var shown: [UInt8] = []

    /// Takes the call over when its message has come: nothing else is kept of the stream.
    init(_ stream: StreamID, _ method: RPCMethod, of session: ClientSession) {
        call = UnaryCallTag(stream, method, began: session.connection.lastReadNanoseconds)
        self.session = session
        principal = session.principal(on: stream)
        session.forget(stream)
        session.connection.setTag(stream, StreamTag(method, Self.hasMessage).bits)
    }

    /// The client has said all; without a message there is nothing to answer.
    static func ended(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        if tag.number != hasMessage { session.finish(stream, .withoutMessage) }
    }

    /// Charges work that waits for a thread, which is cancelled if the client leaves. The caller must
    /// call `end` afterwards.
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

    func answer(_ result: Result<[UInt8], RequestFailure>) {
        // A client that has given up was counted then.
        guard session.connection.tag(of: call.stream) != nil else { return }
        let past = CallPast(request: shown, principal: principal)
        switch result {
        case .success(let message): session.answered(call.bits, message, past)
        case .failure(let failure): session.failed(call.bits, failure, past)
        }
        session.connection.flush()
    }

    func fail(_ error: EtcdError, detail: String = "") {
        answer(.failure(RequestFailure(error, detail: detail)))
    }
}
