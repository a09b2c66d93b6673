import NIOCore
import NIOHTTP1

/// Writes one request and reads its response.
final class HTTP1Exchange: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundOut = HTTPClientRequestPart

    private let request: HTTP1Request
    private let deadline: NIODeadline
    private var promise: EventLoopPromise<HTTP1Response>?
    private var received: HTTP1Response?
    private var timer: Scheduled<Void>?

    init(_ request: HTTP1Request, deadline: NIODeadline, _ promise: EventLoopPromise<HTTP1Response>)
    {
        self.request = request
        self.deadline = deadline
        self.promise = promise
    }

    func channelActive(context: ChannelHandlerContext) {
        finish(at: deadline, context)
        for part in request.parts { context.write(wrapOutboundOut(part), promise: nil) }
        context.flush()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard promise != nil else { return }
        switch unwrapInboundIn(data) {
        case .head(let head):
            received = HTTP1Response(head: head)
            if let wait = request.bodyWait(head.status) {
                finish(at: min(deadline, .now() + wait), context)
            }
        case .body(let bytes):
            let room: Int = request.maxResponseBytes - (received?.body.count ?? 0)
            received?.body += bytes.readableBytesView.prefix(room)
            if bytes.readableBytes > room { finish() }
        case .end:
            received?.isComplete = true
            finish()
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { finish(or: error) }

    func channelInactive(context: ChannelHandlerContext) { finish() }

    func handlerRemoved(context: ChannelHandlerContext) { finish() }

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
