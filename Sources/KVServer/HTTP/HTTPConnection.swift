import EtcdWire
import Logging
import MartletHTTP1Server
import MartletHTTP2
import MartletSocketTransport
import NIOCore
import NIOHTTP1

/// Serves an HTTP/1.1 connection. It buffers each request, up to its endpoint's size limit, and
/// dispatches one request at a time. A pipelined request waits until the client has read nearly all
/// of the previous response, and reading pauses while it waits.
final class HTTPConnection: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    private enum Arrival {
        case part(HTTPServerRequestPart)
        /// A parse error, which ends the connection.
        case malformed(HTTPParserError)
    }

    private struct Incoming {
        let head: HTTPRequestHead
        let endpoint: HTTPRouter.Endpoint
        let beganDuringStop: Bool
        var body: [UInt8] = []
    }

    /// The limit on the incomplete bodies of one HTTP/2 connection, as for its gRPC messages.
    private static let maxIncomingBytes: Int = HTTP2Limits().maximumAssemblyBytes

    private let router: HTTPRouter
    private let account: ClientAccount
    private let logger: Logger
    private let connections: HTTPConnections
    private var context: ChannelHandlerContext?
    /// Input that arrived after the request being served. It holds at most the result of one read.
    private var queue = CircularBuffer<Arrival>()
    private var isProcessingQueue = false
    /// Whether a read from the socket has been deferred.
    private var isReadDeferred = false
    /// The accepted request whose body is still arriving.
    private var incoming: Incoming?
    private var exchange: HTTPExchange?
    /// Set after the final response. Further input is discarded.
    private var isOver = false
    /// The most recent exchange, which may still have unsent bytes.
    private weak var latest: HTTPExchange?
    /// The last time that input arrived or output made progress.
    private var progressAt = NIODeadline.now()
    private var unsentBytes = 0
    /// Whether the headers of a request have arrived.
    @exclusivity(unchecked) private(set) var hasSeenRequest = false

    init(router: HTTPRouter, account: ClientAccount, logger: Logger, connections: HTTPConnections) {
        self.router = router
        self.account = account
        self.logger = logger
        self.connections = connections
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        progressAt = connections.now
        connections.add(self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        connections.remove(self)
        self.context = nil
    }

    // MARK: - Requests

    var isIdle: Bool { incoming == nil && exchange == nil }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        progressAt = connections.now
        queue.append(.part(unwrapInboundIn(data)))
        processQueue(context)
    }

    /// Processes queued input until a request is waiting for its response.
    private func processQueue(_ context: ChannelHandlerContext) {
        // A synchronous response reenters this method; the outer loop then continues.
        guard !isProcessingQueue else { return }
        isProcessingQueue = true
        while exchange == nil, context.channel.isWritable || isOver, let arrival = queue.popFirst()
        {
            if !isOver { process(arrival, context) }
        }
        isProcessingQueue = false
        readIfReady(context)
    }

    private func process(_ arrival: Arrival, _ context: ChannelHandlerContext) {
        switch arrival {
        case .part(.head(let head)): begin(head, context)
        case .part(.body(let bytes)): append(bytes)
        case .malformed(let error): reject(error, context)
        case .part(.end):
            guard let request = takeIncoming() else { return }
            var complete = HTTPRequest(request.head, body: request.body)
            complete.beganDuringStop = request.beganDuringStop
            request.endpoint.serve(complete, open(request.head, context))
        }
    }

    /// Intercepts a read, and defers it while requests are queued.
    func read(context: ChannelHandlerContext) {
        isReadDeferred = true
        readIfReady(context)
    }

    /// Reads from the socket unless input is queued. During a response, reading continues only if
    /// the exchange must detect a disconnect, because it makes a client that half-closes lose its
    /// response.
    private func readIfReady(_ context: ChannelHandlerContext) {
        guard isReadDeferred, queue.isEmpty, exchange?.detectsDisconnect ?? true else { return }
        isReadDeferred = false
        context.read()
    }

    private func begin(_ head: HTTPRequestHead, _ context: ChannelHandlerContext) {
        hasSeenRequest = true
        if let reason = head.textRefusal {
            return reject(
                HTTPRequestHead(version: head.version, method: head.method, uri: ""), .badRequest,
                .invalidArgument, reason, context)
        }
        // An HTTP/2 stream has its connection as its parent.
        let usesTLS: Bool = [context.channel, context.channel.parent].contains {
            ($0 as? SocketChannel)?.isSecured == true
        }
        if case .rejected(let reason) = router.origins.verdict(head, usesTLS: usesTLS) {
            return reject(head, .forbidden, .permissionDenied, reason, context)
        }
        switch router.route(head.method, HTTPRequest.path(of: head.uri), head.headers) {
        case .endpoint(let endpoint):
            let announced = head.headers.first(name: "content-length").flatMap { Int($0) }
            if let announced, announced > endpoint.maxBodyBytes {
                return reject(head, tooLarge: endpoint.maxBodyBytes, context)
            }
            incoming = Incoming(
                head: head, endpoint: endpoint, beganDuringStop: connections.isStopping)
            let largestBodyBytes: Int = announced ?? .max
            if largestBodyBytes > MemoryBudget.lightBytes {
                router.identify(account, head.headers)
            }
            // curl sends `Expect: 100-continue` before a large body and waits a second for the
            // reply.
            if let interim = head.continueResponse {
                context.writeAndFlush(wrapOutboundOut(.head(interim)), promise: nil)
            }
        case .unknownPath:
            reject(
                head, .notFound, .notFound,
                """
                404 page not found: the paths are \(router.summary); gRPC needs HTTP/2 with prior \
                knowledge
                """, context)
        case .wrongMethod(let allowed):
            let methods = allowed.map(\.rawValue).joined(separator: ", ")
            reject(
                head, .methodNotAllowed, .unimplemented, "use \(methods)", context,
                [("allow", methods)])
        }
    }

    private func append(_ bytes: ByteBuffer) {
        guard let held = incoming?.body.count, let limit = incoming?.endpoint.maxBodyBytes else {
            return
        }
        guard held + bytes.readableBytes <= limit else {
            guard let context, let request = takeIncoming() else { return }
            return reject(request.head, tooLarge: limit, context)
        }
        let capacity: Int = incoming?.body.capacity ?? 0
        incoming?.body.append(contentsOf: bytes.readableBytesView)
        account.chargeBody((incoming?.body.capacity ?? 0) - capacity)
        let exceedsBudget: Bool = held > MemoryBudget.lightBytes && account.isOverdrawn
        if exceedsBudget || account.partialBytes > Self.maxIncomingBytes {
            rejectIncoming(
                .serviceUnavailable,
                "this connection's requests exceed its share of memory; send fewer at a time")
        }
    }

    /// Removes the partly received request and releases its bytes from the account.
    private func takeIncoming() -> Incoming? {
        guard let request = incoming else { return nil }
        incoming = nil
        account.chargeBody(-request.body.capacity)
        return request
    }

    // MARK: - Rejections

    private func reject(
        _ head: HTTPRequestHead, tooLarge limit: Int, _ context: ChannelHandlerContext
    ) {
        reject(
            head, .payloadTooLarge, .invalidArgument,
            "the request body exceeds this endpoint's limit of \(limit) bytes", context)
    }

    /// Responds before the request is complete, and closes the connection because the rest of the
    /// request is not read.
    private func reject(
        _ head: HTTPRequestHead, _ status: HTTPResponseStatus, _ code: GRPCStatusCode,
        _ reason: String, _ context: ChannelHandlerContext,
        _ headers: [(name: String, value: String)] = []
    ) {
        var last = head
        last.headers.replaceOrAdd(name: "connection", value: "close")
        let error = GatewayError(GRPCStatus(code, reason))
        open(last, context).respond(
            status, error.json.text + "\n", headers: headers + [("connection", "close")])
    }

    /// Rejects input that is not HTTP or whose headers are too large.
    private func reject(_ error: HTTPParserError, _ context: ChannelHandlerContext) {
        logger.warning(
            "closing a client connection: the protocol is neither HTTP/1.1 nor HTTP/2",
            metadata: [
                "from": "\(context.remoteAddress?.text ?? "?")", "error": "\(error)",
            ])
        let head = takeIncoming()?.head ?? HTTPRequestHead(version: .http1_1, method: .GET, uri: "")
        reject(
            head, error == .headerOverflow ? .requestHeaderFieldsTooLarge : .badRequest,
            .invalidArgument, "malformed HTTP request: \(error)", context)
    }

    /// Rejects the partly received request, if any.
    private func rejectIncoming(_ status: HTTPResponseStatus, _ reason: String) {
        guard let context, let request = takeIncoming() else { return }
        reject(request.head, status, .unavailable, reason, context)
    }

    private func open(
        _ head: HTTPRequestHead, _ context: ChannelHandlerContext
    ) -> HTTPExchange {
        let exchange = HTTPExchange(
            head, headers: router.origins.headers(for: head), account: account, context: context
        ) { [unowned self] isLast in
            self.exchange = nil
            isOver = isLast
            progressAt = connections.now
            processQueue(context)
        }
        latest?.isSuperseded = true
        latest = exchange
        self.exchange = exchange
        return exchange
    }

    // MARK: - Connection

    /// Enforces the idle and stall timeouts. A streaming response may stay silent indefinitely; TCP
    /// keepalive detects whether its client is gone.
    func checkTimeouts() {
        guard let context else { return }
        let now = connections.now
        let unsent = context.channel.unsentBytes
        let mayWait: Bool = exchange.map { unsent == 0 || $0.allowsSlowClient } ?? false
        if unsent < unsentBytes || mayWait { progressAt = now }
        unsentBytes = unsent
        // Pipelined requests may have grown it.
        if queue.isEmpty { queue = [] }
        if incoming != nil, now - progressAt > HTTPConnections.stallLimit {
            rejectIncoming(.requestTimeout, "the request body stalled for a minute")
        } else if now - progressAt
            > (unsent > 0 ? HTTPConnections.stallLimit : HTTPConnections.idleLimit)
        {
            context.close(promise: nil)
        }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable {
            exchange?.becameWritable()
            processQueue(context)
        }
        context.fireChannelWritabilityChanged()
    }

    func channelInactive(context: ChannelHandlerContext) {
        _ = takeIncoming()
        queue = []
        exchange?.abandon()
        exchange = nil
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A client that disconnects mid-request needs no response, and the connection closes
        // anyway.
        guard let error = error as? HTTPParserError else { return context.close(promise: nil) }
        guard error != .invalidEOFState else { return }
        queue.append(.malformed(error))
        processQueue(context)
    }
}

extension Channel {
    /// The common name of the peer's certificate, if the peer presented a valid one.
    var certificateName: String? {
        (self as? SocketChannel)?.certificateName ?? parent?.certificateName
    }

    /// The number of bytes that were written to the channel but not yet to the socket.
    var unsentBytes: Int { (try? syncOptions?.getOption(.bufferedWritableBytes)) ?? 0 }
}
