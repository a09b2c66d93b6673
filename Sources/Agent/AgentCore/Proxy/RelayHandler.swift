import NIOCore

/// One half of a bidirectional relay between two channels, with backpressure and half-closure.
final class RelayHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private var partner: RelayHandler?
    private var context: ChannelHandlerContext?
    private var wantsRead: Bool = false
    /// What has arrived before there is a partner; nil from then on. The handler asks for nothing
    /// that early, but SwiftNIO empties the socket's buffer as soon as the peer has finished sending.
    private var early: [ByteBuffer]?
    private var isInputClosed: Bool = false
    private var begin: ((any Channel, RelayHandler) -> Void)?

    /// The half of an accepted connection.
    ///
    /// - Parameter begin: is called when the channel becomes active. Until then it cannot be
    ///   distinguished from a closed channel.
    init(begin: @escaping (any Channel, RelayHandler) -> Void) {
        early = []
        self.begin = begin
    }

    private init(partner: RelayHandler) { self.partner = partner }

    /// Starts to relay to a channel of the same event loop. Closes both if one has closed.
    func join(_ channel: any Channel) {
        let other: RelayHandler = RelayHandler(partner: self)
        guard context?.channel.isActive == true, let early = early.take(),
            (try? channel.pipeline.syncOperations.addHandler(other)) != nil
        else {
            context?.close(promise: nil)
            return channel.close(promise: nil)
        }
        partner = other
        for buffer in early { other.context?.writeAndFlush(NIOAny(buffer), promise: nil) }
        if isInputClosed { other.close(.output) }
        readAgain()
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        partner = nil
    }

    func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        begin.take()?(context.channel, self)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        early?.append(unwrapInboundIn(data))
        partner?.context?.write(NIOAny(unwrapInboundIn(data)), promise: nil)
    }

    func channelReadComplete(context: ChannelHandlerContext) { partner?.context?.flush() }

    func channelInactive(context: ChannelHandlerContext) {
        partner?.close(.all)
        context.fireChannelInactive()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event as? ChannelEvent == .inputClosed {
            isInputClosed = true
            partner?.close(.output)
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { partner?.readAgain() }
        context.fireChannelWritabilityChanged()
    }

    func read(context: ChannelHandlerContext) {
        // Apply backpressure while the other channel is not writable.
        if early == nil, partner?.context?.channel.isWritable ?? true {
            context.read()
        } else {
            wantsRead = true
        }
    }

    /// The proxy closes a channel at the end of a drain, which waits for neither peer.
    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        let other: ChannelHandlerContext? = partner?.context
        context.close(mode: mode, promise: promise)
        if mode == .all { other?.close(promise: nil) }
    }

    /// A peer that has finished sending still waits for the rest of its response, which SwiftNIO would
    /// drop in either mode.
    private func close(_ mode: CloseMode) {
        guard let context else { return }
        guard isInputClosed else { return context.close(mode: mode, promise: nil) }
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).assumeIsolated().whenComplete { _ in
            context.close(mode: mode, promise: nil)
        }
    }

    private func readAgain() {
        guard wantsRead else { return }
        wantsRead = false
        context?.read()
    }
}
