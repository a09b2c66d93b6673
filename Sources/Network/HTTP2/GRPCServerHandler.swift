import NIOCore

/// The server's SwiftNIO handler. Each connection has one, at the end of its pipeline.
///
/// A read batch is the input that NIO delivers before `channelReadComplete`. The responses produced
/// during a batch are sent in one write after it. Reading pauses while the socket is full.
public final class GRPCServerHandler<Service: GRPCService>: ChannelDuplexHandler {
    /// The handler reads raw bytes from the client.
    public typealias InboundIn = ByteBuffer
    /// The handler is last in the pipeline, so it receives no writes.
    public typealias OutboundIn = Never
    /// The handler writes raw bytes to the client.
    public typealias OutboundOut = ByteBuffer

    private let service: Service
    private let connection: GRPCServerConnection
    private let plain: PlainHTTPStreams?
    private var isStarted = false
    private var isDispatching = false
    private var isReadDeferred = false
    private let rotation: ReadRotation?
    @exclusivity(unchecked) private var messagesInRead: Int = 0
    @exclusivity(unchecked) private var awaitsTurn: Bool = false
    /// Whether a pause has interrupted the handling of received frames. One read can hold thousands
    /// of requests, which take far more memory once they are in progress.
    @exclusivity(unchecked) private var holdsFrames: Bool = false

    /// Creates the handler for one connection. The service may be shared within the event loop.
    ///
    /// - Parameter rotation: Shared by the event loop's connections, so that flooding ones take
    ///   turns. Nil reads without limit.
    /// - Parameter plainHTTP: Adds handlers to the channel of a request that is not gRPC. They
    ///   receive `HTTPServerRequestPart` and send `HTTPServerResponsePart`. Nil rejects such
    ///   requests.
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

    /// Starts serving immediately if the channel is already active.
    public func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { start(context) }
    }

    /// Starts serving the connection.
    public func channelActive(context: ChannelHandlerContext) {
        start(context)
        context.fireChannelActive()
    }

    /// Cancels all open requests and notifies the service that the connection has ended.
    public func handlerRemoved(context: ChannelHandlerContext) {
        end()
    }

    /// Cancels all open requests and notifies the service that the connection has closed.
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
        for request in connection.core.pendingRequests where plain?.contains(request.stream) != true
        {
            service.streamCancelled(request.stream, tag: request.tag, on: connection)
        }
        plain?.closeAll()
        service.connectionClosed(connection)
        connection.attachment = nil
    }

    /// Decodes received bytes and dispatches their events to the service.
    public func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        received(unwrapInboundIn(data))
    }

    /// Ends the read batch, and sends all its responses in one write.
    public func channelReadComplete(context: ChannelHandlerContext) {
        readEnded()
        context.fireChannelReadComplete()
    }

    /// Applies backpressure by reading only while the socket is writable and reading is not paused.
    public func read(context: ChannelHandlerContext) {
        if shouldRead() { context.read() }
    }

    /// Resumes writing and reading when the socket becomes writable.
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
        if isReadDeferred, shouldRead() { context.read() }
        guard holdsFrames, !connection.isReadingPaused else { return }
        // The service resumes a connection in the middle of other work, which must finish first.
        context.eventLoop.assumeIsolated().execute { [self] in
            dispatchEvents()
            readEnded()
            connection.resumeReading?()
        }
    }

    /// Closes the connection after a socket error.
    public func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    /// The common name of the client's certificate, if the client presented a valid one. Set it
    /// before the handler is added.
    package var certificateName: String? {
        get { connection.certificateName }
        set { connection.certificateName = newValue }
    }

    /// Whether the client's connection preface has arrived, including its SETTINGS frame.
    package var hasReceivedPreface: Bool { connection.core.engine.hasReceivedSettings }

    // MARK: Direct I/O that bypasses the pipeline

    /// Processes received bytes, like `channelRead`.
    package func received(_ bytes: ByteBuffer) {
        connection.readCount &+= 1
        connection.receivedBytes &+= UInt64(bytes.readableBytes)
        let now = NIODeadline.now().uptimeNanoseconds
        connection.lastReadNanoseconds = now
        connection.core.engine.receive(bytes, nowNanoseconds: now)
        dispatchEvents()
    }

    /// Ends a read batch, like `channelReadComplete`.
    package func readEnded() {
        guard connection.isOpen else { return }
        service.readBatchComplete(on: connection)
        connection.flush()
        plain?.closeFinished()
        if let rotation, messagesInRead >= rotation.floodMessages { awaitTurn(in: rotation) }
        messagesInRead = 0
    }

    private func awaitTurn(in rotation: ReadRotation) {
        guard !awaitsTurn, let loop = connection.channel?.eventLoop else { return }
        awaitsTurn = true
        rotation.join(on: loop) {
            self.awaitsTurn = false
            self.connection.resumeReading?()
        }
    }

    /// Returns whether to keep reading. If not, the handler later calls `read` on the pipeline.
    package func shouldRead() -> Bool {
        isReadDeferred =
            !connection.core.engine.isWritable || connection.isReadingPaused || awaitsTurn
            || holdsFrames
        return !isReadDeferred
    }

    /// Routes all further output through `write` instead of the pipeline. Call it after the handler
    /// has been added.
    package func write(by write: @escaping (ByteBuffer) -> Void) {
        // A closed connection would never release the closure.
        if connection.isOpen { connection.directWrite = write }
    }

    /// Dispatches events until none is left. The service may flush and so produce more events,
    /// which the running loop then handles.
    private func dispatchEvents() {
        guard !isDispatching else { return }
        isDispatching = true
        defer { isDispatching = false }
        while connection.isOpen {
            holdsFrames =
                connection.isReadingPaused && connection.core.engine.body == nil
                && connection.core.engine.drained.isEmpty
            if holdsFrames { return }
            let event = connection.core.nextEvent()
            if let plain, plain.handle(event) { continue }
            switch consume event {
            case .needsBytes: return
            case .request(let id, let head, let isEnd):
                let tag = service.requestStarted(id, head, on: connection)
                connection.core.setTag(id, tag)
                if isEnd, connection.core.awaitsResponse(id) {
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
