import EtcdWire
import Logging
import MartletHTTP2
import MartletReplica

/// Passes the events of each gRPC, JSON or WebSocket stream through `Admission` to its handler. One
/// instance serves all connections of the event loop.
final class EtcdService: GRPCService {
    private let sessions: ClientSessions
    private let admission: Admission
    private let outbox: ClientOutbox
    private let logger: Logger
    /// By the method's number; nil if the method is not implemented.
    private let handlers: [(any RequestHandler)?]

    init(
        sessions: ClientSessions, admission: Admission, outbox: ClientOutbox, logger: Logger,
        handler: (RequestRoute) -> any RequestHandler
    ) {
        self.sessions = sessions
        self.admission = admission
        self.outbox = outbox
        self.logger = logger
        handlers = RPCMethod.allCases.map { RequestRoute($0).map(handler) }
    }

    private func handler(of method: RPCMethod) -> (any RequestHandler)? {
        handlers[Int(method.rawValue)]
    }

    // MARK: - Connections

    func connectionOpened(_ connection: GRPCServerConnection) {
        sessions.open(connection, by: admission.certificatePrincipal(of: connection))
        outbox.dismissed.opened(connection)
    }

    /// As in etcd, certificates do not authenticate gateway requests, because a browser presents
    /// its certificate for requests from any web page.
    func connectionOpened(_ request: GatewayRequest, charging account: ClientAccount) {
        sessions.open(request, by: nil, charging: account)
    }

    func connectionFailed(_ connection: GRPCServerConnection, _ error: HTTP2ConnectionError) {
        logger.warning(
            "closing a client connection: \(error.reason)",
            metadata: ["from": "\(connection.remoteAddress?.text ?? "?")"])
    }

    func connectionClosed(_ connection: some ClientConnection) { sessions.closed(connection) }

    func readBatchComplete(on connection: GRPCServerConnection) {
        let account: ClientAccount = connection.session.account
        if account.bufferedBytes.partial != connection.partialMessageBytes { account.measure() }
    }

    // MARK: - Streams

    func requestStarted(
        _ stream: StreamID, _ head: RequestHead, on connection: some ClientConnection
    ) -> UInt64 {
        guard let method = head.method else {
            connection.finish(stream, .unknownMethod(path: head.path))
            return 0
        }
        outbox.requestObserver.started(method, stream, head, on: connection)
        guard let handler = handler(of: method) else {
            outbox.requestObserver.ended(method, .unimplemented(method), stream, on: connection)
            connection.finish(stream, .unimplemented(method))
            return 0
        }
        do throws(RequestFailure) {
            try admission.admit(method, stream, head, on: connection)
        } catch {
            outbox.requestObserver.ended(method, GRPCStatus(error.error), stream, on: connection)
            connection.session.forget(stream)
            outbox.sendError(stream, error, on: connection)
            return 0
        }
        return StreamTag(method, handler.begin(method, stream, head, on: connection)).bits
    }

    func messageReceived(
        _ stream: StreamID, tag: UInt64, _ message: [UInt8], isLast: Bool,
        on connection: some ClientConnection
    ) {
        let tag = StreamTag(bits: tag)
        let session: ClientSession = connection.session
        session.traffic.requests &+= 1
        session.traffic.receivedBytes &+= UInt64(message.count)
        do throws(RequestFailure) {
            try admission.admitMessage(tag, of: session)
        } catch {
            return fail(stream, of: session, error)
        }
        handler(of: tag.method)?.received(message, isLast: isLast, on: stream, tag, of: session)
    }

    /// Handles the end of the client's side of a stream.
    func requestEnded(_ stream: StreamID, tag: UInt64, on connection: some ClientConnection) {
        let tag = StreamTag(bits: tag)
        handler(of: tag.method)?.ended(stream, tag, of: connection.session)
    }

    func streamCancelled(_ stream: StreamID, tag: UInt64, on connection: some ClientConnection) {
        let tag = StreamTag(bits: tag)
        let session: ClientSession = connection.session
        if handler(of: tag.method)?.cancel(stream, tag, of: session) != true {
            outbox.requestObserver.ended(tag.method, GRPCStatus(.canceled), stream, on: connection)
        }
        session.forget(stream)
    }

    func streamDrained(_ stream: StreamID, tag: UInt64, on connection: some ClientConnection) {
        let tag = StreamTag(bits: tag)
        let session: ClientSession = connection.session
        session.account.measure()
        handler(of: tag.method)?.drained(stream, tag, of: session)
    }

    /// Stops a stream's work, and ends the stream with an error.
    func fail(_ stream: StreamID, of session: ClientSession, _ failure: RequestFailure) {
        if let tag = session.connection.tag(of: stream).map(StreamTag.init(bits:)) {
            _ = handler(of: tag.method)?.cancel(stream, tag, of: session)
        }
        session.rejectAndForget(stream, failure)
    }
}
