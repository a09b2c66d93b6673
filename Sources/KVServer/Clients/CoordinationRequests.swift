import EtcdWire
import MartletHTTP2

/// Gives each lock or election stream a `CoordinationRequest`.
final class CoordinationRequests: RequestHandler {
    private let replica: ReplicaLoop
    private let outbox: ClientOutbox

    init(replica: ReplicaLoop, outbox: ClientOutbox) {
        self.replica = replica
        self.outbox = outbox
    }

    func begin(
        _ method: RPCMethod, _ stream: StreamID, _ head: RequestHead,
        on connection: any ClientConnection
    ) -> UInt64 {
        let session: ClientSession = connection.session
        session.coordination[stream] = CoordinationRequest(
            method, stream, head, of: session, replica: replica, outbox: outbox)
        return 0
    }

    func received(
        _ message: [UInt8], isLast: Bool, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession
    ) {
        session.coordination[stream]?.received(message)
    }

    func ended(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        session.coordination[stream]?.ended()
    }

    func cancel(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) -> Bool {
        session.coordination[stream]?.cancel()
        return false
    }

    func drained(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        session.coordination[stream]?.drained()
    }
}
