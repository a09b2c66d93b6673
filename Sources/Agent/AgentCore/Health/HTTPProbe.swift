import KVDiscovery
import NIOCore
import NIOHTTP1

/// Sends an HTTP/1.1 request and maps the response to a check status.
///
/// It connects like the other probes, and so verifies certificates in the same way. It follows
/// redirects itself, because their targets need the same validation as the check's own URL.
enum HTTPProbe {
    /// Consul's limit, at which it fails the check.
    private static let maxRedirects = 10

    static func run(
        _ check: CheckDefinition.Request, _ security: CheckDefinition.TLSSettings,
        timeout: Duration,
        on eventLoops: any EventLoopGroup
    ) async -> CheckResult {
        var request: ProbeRequest
        do {
            request = try ProbeRequest(check)
        } catch {
            return CheckResult(.critical, "\(error)")
        }
        let deadline = NIODeadline.now() + TimeAmount(timeout)
        do {
            for _ in 0..<maxRedirects {
                let response = try await send(request, security, until: deadline, on: eventLoops)
                let status = response.head.status
                guard check.followsRedirects, [301, 302, 303, 307, 308].contains(status.code),
                    let location = response.head.headers.first(name: "location")
                else { return result(of: response, to: request) }
                try request.redirect(to: location, status: status.code)
            }
            return CheckResult(.critical, "stopped after \(maxRedirects) redirects")
        } catch let error as CheckURL.Invalid {
            return CheckResult(.critical, "a redirect has an invalid Location: \(error)")
        } catch {
            return CheckResult(.critical, request.redact(ProbeFailure.text(error, timeout)))
        }
    }

    private static func result(
        of response: ResponseReader.Response, to request: ProbeRequest
    ) -> CheckResult {
        let status = response.head.status
        let title = "\(status.code) \(request.redact(status.reasonPhrase))"
        guard !(200..<300).contains(status.code) else { return CheckResult(.passing, title) }
        let text = request.redact(String(decoding: response.body, as: UTF8.self))
        return CheckResult(
            status.code == 429 ? .warning : .critical, text.isEmpty ? title : "\(title): \(text)")
    }

    private static func send(
        _ request: ProbeRequest, _ security: CheckDefinition.TLSSettings,
        until deadline: NIODeadline,
        on eventLoops: any EventLoopGroup
    ) async throws -> ResponseReader.Response {
        let url = request.url
        return try await ConnectionProbe.withConnection(
            url.host, url.port, url.isSecure ? security : nil, Duration(deadline - .now()),
            on: eventLoops
        ) { channel in
            var configuration = HTTPRequestEncoder.Configuration()
            configuration.automaticallySetFramingHeaders = false
            let reader = ResponseReader(on: channel.eventLoop, deadline: deadline)
            try channel.pipeline.syncOperations.addHandlers(
                HTTPRequestEncoder(configuration: configuration),
                ByteToMessageHandler(HTTPResponseDecoder()), reader)
            return (channel, reader.response)
        } use: { (channel: any Channel, response: EventLoopFuture<ResponseReader.Response>) in
            let body = ByteBuffer(string: request.body)
            channel.write(HTTPClientRequestPart.head(request.head), promise: nil)
            channel.write(HTTPClientRequestPart.body(.byteBuffer(body)), promise: nil)
            channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
            return try await response.get()
        }
    }
}

/// Reads one response: its head, and the start of the body unless the status is a success.
private final class ResponseReader: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart

    struct Response: Sendable {
        let head: HTTPResponseHead
        var body: [UInt8] = []
    }

    private struct Closed: Error, CustomStringConvertible {
        let description = "the connection closed without a response"
    }

    private static let maxBodyBytes = 2_048
    /// How long a failing status waits for the body that explains it.
    private static let bodyWait = TimeAmount.milliseconds(500)

    let response: EventLoopFuture<Response>
    private let deadline: NIODeadline
    private var promise: EventLoopPromise<Response>?
    private var received: Response?
    private var timer: Scheduled<Void>?

    init(on eventLoop: any EventLoop, deadline: NIODeadline) {
        let promise = eventLoop.makePromise(of: Response.self)
        (self.promise, response, self.deadline) = (promise, promise.futureResult, deadline)
    }

    func handlerAdded(context: ChannelHandlerContext) { finish(at: deadline, context) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard promise != nil else { return }
        switch unwrapInboundIn(data) {
        case .head(let head):
            received = Response(head: head)
            guard head.status.code >= 300 else { return finish(isComplete: true) }
            finish(at: min(deadline, .now() + Self.bodyWait), context)
        case .body(let bytes):
            let room = Self.maxBodyBytes - (received?.body.count ?? 0)
            received?.body += bytes.readableBytesView.prefix(room)
            if bytes.readableBytes > room { finish() }
        case .end: finish(isComplete: true)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { finish(or: error) }

    func channelInactive(context: ChannelHandlerContext) { finish() }

    func handlerRemoved(context: ChannelHandlerContext) { finish() }

    private func finish(at time: NIODeadline, _ context: ChannelHandlerContext) {
        timer?.cancel()
        timer = context.eventLoop.assumeIsolated().scheduleTask(deadline: time) {
            self.finish(or: ProbeFailure.TimedOut())
        }
    }

    /// - Parameter error: the outcome if not even the head has arrived.
    private func finish(isComplete: Bool = false, or error: any Error = Closed()) {
        timer.take()?.cancel()
        guard let promise = promise.take() else { return }
        guard var received else { return promise.fail(error) }
        if !isComplete {
            // Drop the last word: a truncated secret would not be recognized and redacted.
            let end = received.body.lastIndex { " \t\r\n\"',;<>".utf8.contains($0) }
            received.body = Array(received.body.prefix(end ?? 0))
        }
        promise.succeed(received)
    }
}
