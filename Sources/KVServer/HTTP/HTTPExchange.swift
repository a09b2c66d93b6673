import MartletHTTP1Server
import MartletHTTP2
import NIOCore
import NIOHTTP1

/// The position of some bytes within an HTTP chunk. Nothing else may be sent between the parts of
/// one chunk.
enum ChunkPart: Equatable {
    case whole
    case first(totalBytes: Int)
    case middle
    case last
}

/// The response to one request, sent whole with `respond`, or in pieces with `begin`, `send` and
/// `end`. Use it only on the connection's event loop. Output is dropped once the client has
/// disconnected.
final class HTTPExchange {
    /// The account of the request's connection.
    let account: ClientAccount
    private let head: HTTPRequestHead
    /// Headers added to every response to this request, such as CORS headers.
    private let headers: [(name: String, value: String)]
    private let context: ChannelHandlerContext
    /// Called once when the response is complete, with true if the connection then closes.
    private let finished: (_ isLast: Bool) -> Void
    private var isFinished = false
    /// Whether closing the connection marks the end of the response, because HTTP/1.0 has no
    /// chunks.
    private var endsWithConnection = false
    /// Set when the connection's next exchange begins. Nearly all of this response has been sent by
    /// then.
    var isSuperseded = false
    /// Whether a slow client is exempt from the stall timeout, because the sender applies
    /// backpressure.
    var allowsSlowClient = false
    /// Whether to detect a disconnect immediately, instead of at the next write.
    var detectsDisconnect = false
    /// Called if the client disconnects before the response is complete.
    var clientDisconnected: () -> Void = {}
    /// Called when `isWritable` becomes true again.
    var becameWritable: () -> Void = {}

    init(
        _ head: HTTPRequestHead, headers: [(name: String, value: String)],
        account: ClientAccount, context: ChannelHandlerContext,
        finished: @escaping (_ isLast: Bool) -> Void
    ) {
        self.account = account
        self.head = head
        self.headers = headers
        self.context = context
        self.finished = finished
    }

    /// False while the client is not reading. A streaming sender must then wait for
    /// `becameWritable`.
    var isWritable: Bool { context.channel.isWritable }

    /// Whether the client is to reconnect after this response. HTTP/2 says that with GOAWAY.
    private var isDismissed: Bool {
        account.dismissal?.isAnnounced == true && account.connection?.isMultiplexed == false
    }

    var remoteAddress: SocketAddress? { context.remoteAddress }
    var certificateName: String? { context.channel.certificateName }

    /// The number of response bytes not yet written to the socket.
    var unsentBytes: Int { isSuperseded ? 0 : context.channel.unsentBytes }

    /// Sends a complete response with a text body.
    func respond(
        _ status: HTTPResponseStatus, type: String = "application/json", _ body: String,
        headers: [(name: String, value: String)] = []
    ) {
        respond(status, type: type, Array(body.utf8), headers: headers)
    }

    /// Sends a complete response.
    func respond(
        _ status: HTTPResponseStatus, type: String = "application/json", _ body: [UInt8],
        headers: [(name: String, value: String)] = []
    ) {
        writeHead(status, type, headers + [("content-length", "\(body.count)")])
        send(body)
        end()
    }

    /// Begins a response of unknown length.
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
        if isDismissed { fields.replaceOrAdd(name: "connection", value: "close") }
        write(.head(HTTPResponseHead(answering: head, status: status, headers: fields)))
    }

    /// Sends the bytes as one chunk.
    func send(_ bytes: [UInt8]) {
        guard head.method != .HEAD, !bytes.isEmpty else { return }
        write(.body(.byteBuffer(ByteBuffer(bytes: bytes))))
    }

    /// Sends part of a chunk that may be too large to hold in memory.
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

    /// Sends the buffered output.
    func flush() {
        if !isFinished { context.flush() }
    }

    /// Ends the response.
    func end() {
        guard !isFinished else { return }
        write(.end(nil))
        context.flush()
        isFinished = true
        let isLast = !head.isKeepAlive || endsWithConnection || isDismissed
        if isLast { context.channel.closeAfterWriting() }
        finished(isLast)
    }

    /// Closes the connection during a response, or after a response that the client does not read.
    /// This signals to the client that the response is incomplete.
    func abort() {
        context.close(promise: nil)
    }

    /// Responds with 101 Switching Protocols and replaces the HTTP handlers with `handlers`.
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
        // Nothing is read until the `HTTPConnection` is removed, because this exchange never ends.
        let guarded = NIOLoopBound((context, handlers), eventLoop: context.eventLoop)
        context.pipeline.syncOperations.removeHTTP1Codec().whenComplete { _ in
            let (context, handlers) = guarded.value
            let pipeline = context.pipeline
            guard context.channel.isActive else { return }
            // The new handlers replace the `HTTPConnection` at the end of the pipeline.
            try? pipeline.syncOperations.addHandlers(handlers)
            pipeline.syncOperations.removeHandler(context: context, promise: nil)
            pipeline.read()
        }
    }

    /// Ends the exchange because the connection has closed.
    func abandon() {
        guard !isFinished else { return }
        isFinished = true
        clientDisconnected()
    }

    private func write(_ part: HTTPServerResponsePart) {
        if !isFinished { context.write(NIOAny(part), promise: nil) }
    }
}
