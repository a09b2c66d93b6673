import NIOCore

/// Coalesces the small writes of the HTTP/1.1 encoder. Each chunk takes three writes, which would
/// otherwise each cost a system call and a packet. It goes between the socket and the encoder.
final class WriteCoalescer: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The maximum number of bytes to buffer. Larger writes pass through without a copy.
    private static let maxBytes = 16 << 10

    private var gathered = ByteBuffer()

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        var bytes = unwrapOutboundIn(data)
        guard promise == nil, gathered.readableBytes + bytes.readableBytes <= Self.maxBytes else {
            passOn(context)
            return context.write(wrapOutboundOut(bytes), promise: promise)
        }
        gathered.writeBuffer(&bytes)
    }

    func flush(context: ChannelHandlerContext) {
        passOn(context)
        context.flush()
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if mode == .output { passOn(context) }
        context.close(mode: mode, promise: promise)
    }

    private func passOn(_ context: ChannelHandlerContext) {
        guard gathered.readableBytes > 0 else { return }
        context.write(wrapOutboundOut(gathered), promise: nil)
        gathered = ByteBuffer()
    }
}
