import NIOCore
import NIOHTTP1

/// Writes one request and reads its response.
final class HTTP1Exchange: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = HTTPClientRequestPart

    /// The rest of a truncated body is read within these bounds, because closing a connection with
    /// unread data resets it, and the server then logs an error.
    private static let maxDiscardedBytes: Int = 8 << 20
    private static let discardWait: TimeAmount = .seconds(1)

    private let request: HTTP1Request
    private var parser: ResponseParser
    private var discardedBytes: Int = 0
    private let deadline: NIODeadline
    private var promise: EventLoopPromise<HTTP1Response>?
    private var received: HTTP1Response?
    private var timer: Scheduled<Void>?

    init(_ request: HTTP1Request, deadline: NIODeadline, _ promise: EventLoopPromise<HTTP1Response>)
    {
        self.request = request
        parser = ResponseParser(method: request.head.method)
        self.deadline = deadline
        self.promise = promise
    }

    func channelActive(context: ChannelHandlerContext) {
        finish(at: deadline, context)
        for part in request.parts { context.write(wrapOutboundOut(part), promise: nil) }
        context.flush()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var input: ByteBuffer = unwrapInboundIn(data)
        do {
            while promise != nil, let part = try parser.next(from: &input) { take(part, context) }
        } catch {
            finish(or: error)
        }
    }

    private func take(_ part: HTTPClientResponsePart, _ context: ChannelHandlerContext) {
        switch part {
        case .head(let head):
            received = HTTP1Response(head: head)
            if let wait = request.bodyWait { finish(within: wait, context) }
        case .body(let bytes):
            let room: Int = request.maxResponseBytes - (received?.body.count ?? 0)
            received?.body += bytes.readableBytesView.prefix(room)
            guard bytes.readableBytes > room else { return }
            if discardedBytes == 0 { finish(within: Self.discardWait, context) }
            discardedBytes += bytes.readableBytes - room
            if discardedBytes > Self.maxDiscardedBytes { finish() }
        case .end:
            received?.isComplete = discardedBytes == 0
            finish()
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { finish(or: error) }

    func channelInactive(context: ChannelHandlerContext) {
        if parser.endsAtClose { take(.end(nil), context) } else { finish() }
    }

    func handlerRemoved(context: ChannelHandlerContext) { finish() }

    /// Leaves half of the remaining time, so that a slow body cannot make the caller time out.
    private func finish(within wait: TimeAmount, _ context: ChannelHandlerContext) {
        let now: NIODeadline = .now()
        finish(at: now + min(wait, .nanoseconds((deadline - now).nanoseconds / 2)), context)
    }

    private func finish(at time: NIODeadline, _ context: ChannelHandlerContext) {
        timer?.cancel()
        timer = context.eventLoop.assumeIsolated().scheduleTask(deadline: time) {
            self.finish(or: HTTP1Failure.timedOut)
        }
    }

    /// - Parameter error: the outcome if not even the head has arrived.
    private func finish(or error: any Error = HTTP1Failure.closed) {
        timer.take()?.cancel()
        promise.take()?.completeWith(received.map { .success($0) } ?? .failure(error))
    }
}
