import Logging
import MartletHTTP1Server
import MartletSocketTransport
import NIOCore
import NIOHTTP1
import NIOPosix

/// The agent's HTTP server.
package struct AgentServer: Sendable {
    private typealias Connection = NIOAsyncChannel<NIOHTTPServerRequestFull, HTTPServerResponsePart>

    private static let maxBodyBytes = 64 << 10
    /// Above the limits of the Consul routes, so that those can report their own limit in the
    /// response.
    private static let maxConsulBodyBytes: Int = 1 << 20
    /// The size up to which an idle connection keeps a buffer.
    private static let maxReadBytes: Int = 16 << 10
    /// How long a connection may go without a complete request or a response.
    private static let idleTimeout = TimeAmount.seconds(60)

    private let listener: NIOAsyncChannel<Connection, Never>
    private let router: AgentRouter
    private let clients: ClientBudget

    /// Binds the port. Requests are served once `run` is called.
    package static func open(
        host: String, port: Int, _ agent: Agent, on eventLoops: any EventLoopGroup
    ) async throws -> AgentServer {
        let maxBodyBytes = agent.consul == nil ? maxBodyBytes : maxConsulBodyBytes
        let clients: ClientBudget = agent.clients
        let readBuffers = AdaptiveRecvByteBufferAllocator(
            minimum: 64, initial: 2_048, maximum: maxReadBytes)
        let listener =
            try await ServerBootstrap
            .listener(on: eventLoops, clients, overflowSlots: clients.shares.overflowSlots)
            .serverChannelOption(.backlog, value: 4_096)
            .childChannelOption(.recvAllocator, value: readBuffers)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .bind(to: ListenAddress.first(host: host, port: port)) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHTTP1Server(
                        HTTPServerPipelineHandler(), HTTPServerProtocolErrorHandler(),
                        RequestAggregation(maxBodyBytes: maxBodyBytes),
                        IdleStateHandler(allTimeout: idleTimeout),
                        IdleTimeoutHandler(isAdmitted: clients.isAdmitted(channel)))
                    return try Connection.accepted(channel)
                }
            }
        return AgentServer(
            listener: listener, router: AgentRouter(agent: agent), clients: clients)
    }

    /// The bound port.
    package var port: Int? { listener.channel.localAddress?.port }

    /// Serves requests until the task is cancelled.
    package func run() async {
        try? await listener.executeThenClose { connections in
            try await withThrowingDiscardingTaskGroup { group in
                for try await connection in connections {
                    group.addTask { await serve(connection) }
                }
            }
        }
    }

    /// Serves a connection, and cancels a blocking query if the client disconnects.
    private func serve(_ connection: Connection) async {
        let responding = Task { await respond(on: connection) }
        connection.channel.closeFuture.whenComplete { _ in responding.cancel() }
        await withTaskCancellationHandler {
            await responding.value
        } onCancel: {
            responding.cancel()
        }
    }

    /// Responds to requests in order. An error affects only this connection.
    ///
    /// A thread's wake-up costs more than the work of a brief request, so those run on the
    /// connection's event loop. The task changes threads only when the kind of request changes.
    private func respond(on connection: Connection) async {
        let isAdmitted: Bool = clients.isAdmitted(connection.channel)
        let loop: EventLoopExecutor = EventLoopExecutor(connection.channel.eventLoop)
        try? await connection.executeThenClose { inbound, out in
            var requests = inbound.makeAsyncIterator()
            var next: NIOHTTPServerRequestFull? = try await requests.next()
            while let isBrief = next.map({ StoreRoutes.isBrief($0.head) }) {
                try await withTaskExecutorPreference(isBrief ? loop : nil) {
                    repeat {
                        // An idle connection must not retain the body of its last request.
                        if let request = next.take() {
                            try await out.write(
                                contentsOf: response(to: request, isAdmitted: isAdmitted))
                            guard request.head.isKeepAlive, isAdmitted else { return }
                        }
                        next = try await requests.next()
                    } while next.map({ StoreRoutes.isBrief($0.head) }) == isBrief
                }
            }
            // A full close would discard the part of the last response that is still unsent.
            try await withTaskCancellationHandler {
                try await connection.channel.close(mode: .output)
            } onCancel: {
                connection.channel.close(promise: nil)
            }
        }
    }

    private func response(to request: NIOHTTPServerRequestFull, isAdmitted: Bool) async
        -> [HTTPServerResponsePart]
    {
        let reply: HTTPReply =
            isAdmitted ? await router.respond(request) : await router.respondToOverflow(request)
        var headers: HTTPHeaders = reply.headers
        headers.add(name: "content-type", value: reply.type)
        headers.add(name: "content-length", value: "\(reply.body.readableBytes)")
        if !isAdmitted { headers.add(name: "connection", value: "close") }
        let head = HTTPResponseHead(answering: request.head, status: reply.status, headers: headers)
        let body = request.head.method == .HEAD ? ByteBuffer() : reply.body
        return [.head(head), .body(.byteBuffer(body)), .end(nil)]
    }
}
