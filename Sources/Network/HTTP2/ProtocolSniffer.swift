import NIOCore

/// Detects a connection's protocol from its first bytes: the HTTP/2 preface selects gRPC, and
/// anything else HTTP/1.1.
///
/// Add it at the end of the pipeline, after TLS if there is any. It replaces itself with the
/// handlers that the chosen closure adds.
public final class ProtocolSniffer: ChannelInboundHandler, RemovableChannelHandler {
    /// The handler reads raw bytes from the client.
    public typealias InboundIn = ByteBuffer
    /// The handler forwards those bytes to the chosen protocol's handlers.
    public typealias InboundOut = ByteBuffer

    /// Adds the handlers of a protocol to the end of the channel's pipeline.
    public typealias Configure = (any Channel) throws -> Void

    private let configureHTTP2: Configure
    private let configureHTTP1: Configure
    private var received = ByteBuffer()
    private var isDecided = false

    /// Creates a sniffer. `http2` usually adds a `GRPCServerHandler`, and `http1` calls
    /// `addHTTP1Server`.
    public init(http2: @escaping Configure, http1: @escaping Configure) {
        configureHTTP2 = http2
        configureHTTP1 = http1
    }

    /// Buffers the first bytes until they identify the protocol.
    public func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        received.writeBuffer(&bytes)
        guard !isDecided else { return }
        let preface = HTTP2Constant.preface
        let count = min(received.readableBytes, preface.count)
        if !received.readableBytesView.prefix(count).elementsEqual(preface.prefix(count)) {
            decide(context, configureHTTP1)
        } else if count == preface.count {
            decide(context, configureHTTP2)
        }
    }

    private func decide(_ context: ChannelHandlerContext, _ configure: Configure) {
        isDecided = true
        do {
            try configure(context.channel)
        } catch {
            context.fireErrorCaught(error)
            context.close(promise: nil)
            return
        }
        context.fireChannelRead(wrapInboundOut(received))
        received = ByteBuffer()
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }
}
