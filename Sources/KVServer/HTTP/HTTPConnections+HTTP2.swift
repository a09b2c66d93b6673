import EtcdWire
import Logging
import MartletHTTP2
import MartletSecureTransport
import MartletSocketTransport
import NIOCore

/// TLS clients choose their HTTP version before the first request, so every route is served over
/// HTTP/2 as well.
extension HTTPConnections {
    /// Serves `router`, without gRPC, on a new connection.
    func serve(
        _ router: HTTPRouter, on channel: any Channel, drainedBytes: Int, logger: Logger
    ) throws {
        let pipeline = channel.pipeline.syncOperations
        let deadline = SetupDeadline(channel, logger: logger)
        let mayUseTLS =
            (channel as? SocketChannel)?.isSecured == true
            || (try? pipeline.handler(type: TLSServerGate.self)) != nil
        guard mayUseTLS else {
            return try serveHTTP1(
                router, on: channel, drainedBytes: drainedBytes, deadline: deadline, logger: logger)
        }
        let service = HTTPOnlyService(budget: budget)
        let bound = NIOLoopBound(service, eventLoop: channel.eventLoop)
        let timer = channel.eventLoop.scheduleRepeatedTask(
            initialDelay: Self.idleLimit, delay: Self.idleLimit
        ) { _ in
            if bound.value.wasIdleSinceLastCheck() { channel.close(promise: nil) }
        }
        channel.closeFuture.whenComplete { _ in timer.cancel() }
        try pipeline.addHandler(
            ProtocolSniffer(
                http2: { [self] channel in
                    deadline.isMet = { service.connection?.hasSeenRequest == true }
                    var limits = HTTP2Limits()
                    limits.drainedBytes = drainedBytes
                    try channel.pipeline.syncOperations.addHandler(
                        GRPCServerHandler(
                            service: service, limits: limits,
                            plainHTTP: streamServer(router, on: channel, logger: logger)))
                },
                http1: { [self] channel in
                    timer.cancel()
                    try serveHTTP1(
                        router, on: channel, drainedBytes: drainedBytes, deadline: deadline,
                        logger: logger)
                }))
    }

    /// Serves `router` on the HTTP/2 streams of a TLS connection. Nil without TLS, where HTTP/2
    /// carries only gRPC, as in etcd.
    func streamServer(
        _ router: HTTPRouter, on connection: any Channel, logger: Logger
    ) -> ((any Channel) throws -> Void)? {
        guard (connection as? SocketChannel)?.isSecured == true else { return nil }
        return { [self] stream in
            let owner: AnyObject? = stream.http2Connection?.attachment
            guard let account = (owner as? ClientSession)?.account ?? owner as? ClientAccount else {
                preconditionFailure("an open connection must have an account")
            }
            try stream.pipeline.syncOperations.addHandler(
                HTTPConnection(router: router, account: account, logger: logger, connections: self))
        }
    }
}

/// Rejects the gRPC calls of one connection.
private final class HTTPOnlyService: GRPCService {
    private(set) weak var connection: GRPCServerConnection?
    private var readCount = 0
    private let budget: MemoryBudget

    init(budget: MemoryBudget) { self.budget = budget }

    func wasIdleSinceLastCheck() -> Bool {
        guard let connection else { return true }
        defer { readCount = connection.readCount }
        return connection.openStreamCount == 0 && connection.readCount == readCount
    }

    func connectionOpened(_ connection: GRPCServerConnection) {
        self.connection = connection
        connection.attachment = budget.openAccount(for: connection)
    }

    func requestStarted(
        _ stream: StreamID, _ head: RequestHead, on connection: GRPCServerConnection
    ) -> UInt64 {
        connection.finish(
            stream, GRPCStatus(.unavailable, "this address is not serving gRPC; use a client URL"))
        return 0
    }

    func messageReceived(
        _ stream: StreamID, tag: UInt64, _ message: [UInt8], isLast: Bool,
        on connection: GRPCServerConnection
    ) {}
    func requestEnded(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
    func streamCancelled(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
    func streamDrained(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
    func readBatchComplete(on connection: GRPCServerConnection) {}
    func connectionFailed(_ connection: GRPCServerConnection, _ error: HTTP2ConnectionError) {}
    func connectionClosed(_ connection: GRPCServerConnection) {
        (connection.attachment as? ClientAccount)?.close()
    }
}
