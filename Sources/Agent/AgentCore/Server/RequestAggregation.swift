import NIOCore
import NIOHTTP1

/// Aggregates the parts of each request. SwiftNIO's aggregator keeps a buffer of its largest body, so
/// this handler replaces it after a large one.
final class RequestAggregation: ChannelInboundHandler {
    typealias InboundIn = NIOHTTPServerRequestFull

    /// The size up to which an idle connection keeps a buffer.
    static let maxRetainedBytes: Int = 16 << 10

    private let maxBodyBytes: Int
    private var aggregator: NIOHTTPServerRequestAggregator?

    init(maxBodyBytes: Int) { self.maxBodyBytes = maxBodyBytes }

    func handlerAdded(context: ChannelHandlerContext) { replaceAggregator(context) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bodyCapacity: Int = unwrapInboundIn(data).body?.capacity ?? 0
        if bodyCapacity > Self.maxRetainedBytes {
            replaceAggregator(context)
        }
        context.fireChannelRead(data)
    }

    private func replaceAggregator(_ context: ChannelHandlerContext) {
        let pipeline: ChannelPipeline.SynchronousOperations = context.pipeline.syncOperations
        let next = NIOHTTPServerRequestAggregator(maxContentLength: maxBodyBytes)
        // This fails only after the connection has closed.
        guard (try? pipeline.addHandler(next, position: .before(self))) != nil else { return }
        if let aggregator { pipeline.removeHandler(aggregator, promise: nil) }
        aggregator = next
    }
}
