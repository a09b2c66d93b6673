import MartletHTTP2
import MartletSecureTransport
import NIOCore
import NIOPosix

/// Receives a connection's events, on its event loop.
protocol LoadReceiver: AnyObject {
    /// The connection is ready for requests.
    func open(_ connection: LoadConnection)
    /// A response message, which was read at `time`.
    func receive(
        _ message: [UInt8], tag: UInt64, at time: NIODeadline, on connection: LoadConnection)
    /// A request has finished. `failure` is nil if its status was OK.
    func finish(tag: UInt64, failure: String?, on connection: LoadConnection)
    /// The connection has closed, and its requests have failed.
    func lose(_ connection: LoadConnection, reason: String)
}

/// A connection on the I/O-free client core. It uses no task or continuation per request, so that
/// the generator costs little compared with the server. It is confined to one event loop. Requests
/// made while messages are delivered go out in one write.
final class LoadConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The connection's index in the load.
    let number: Int
    private unowned let receiver: any LoadReceiver
    // Each access ends with its statement. Exclusivity checks took a tenth of a renewal's time.
    @exclusivity(unchecked) private var core: ClientCore
    private var blocks: RequestBlocks
    var metadata: [(name: String, value: String)]
    private var context: ChannelHandlerContext?
    private var isDelivering = false
    private var isLost = false

    /// Creates an unconnected handler.
    init(number: Int, to server: Server, receiver: any LoadReceiver) {
        self.number = number
        self.receiver = receiver
        var limits = HTTP2Limits()
        limits.maximumMessageBytes = 1 << 30
        limits.maximumAssemblyBytes = 1 << 30
        core = ClientCore(limits: limits)
        metadata = server.token.map { [("token", $0)] } ?? []
        let authority = "\(server.host):\(server.port)"
        blocks = RequestBlocks(authority: authority, isSecure: false, userAgent: "kvload")
    }

    // MARK: Requests

    /// Sends a unary request.
    func call(_ path: String, _ message: [UInt8], tag: UInt64) {
        guard let stream = core.engine.openStream(tag: tag) else {
            return receiver.finish(tag: tag, failure: "stream IDs are exhausted", on: self)
        }
        let block = blocks.block(path: path, metadata: metadata, timeoutNanoseconds: nil)
        core.engine.sendMessage(stream, head: block, endStream: true) { $0.writeBytes(message) }
        flushUnlessDelivering()
    }

    /// Opens a stream and sends its first message.
    func openStream(_ path: String, _ message: [UInt8], tag: UInt64) -> StreamID? {
        guard let stream = core.engine.openStream(tag: tag) else { return nil }
        let block = blocks.block(path: path, metadata: metadata, timeoutNanoseconds: nil)
        core.engine.sendMessage(stream, head: block) { $0.writeBytes(message) }
        flushUnlessDelivering()
        return stream
    }

    /// Sends one more message of a stream.
    func send(_ message: [UInt8], on stream: StreamID) {
        core.engine.sendMessage(stream, head: [], message: message)
        flushUnlessDelivering()
    }

    /// Sends the messages of a closure together. Do not call it while messages are delivered.
    func inOneWrite(_ send: () -> Void) {
        isDelivering = true
        send()
        isDelivering = false
        flush()
    }

    private func flushUnlessDelivering() {
        if !isDelivering { flush() }
    }

    private func flush() {
        guard let context, context.channel.isActive else { return }
        while true {
            core.engine.pump()
            let bytes = core.engine.takeOutbound()
            guard bytes.readableBytes > 0 else { return }
            context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
            core.engine.recycleOutbound(bytes)
            core.engine.isWritable = context.channel.isWritable
        }
    }

    // MARK: Channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
    }

    func channelActive(context: ChannelHandlerContext) {
        flush()
        receiver.open(self)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        core.engine.isWritable = context.channel.isWritable
        flush()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        isDelivering = true
        let now = NIODeadline.now()
        core.engine.receive(unwrapInboundIn(data), nowNanoseconds: now.uptimeNanoseconds)
        deliver(at: now)
        isDelivering = false
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        flush()
    }

    func channelInactive(context: ChannelHandlerContext) {
        lose("the connection was closed")
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        lose("the connection failed: \(error)")
        context.close(promise: nil)
    }

    private func lose(_ reason: String) {
        context = nil
        guard !isLost else { return }
        isLost = true
        receiver.lose(self, reason: reason)
    }

    private func deliver(at time: NIODeadline) {
        let receiver = receiver
        while !isLost {
            switch core.nextEvent() {
            case .needsBytes: return
            case .message(let stream, let tag, let message):
                core.engine.consume(stream, bytes: message.count + 5)
                receiver.receive(message, tag: tag, at: time, on: self)
            case .finished(let tag, .responded(let status, _)):
                let failure = status.code == .ok ? nil : "\(status.code): \(status.message)"
                receiver.finish(tag: tag, failure: failure, on: self)
            case .finished(let tag, .failed(let error)):
                receiver.finish(tag: tag, failure: "\(error.status.message)", on: self)
            case .drained, .settingsReceived, .pingAcknowledged: break
            case .draining: lose("the server sent GOAWAY")
            case .failed(let error): lose("the server violated the protocol: \(error.reason)")
            }
        }
    }

    func close() {
        isLost = true
        context?.close(promise: nil)
    }
}

extension LoadConnection {
    /// Starts connecting, and reports the outcome to the receiver. Call this on the event loop.
    static func connect(
        number: Int, to server: Server, on loop: any EventLoop, receiver: any LoadReceiver
    ) {
        let connection = LoadConnection(
            number: number, to: server, receiver: receiver)
        let bound = NIOLoopBound(connection, eventLoop: loop)
        ClientBootstrap(group: loop)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    if let tls = server.tls {
                        try addTLSClient(
                            tls, host: server.host, to: channel, limit: .seconds(10)
                        ) { _ in }
                    }
                    try channel.pipeline.syncOperations.addHandler(bound.value)
                }
            }
            .connect(host: server.host, port: server.port)
            .whenFailure { bound.value.lose("cannot connect: \($0)") }
    }
}
