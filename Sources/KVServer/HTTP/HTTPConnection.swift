import EtcdWire
import HTTP2
import Logging
import NIOCore
import NIOHTTP1
import SocketTransport

/// A connection that speaks HTTP/1.1: gathers each request within its endpoint's limit and hands it
/// over, one after the other. The next one waits until the client has taken nearly all of the answer
/// before it, and while any waits, nothing more is read.
final class HTTPConnection: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    private enum Arrival {
        case part(HTTPServerRequestPart)
        /// Nothing can follow it.
        case malformed(HTTPParserError)
    }

    private struct Incoming {
        let head: HTTPRequestHead
        let endpoint: HTTPRouter.Endpoint
        let since: NIODeadline
        var body: [UInt8] = []
    }

    private let router: HTTPRouter
    private let logger: Logger
    private let connections: HTTPConnections
    private var context: ChannelHandlerContext?
    /// What came behind the request that is being answered: one read brings no more than this holds.
    private var queue = CircularBuffer<Arrival>()
    private var isTakingQueue = false
    /// Whether the socket would give more if it were asked.
    private var holdsRead = false
    /// A request that is coming and will be answered.
    private var incoming: Incoming?
    private var exchange: HTTPExchange?
    /// Set behind the last answer: what still comes is passed over.
    private var isOver = false
    /// The last one, which may still have bytes on their way.
    private weak var latest: HTTPExchange?
    /// When something last came, or left.
    private var movedAt = NIODeadline.now()
    private var unsentBytes = 0
    /// Whether the headers of a request have arrived.
    @exclusivity(unchecked) private(set) var hasSeenRequest = false

    init(router: HTTPRouter, logger: Logger, connections: HTTPConnections) {
        self.router = router
        self.logger = logger
        self.connections = connections
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        movedAt = connections.now
        connections.add(self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        connections.remove(self)
        self.context = nil
    }

    // MARK: - Requests

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        movedAt = connections.now
        queue.append(.part(unwrapInboundIn(data)))
        takeQueue(context)
    }

    /// Takes what came until there is something to answer.
    private func takeQueue(_ context: ChannelHandlerContext) {
        // An answer may be given at once; then the loop that runs already goes on.
        guard !isTakingQueue else { return }
        isTakingQueue = true
        while exchange == nil, context.channel.isWritable || isOver, let arrival = queue.popFirst()
        {
            if !isOver { take(arrival, context) }
        }
        isTakingQueue = false
        readOn(context)
    }

    private func take(_ arrival: Arrival, _ context: ChannelHandlerContext) {
        switch arrival {
        case .part(.head(let head)): begin(head, context)
        case .part(.body(let bytes)): append(bytes)
        case .malformed(let error): refuse(error, context)
        case .part(.end):
            guard let request = takeIncoming() else { return }
            request.endpoint.serve(
                HTTPRequest(request.head, body: request.body), open(request.head, context))
        }
    }

    /// The socket has more, or may have.
    func read(context: ChannelHandlerContext) {
        holdsRead = true
        readOn(context)
    }

    /// Reads, unless something waits already. While a request is answered, reading on is how its client
    /// is seen to leave; one that only ends its half of the connection would lose its answer.
    private func readOn(_ context: ChannelHandlerContext) {
        guard holdsRead, queue.isEmpty, exchange?.noticesEnd ?? true else { return }
        holdsRead = false
        context.read()
    }

    private func begin(_ head: HTTPRequestHead, _ context: ChannelHandlerContext) {
        hasSeenRequest = true
        if case .refused(let reason) = router.origins.judge(head) {
            return refuse(head, .forbidden, .permissionDenied, reason, context)
        }
        switch router.route(head.method, HTTPRequest.path(of: head.uri)) {
        case .endpoint(let endpoint):
            let announced = head.headers.first(name: "content-length").flatMap { Int($0) }
            guard announced ?? 0 <= endpoint.maxBodyBytes else {
                return refuse(head, tooLarge: endpoint.maxBodyBytes, context)
            }
            incoming = Incoming(head: head, endpoint: endpoint, since: connections.now)
            // curl asks before it sends a large body, and waits a second for the answer.
            if head.headers["expect"].contains(where: { $0.lowercased() == "100-continue" }) {
                let go = HTTPResponseHead(version: head.version, status: .continue)
                context.writeAndFlush(wrapOutboundOut(.head(go)), promise: nil)
            }
        case .unknownPath:
            refuse(
                head, .notFound, .notFound,
                """
                404 page not found: there are \(router.summary); gRPC needs HTTP/2 with prior knowledge
                """, context)
        case .wrongMethod(let allowed):
            let methods = allowed.map(\.rawValue).joined(separator: ", ")
            refuse(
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
            return refuse(request.head, tooLarge: limit, context)
        }
        incoming?.body.append(contentsOf: bytes.readableBytesView)
        connections.noteIncoming(bytes.readableBytes)
    }

    /// The request that was coming; it counts no more.
    private func takeIncoming() -> Incoming? {
        guard let request = incoming else { return nil }
        incoming = nil
        connections.noteIncoming(-request.body.count)
        return request
    }

    // MARK: - Refusals

    private func refuse(
        _ head: HTTPRequestHead, tooLarge limit: Int, _ context: ChannelHandlerContext
    ) {
        refuse(
            head, .payloadTooLarge, .invalidArgument,
            "the request's body may have \(limit) bytes here", context)
    }

    /// Answers before the request is complete. Its rest isn't read, so nothing can follow it.
    private func refuse(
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

    /// Answers what isn't HTTP, or more of it than a request may have.
    private func refuse(_ error: HTTPParserError, _ context: ChannelHandlerContext) {
        logger.warning(
            "closing a client's connection: it speaks neither HTTP/1.1 nor HTTP/2",
            metadata: [
                "from": "\(context.remoteAddress?.text ?? "?")", "error": "\(error)",
            ])
        let head = takeIncoming()?.head ?? HTTPRequestHead(version: .http1_1, method: .GET, uri: "")
        refuse(
            head, error == .headerOverflow ? .requestHeaderFieldsTooLarge : .badRequest,
            .invalidArgument, "this isn't an HTTP request: \(error)", context)
    }

    /// When the request began that is coming; the distant future while there is none.
    var incomingSince: NIODeadline { incoming?.since ?? .distantFuture }

    /// Gives up the request that is coming.
    func refuseIncoming(_ status: HTTPResponseStatus, _ reason: String) {
        guard let context, let request = takeIncoming() else { return }
        refuse(request.head, status, .unavailable, reason, context)
    }

    private func open(
        _ head: HTTPRequestHead, _ context: ChannelHandlerContext
    ) -> HTTPExchange {
        let exchange = HTTPExchange(
            head, headers: router.origins.headers(for: head), context: context
        ) { [unowned self] isLast in
            self.exchange = nil
            isOver = isLast
            movedAt = connections.now
            takeQueue(context)
        }
        latest?.hasLeft = true
        latest = exchange
        self.exchange = exchange
        return exchange
    }

    // MARK: - The connection

    /// Ends what keeps its place for nothing. An answer may be silent for as long as it likes, and the
    /// kernel asks whether its client is still there.
    func look() {
        guard let context else { return }
        let now = connections.now
        let unsent = context.channel.unsentBytes
        let isMoving =
            unsent < unsentBytes || exchange != nil && (unsent == 0 || exchange!.isPatient)
        if isMoving { movedAt = now }
        unsentBytes = unsent
        if incoming != nil, now - movedAt > HTTPConnections.stallLimit {
            refuseIncoming(.requestTimeout, "nothing of the request's body has come for a minute")
        } else if now - movedAt
            > (unsent > 0 ? HTTPConnections.stallLimit : HTTPConnections.idleLimit)
        {
            context.close(promise: nil)
        }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable {
            exchange?.becameWritable()
            takeQueue(context)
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
        // Whoever leaves in the middle of a request needs no word; the connection ends by itself then.
        guard let error = error as? HTTPParserError else { return context.close(promise: nil) }
        guard error != .invalidEOFState else { return }
        queue.append(.malformed(error))
        takeQueue(context)
    }
}

extension Channel {
    /// Ends the connection once everything written has left, and gives the client time to read: to close
    /// at once with unread input, as of a refused request, would discard what is on its way.
    func closeAfterWriting() {
        close(mode: .output).whenFailure { _ in self.close(promise: nil) }
        eventLoop.scheduleTask(in: .seconds(1)) { self.close(promise: nil) }
    }

    /// The common name in the other side's certificate, if it showed one that is in order.
    var certificateName: String? {
        (self as? SocketChannel)?.certificateName ?? parent?.certificateName
    }

    /// Bytes that were written and that the socket hasn't taken.
    var unsentBytes: Int { (try? syncOptions?.getOption(.bufferedWritableBytes)) ?? 0 }
}
