import MartletHTTP1Server
import MartletHTTP2
import MartletTextDecoding
import NIOCore
import NIOHTTP1

/// Aggregates the parts of each request. Unlike SwiftNIO's aggregator, it sends `100 Continue`, and
/// keeps no buffer between requests.
final class RequestAggregation: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = NIOHTTPServerRequestFull
    typealias OutboundOut = HTTPServerResponsePart

    private let maxBodyBytes: Int
    /// The accepted request whose body is still arriving.
    private var head: HTTPRequestHead?
    private var body: ByteBuffer = ByteBuffer()
    /// Set after a rejection. Further input is discarded.
    private var isOver: Bool = false
    /// That of the latest complete request.
    private var latestURI: String = ""

    init(maxBodyBytes: Int) { self.maxBodyBytes = maxBodyBytes }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isOver else { return }
        switch unwrapInboundIn(data) {
        case .head(let request):
            let announced: Int? = request.headers.first(name: "content-length").flatMap { Int($0) }
            guard announced ?? 0 <= maxBodyBytes else { return reject(request, context) }
            head = request
            if let interim = request.continueResponse {
                context.writeAndFlush(wrapOutboundOut(.head(interim)), promise: nil)
            }
        case .body(let bytes):
            guard let head else { return }
            guard body.readableBytes + bytes.readableBytes <= maxBodyBytes else {
                return reject(head, context)
            }
            body.writeImmutableBuffer(bytes)
        case .end:
            guard let head = head.take() else { return }
            let request: InboundOut = InboundOut(
                head: head, body: body.readableBytes > 0 ? body : nil)
            if request.body != nil { body = ByteBuffer() }
            latestURI = head.uri
            context.fireChannelRead(wrapInboundOut(request))
        }
    }

    /// A client that has half-closed its connection looks like one that is gone. It gets its
    /// response, unless a blocking query would keep the connection for minutes.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event as? ChannelEvent == .inputClosed, URLQuery(uri: latestURI)["index"] ?? "0" != "0" {
            return context.close(promise: nil)
        }
        context.fireUserInboundEventTriggered(event)
    }

    /// Responds before the request is complete, and closes the connection.
    private func reject(_ request: HTTPRequestHead, _ context: ChannelHandlerContext) {
        isOver = true
        head = nil
        body = ByteBuffer()
        let response: HTTPResponseHead = HTTPResponseHead(
            answering: request, status: .payloadTooLarge,
            headers: ["content-length": "0", "connection": "close"])
        context.write(wrapOutboundOut(.head(response)), promise: nil)
        context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
        context.channel.closeAfterWriting()
    }
}
