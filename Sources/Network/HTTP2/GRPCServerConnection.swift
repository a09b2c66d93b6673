import EtcdWire
import NIOCore

/// A client connection as the service sees it. Use it only on the connection's event loop.
///
/// Responses are buffered until `flush`, or until the end of the current read batch. Output for a
/// closed stream is dropped silently, because the client may have cancelled it in the meantime.
public final class GRPCServerConnection {
    @exclusivity(unchecked) var core: ServerCore
    private var context: ChannelHandlerContext?
    private var isFlushing = false
    private var isClosing = false
    @exclusivity(unchecked) private var delaysPreface: Bool = false
    /// The service's state for this connection.
    public var attachment: AnyObject? {
        get { attached }
        set { attached = newValue }
    }
    // Other modules would check exclusivity despite the attribute, so they use the computed
    // property.
    @exclusivity(unchecked) private var attached: AnyObject?
    /// Dispatches the events that a flush produced.
    var dispatch: (() -> Void)?
    /// Performs a read that was deferred.
    var resumeReading: (() -> Void)?
    /// Writes bytes directly to the socket, bypassing the pipeline; nil to use the pipeline.
    @exclusivity(unchecked) var directWrite: ((ByteBuffer) -> Void)?

    /// How long the socket stays open after the last write. Closing immediately with unread input
    /// would discard the output before the peer reads it.
    static let lingerTime = TimeAmount.seconds(1)

    init(limits: HTTP2Limits, acceptsPlainHTTP: Bool = false) {
        core = ServerCore(limits: limits, acceptsPlainHTTP: acceptsPlainHTTP)
    }

    func attach(_ context: ChannelHandlerContext) {
        self.context = context
        core.engine.isWritable = context.channel.isWritable
    }

    func detach() {
        context = nil
        dispatch = nil
        resumeReading = nil
        directWrite = nil
    }

    package var channel: (any Channel)? { context?.channel }

    // MARK: Service interface

    /// False once the connection is closed.
    public var isOpen: Bool { context != nil }

    /// The client's address; nil once the connection is closed.
    public var remoteAddress: SocketAddress? { context?.remoteAddress }

    /// The common name of the client's certificate, if the client presented a valid one.
    public internal(set) var certificateName: String?

    /// The number of reads so far. A change shows that the client is alive.
    public internal(set) var readCount: Int {
        get { reads }
        set { reads = newValue }
    }
    @exclusivity(unchecked) private var reads = 0

    /// The time of the last read, in nanoseconds of the system clock.
    public internal(set) var lastReadNanoseconds: UInt64 {
        get { lastRead }
        set { lastRead = newValue }
    }
    @exclusivity(unchecked) private var lastRead: UInt64 = 0

    /// The total bytes received on this connection.
    public internal(set) var receivedBytes: UInt64 {
        get { received }
        set { received = newValue }
    }
    @exclusivity(unchecked) private var received: UInt64 = 0

    /// The total bytes passed to the socket.
    public var sentBytes: UInt64 { sent }
    @exclusivity(unchecked) private var sent: UInt64 = 0

    /// Sends a keepalive PING. Its acknowledgement increments `readCount`.
    public func ping() {
        core.engine.outbound.writePingFrame(
            Engine<RequestVerdict>.keepalivePing, acknowledge: false)
        flush()
    }

    /// Whether the headers of a request have arrived.
    package var hasSeenRequest: Bool { core.engine.highestPeerStreamID != 0 }

    /// Whether a frame or a header block has arrived only in part.
    package var hasPartialInput: Bool {
        core.engine.headerBlock != nil || core.engine.reader.heldByteCount > 0
    }

    /// The number of open streams.
    public var openStreamCount: Int { core.engine.streams.count }

    /// The bytes of all streams that wait for the client's windows or for the socket.
    public var unsentBytes: Int { core.engine.unsentBytes }

    /// `unsentBytes` plus the bytes that have left the streams but wait for a full socket.
    public var outputBytes: Int {
        guard !core.engine.isWritable else { return unsentBytes }
        return unsentBytes + ((try? channel?.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0)
    }

    /// The bytes of partly received messages.
    public var partialMessageBytes: Int { core.engine.assemblyBytes }

    /// The memory that `unsentBytes` and `partialMessageBytes` occupy.
    package var bufferCapacity: (unsent: Int, partial: Int) { core.engine.capacity }

    /// Frees the tables that a burst of streams has left. Do not call it from a callback.
    package func shrinkTables() { core.engine.shrinkTables() }

    /// While set, no further frame is handled and reading stops after the next read, so that TCP
    /// applies backpressure to the client.
    public var isReadingPaused: Bool {
        get { isPaused }
        set {
            isPaused = newValue
            if !newValue { resumeReading?() }
        }
    }
    @exclusivity(unchecked) private var isPaused: Bool = false

    /// While set, a request that arrives in parts fails with `too many requests`, unless it is
    /// small. This bounds the memory of a connection that must stay readable.
    public func rejectLargeRequests(_ rejects: Bool) { core.engine.rejectsLargeMessages = rejects }

    /// Returns the unsent bytes of one stream, or 0 if it is closed.
    public func unsentBytes(_ stream: StreamID) -> Int {
        core.engine.streams.find(stream.rawValue)
            .map { core.engine.streams[$0].unsentBytes } ?? 0
    }

    /// Returns the tag that the service stored with a stream, or nil if the stream is closed.
    public func tag(of stream: StreamID) -> UInt64? {
        core.engine.streams.find(stream.rawValue).map { core.engine.streams[$0].tag }
    }

    /// Replaces the tag stored with a stream.
    public func setTag(_ stream: StreamID, _ tag: UInt64) { core.setTag(stream, tag) }

    /// True when all output has been written to the socket, except output blocked by flow control.
    public var hasSentAll: Bool {
        guard let context else { return true }
        let bufferedBytes: Int =
            (try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
        return core.engine.outbound.readableBytes == 0 && bufferedBytes == 0
    }

    /// Whether closing now would cut a request or a response.
    ///
    /// - Parameter isEndless: Whether the request with this tag stays open for as long as its client
    ///   likes. It gets 0 for a plain HTTP request.
    package func isBusy(ignoring isEndless: (UInt64) -> Bool) -> Bool {
        isClosing || unsentBytes > 0 || !hasSentAll
            || core.pendingRequests.contains { !isEndless($0.tag) }
    }

    /// Responds with one message and status OK. `write` appends the message and must not use the
    /// connection.
    public func sendUnary(_ stream: StreamID, _ write: (inout ByteBuffer) -> Void) {
        core.sendMessage(stream, write)
        core.engine.sendEnd(stream, ResponseBlocks.trailersOK)
    }

    /// Responds with one message and status OK.
    public func sendUnary(_ stream: StreamID, _ message: [UInt8]) {
        core.sendUnary(stream, message)
    }

    /// Begins a message whose bytes follow in `continueMessage`. End a unary response with
    /// `finish`. Returns false if the stream is closed.
    @discardableResult
    public func beginMessage(_ stream: StreamID, byteCount: Int) -> Bool {
        core.beginMessage(stream, byteCount: byteCount)
    }

    /// Sends the next bytes of the current message. Returns false if the stream is closed.
    @discardableResult
    public func continueMessage(_ stream: StreamID, _ bytes: [UInt8]) -> Bool {
        core.engine.continueMessage(stream, bytes)
    }

    /// Sends one message of a streaming response. `write` appends it and must not use the
    /// connection. Returns false if the stream is closed.
    @discardableResult
    public func sendMessage(_ stream: StreamID, _ write: (inout ByteBuffer) -> Void) -> Bool {
        core.sendMessage(stream, write)
    }

    /// Sends one message of a streaming response. Returns false if the stream is closed.
    @discardableResult
    public func sendMessage(_ stream: StreamID, _ message: [UInt8]) -> Bool {
        core.sendMessage(stream, message)
    }

    /// Ends a response with a status, after all queued output.
    ///
    /// Only an error may end it in the middle of a message, which resets the stream. `trailers` are
    /// additional fields with lower-case names. Their values may contain any text, and are
    /// percent-encoded like `grpc-message`.
    public func finish(
        _ stream: StreamID, _ status: GRPCStatus, trailers: [(name: String, value: String)] = []
    ) {
        core.finish(stream, status, trailers: trailers)
    }

    /// Resets a stream whose client has stopped reading. The service gets no more events for it.
    public func reset(_ stream: StreamID) {
        core.engine.resetStream(stream, .enhanceYourCalm)
        flush()
    }

    /// Resets a stream so that its client sees UNAVAILABLE, even in the middle of a message. The
    /// request must be safe to repeat. The service gets no more events for it.
    package func refuse(_ stream: StreamID) {
        core.engine.resetStream(stream, .refusedStream)
        flush()
    }

    /// Sends the buffered output in one write.
    public func flush() {
        guard let context, !isFlushing, !delaysPreface else { return }
        isFlushing = true
        repeat {
            writeAll(context)
            // The service may add output to a drained stream, which must not wait for the next
            // flush.
            if !core.engine.drained.isEmpty { dispatch?() }
        } while core.engine.outbound.readableBytes > 0
        isFlushing = false
        if core.engine.failure != nil || core.engine.isShutDown { closeAfterWriting() }
    }

    private func writeAll(_ context: ChannelHandlerContext) {
        while true {
            core.engine.pump()
            guard core.engine.outbound.readableBytes > 0 else { return }
            // The write may reenter this object with an error or a writability change, so the core
            // must not be borrowed during it.
            let bytes = core.engine.takeOutbound()
            sent &+= UInt64(bytes.readableBytes)
            if let directWrite {
                directWrite(bytes)
            } else {
                context.writeAndFlush(NIOAny(bytes), promise: nil)
            }
            core.engine.recycleOutbound(bytes)
        }
    }

    /// Neither sends nor reads for this time. Call it from `connectionOpened`.
    package func delayPreface(by delay: TimeAmount) {
        delaysPreface = true
        isReadingPaused = true
        context?.eventLoop.assumeIsolated().scheduleTask(in: delay) { [self] in
            delaysPreface = false
            isReadingPaused = false
            flush()
        }
    }

    /// Starts a graceful shutdown. The client may open no new streams, and the connection closes
    /// when the open ones have ended. The service must end long-lived streams, such as watches.
    public func shutDownGracefully() {
        core.engine.beginShutdown()
        flush()
    }

    /// Tells the client, with the next flush, that it may retry the requests that have not arrived.
    package func refuseNewStreams() { core.engine.refuseNewStreams() }

    /// Closes the connection immediately.
    public func close() {
        context?.close(promise: nil)
    }

    /// Closes the connection after all output is sent and the client has had time to read it.
    private func closeAfterWriting() {
        guard let context, !isClosing else { return }
        isClosing = true
        guard core.engine.failure != nil else { return context.channel.closeAfterWriting() }
        context.channel.closeAfterWriting(within: Self.lingerTime)
    }
}
