import NIOCore

/// The SwiftNIO end of the server: one per connection, last in the pipeline.
///
/// A read batch is what NIO hands out before `channelReadComplete`; answers that the service gives
/// meanwhile leave in one write behind it. While the socket takes no more, nothing is read.
public final class GRPCServerHandler<Service: GRPCService>: ChannelDuplexHandler {
    /// Bytes from the client.
    public typealias InboundIn = ByteBuffer
    /// Nothing stands behind this handler.
    public typealias OutboundIn = Never
    /// Bytes for the client.
    public typealias OutboundOut = ByteBuffer

    private let service: Service
    private let connection: GRPCServerConnection
    private let plain: PlainHTTPStreams?
    private var isStarted = false
    private var isDispatching = false
    private var holdsRead = false
    private let rotation: ReadRotation?
    @exclusivity(unchecked) private var messagesInRead: Int = 0
    @exclusivity(unchecked) private var awaitsTurn: Bool = false

    /// A handler for one connection; the service may be shared within the event loop.
    ///
    /// - Parameter rotation: shared within the event loop. Nil reads whatever arrives.
    /// - Parameter plainHTTP: adds handlers to the channel of a request that is not gRPC. They
    ///   receive `HTTPServerRequestPart` and send `HTTPServerResponsePart`. Nil rejects such requests.
    public init(
        service: Service, limits: HTTP2Limits = HTTP2Limits(), rotation: ReadRotation? = nil,
        plainHTTP: ((any Channel) throws -> Void)? = nil
    ) {
        self.service = service
        self.rotation = rotation
        let connection = GRPCServerConnection(limits: limits, acceptsPlainHTTP: plainHTTP != nil)
        self.connection = connection
        plain = plainHTTP.map { PlainHTTPStreams(on: connection, configure: $0) }
    }

    /// Starts at once on a channel that is active already.
    public func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { start(context) }
    }

    /// Starts.
    public func channelActive(context: ChannelHandlerContext) {
        start(context)
        context.fireChannelActive()
    }

    /// Ends without the channel.
    public func handlerRemoved(context: ChannelHandlerContext) {
        end()
    }

    /// Ends with the channel.
    public func channelInactive(context: ChannelHandlerContext) {
        end()
        context.fireChannelInactive()
    }

    private func start(_ context: ChannelHandlerContext) {
        guard !isStarted else { return }
        isStarted = true
        connection.attach(context)
        connection.dispatch = { [unowned self] in self.dispatchEvents() }
        connection.resumeReading = { [unowned self] in self.resumeReading(context) }
        service.connectionOpened(connection)
        connection.flush()
    }

    private func end() {
        guard connection.isOpen else { return }
        connection.detach()
        for request in connection.core.unanswered where plain?.contains(request.stream) != true {
            service.streamCancelled(request.stream, tag: request.tag, on: connection)
        }
        plain?.closeAll()
        service.connectionClosed(connection)
        connection.attachment = nil
    }

    /// Hands what the bytes mean to the service.
    public func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        received(unwrapInboundIn(data))
    }

    /// Ends the read batch: one write takes all answers.
    public func channelReadComplete(context: ChannelHandlerContext) {
        readEnded()
        context.fireChannelReadComplete()
    }

    /// Reads only while the socket takes what we write.
    public func read(context: ChannelHandlerContext) {
        if asksForBytes() { context.read() }
    }

    /// Goes on with what waited for the socket.
    public func channelWritabilityChanged(context: ChannelHandlerContext) {
        let isWritable = context.channel.isWritable
        connection.core.engine.isWritable = isWritable
        if isWritable {
            connection.flush()
            plain?.closeFinished()
            resumeReading(context)
        }
        context.fireChannelWritabilityChanged()
    }

    private func resumeReading(_ context: ChannelHandlerContext) {
        if holdsRead, asksForBytes() { context.read() }
    }

    /// A failed socket is closed.
    public func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    /// The common name in the client's certificate, if it showed one that is in order. To be set before
    /// the handler is added.
    package var certificateName: String? {
        get { connection.certificateName }
        set { connection.certificateName = newValue }
    }

    /// Whether the client's connection preface has arrived, including its SETTINGS frame.
    package var hasReceivedPreface: Bool { connection.core.engine.hasReceivedSettings }

    // MARK: Past the pipeline

    /// What `channelRead` does with bytes.
    package func received(_ bytes: ByteBuffer) {
        connection.readCount &+= 1
        connection.receivedBytes &+= UInt64(bytes.readableBytes)
        let now = NIODeadline.now().uptimeNanoseconds
        connection.lastReadNanoseconds = now
        connection.core.engine.receive(bytes, nowNanoseconds: now)
        dispatchEvents()
    }

    /// What `channelReadComplete` does.
    package func readEnded() {
        guard connection.isOpen else { return }
        service.readBatchComplete(on: connection)
        connection.flush()
        plain?.closeFinished()
        if let rotation, messagesInRead >= rotation.floodMessages { awaitTurn(in: rotation) }
        messagesInRead = 0
    }

    private func awaitTurn(in rotation: ReadRotation) {
        guard let loop = connection.channel?.eventLoop else { return }
        awaitsTurn = true
        rotation.join(on: loop) {
            self.awaitsTurn = false
            self.connection.resumeReading?()
        }
    }

    /// Whether to read on; if not, `read` is called on the pipeline later.
    package func asksForBytes() -> Bool {
        holdsRead = !connection.core.engine.isWritable || connection.isReadingPaused || awaitsTurn
        return !holdsRead
    }

    /// From now on bytes leave this way instead of through the pipeline. To be called once the
    /// handler is in it.
    package func write(by write: @escaping (ByteBuffer) -> Void) {
        // A closed connection would never release it.
        if connection.isOpen { connection.directWrite = write }
    }

    /// Hands out events until there are none. A call of the service may flush, which may bring up
    /// events again: they are taken by the loop that is already running.
    private func dispatchEvents() {
        guard !isDispatching else { return }
        isDispatching = true
        defer { isDispatching = false }
        while connection.isOpen {
            let event = connection.core.nextEvent()
            if let plain, plain.handle(event) { continue }
            switch consume event {
            case .needsBytes: return
            case .request(let id, let head, let isEnd):
                let tag = service.requestStarted(id, head, on: connection)
                connection.core.setTag(id, tag)
                if isEnd, connection.core.isUnanswered(id) {
                    service.requestEnded(id, tag: tag, on: connection)
                }
            case .message(let id, let tag, let message, let isLast):
                messagesInRead &+= 1
                service.messageReceived(id, tag: tag, message, isLast: isLast, on: connection)
            case .ended(let id, let tag):
                service.requestEnded(id, tag: tag, on: connection)
            case .cancelled(let id, let tag):
                service.streamCancelled(id, tag: tag, on: connection)
            case .drained(let id, let tag):
                service.streamDrained(id, tag: tag, on: connection)
            case .failed(let error):
                service.connectionFailed(connection, error)
                connection.flush()
                return
            }
        }
    }
}
