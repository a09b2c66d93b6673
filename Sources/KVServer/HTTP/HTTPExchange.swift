import NIOCore
import NIOHTTP1

/// Which part of a chunk some bytes are. Nothing else may be sent between the parts of one chunk.
enum ChunkPart: Equatable {
    case whole
    case first(totalBytes: Int)
    case middle
    case last
}

/// A request's answer: in one piece with `respond`, or in many with `begin`, `send` and `end`.
/// Belongs to the connection's event loop. What is sent when the client is gone is dropped.
final class HTTPExchange {
    private let head: HTTPRequestHead
    /// What every answer to this client says.
    private let headers: [(name: String, value: String)]
    private let context: ChannelHandlerContext
    /// Told once, when the answer is complete; with true if the connection ends behind it.
    private let finished: (_ isLast: Bool) -> Void
    private var isFinished = false
    /// Only the end of the connection tells where the answer ends: its client knows no chunks.
    private var endsWithConnection = false
    /// Set when another exchange has begun on the connection: nearly all of this one had left by then.
    var hasLeft = false
    /// Whether the client may take its time: it is given no more than it has room for.
    var isPatient = false
    /// Whether a client that leaves is to be noticed at once, and not when there is something to say.
    var noticesEnd = false
    /// Called when the client has left before its answer was complete.
    var clientLeft: () -> Void = {}
    /// Called when the socket has taken most of what it was given, after `isWritable` was false.
    var becameWritable: () -> Void = {}

    init(
        _ head: HTTPRequestHead, headers: [(name: String, value: String)],
        context: ChannelHandlerContext,
        finished: @escaping (_ isLast: Bool) -> Void
    ) {
        self.head = head
        self.headers = headers
        self.context = context
        self.finished = finished
    }

    /// False while the client takes no more; whoever sends pieces waits for `becameWritable`.
    var isWritable: Bool { context.channel.isWritable }

    var remoteAddress: SocketAddress? { context.remoteAddress }
    var certificateName: String? { context.channel.certificateName }

    /// Bytes of the answer that the socket hasn't taken.
    var unsentBytes: Int { hasLeft ? 0 : context.channel.unsentBytes }

    /// Answers as a whole.
    func respond(
        _ status: HTTPResponseStatus, type: String = "application/json", _ body: String,
        headers: [(name: String, value: String)] = []
    ) {
        respond(status, type: type, Array(body.utf8), headers: headers)
    }

    /// Answers as a whole.
    func respond(
        _ status: HTTPResponseStatus, type: String = "application/json", _ body: [UInt8],
        headers: [(name: String, value: String)] = []
    ) {
        writeHead(status, type, headers + [("content-length", "\(body.count)")])
        send(body)
        end()
    }

    /// Begins an answer whose length isn't known.
    func begin(
        _ status: HTTPResponseStatus, type: String, headers: [(name: String, value: String)] = []
    ) {
        endsWithConnection = head.version == .http1_0
        writeHead(status, type, headers + (endsWithConnection ? [("connection", "close")] : []))
    }

    private func writeHead(
        _ status: HTTPResponseStatus, _ type: String, _ headers: [(name: String, value: String)]
    ) {
        var fields = HTTPHeaders([("content-type", type)])
        for (name, value) in self.headers + headers { fields.add(name: name, value: value) }
        write(.head(HTTPResponseHead(version: head.version, status: status, headers: fields)))
    }

    /// Sends a piece, as a chunk of its own.
    func send(_ bytes: [UInt8]) {
        guard head.method != .HEAD, !bytes.isEmpty else { return }
        write(.body(.byteBuffer(ByteBuffer(bytes: bytes))))
    }

    /// Sends a chunk that may be too large to hold in memory.
    func send(_ bytes: [UInt8], as part: ChunkPart) {
        // HTTP/1.0 and HTTP/2 have no chunks.
        guard part != .whole, head.version == .http1_1, head.method != .HEAD, !isFinished,
            let encoder = try? context.pipeline.syncOperations.context(
                handlerType: HTTPResponseEncoder.self)
        else { return send(bytes) }
        var buffer = ByteBuffer()
        if case .first(let total) = part { buffer.writeString(String(total, radix: 16) + "\r\n") }
        buffer.writeBytes(bytes)
        if part == .last { buffer.writeString("\r\n") }
        // This bypasses the encoder, which would make a chunk of each part.
        encoder.write(NIOAny(buffer), promise: nil)
    }

    /// Sends what was given so far.
    func flush() {
        if !isFinished { context.flush() }
    }

    /// Ends the answer.
    func end() {
        guard !isFinished else { return }
        write(.end(nil))
        context.flush()
        isFinished = true
        let isLast = !head.isKeepAlive || endsWithConnection
        if isLast { context.channel.closeAfterWriting() }
        finished(isLast)
    }

    /// Closes the connection in the middle of an answer, or behind one that the client doesn't take:
    /// so it knows that the answer isn't complete.
    func abort() {
        context.close(promise: nil)
    }

    /// Agrees to go on with another protocol, which these handlers speak.
    func upgrade(
        _ headers: [(name: String, value: String)], to handlers: [any ChannelHandler]
    ) {
        let context = context
        write(
            .head(
                HTTPResponseHead(
                    version: head.version, status: .switchingProtocols,
                    headers: HTTPHeaders(headers))))
        write(.end(nil))
        context.flush()
        isFinished = true
        // Nothing is read until this one has gone, for it has an exchange that never ends.
        let pipeline = context.pipeline.syncOperations
        let removed = [
            try? pipeline.context(handlerType: ByteToMessageHandler<HTTPRequestDecoder>.self),
            try? pipeline.context(handlerType: HTTPResponseEncoder.self),
            try? pipeline.context(handlerType: NIOHTTPResponseHeadersValidator.self),
        ].compactMap { $0.map { pipeline.removeHandler(context: $0) } }
        let guarded = NIOLoopBound((context, handlers), eventLoop: context.eventLoop)
        EventLoopFuture.andAllComplete(removed, on: context.eventLoop).whenComplete { _ in
            let (context, handlers) = guarded.value
            let pipeline = context.pipeline
            guard context.channel.isActive else { return }
            // They take the place of this exchange's connection at the end.
            try? pipeline.syncOperations.addHandlers(handlers)
            pipeline.syncOperations.removeHandler(context: context, promise: nil)
            pipeline.read()
        }
    }

    /// The connection is gone.
    func abandon() {
        guard !isFinished else { return }
        isFinished = true
        clientLeft()
    }

    private func write(_ part: HTTPServerResponsePart) {
        if !isFinished { context.write(NIOAny(part), promise: nil) }
    }
}
