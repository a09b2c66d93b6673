import MartletHTTP2
import NIOCore
import NIOHTTP1
import NIOWebSocket

/// Carries a gateway stream over a WebSocket. WebSocket messages map to the stream's messages in
/// both directions, until either side closes it.
final class WebSocket: ChannelDuplexHandler, GatewayOutlet {
    typealias InboundIn = WebSocketFrame
    typealias OutboundIn = WebSocketFrame
    typealias OutboundOut = WebSocketFrame

    /// The maximum number of fragments in a message.
    private static let maxFragments = 1_024
    /// The size of the header and the mask of a client's control frame.
    private static let controlHeaderBytes: Int = 6
    /// The decoder's buffer cannot be measured, but it grows by doubling.
    private static let chargePerByte: Int = 2

    /// Called when the upgrade is complete.
    private let opened: (WebSocket) -> Void
    /// Called with each message from the client.
    var received: ([UInt8]) -> Void = { _ in }
    var clientDisconnected: () -> Void = {}
    var becameWritable: () -> Void = {}
    /// A slow client is always allowed, because no later request waits on this connection.
    var allowsSlowClient = true
    private var context: ChannelHandlerContext?
    let account: ClientAccount
    private var isOver = false
    private var isReadDeferred = false

    init(account: ClientAccount, opened: @escaping (WebSocket) -> Void) {
        self.account = account
        self.opened = opened
    }

    /// Charges the bytes that the decoder and the aggregator hold until a message is complete.
    private final class InputMeter: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let account: ClientAccount

        init(_ account: ClientAccount) { self.account = account }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            account.chargeBody(chargePerByte * unwrapInboundIn(data).readableBytes)
            context.fireChannelRead(data)
        }
    }

    /// Returns the handlers to add to the connection's pipeline.
    func handlers(maxMessageBytes: Int) -> [any ChannelHandler] {
        [
            InputMeter(account), WebSocketFrameEncoder(),
            ByteToMessageHandler(WebSocketFrameDecoder(maxFrameSize: maxMessageBytes)),
            NIOWebSocketFrameAggregator(
                minNonFinalFragmentSize: 0, maxAccumulatedFrameCount: Self.maxFragments,
                maxAccumulatedFrameSize: maxMessageBytes), self,
        ]
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        opened(self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        account.chargeBody(-account.partialBodyBytes)
        // Break the reference cycle: the receiving closure retains this object.
        received = { _ in }
    }

    // MARK: - Inbound

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = unwrapInboundIn(data)
        // A control frame may arrive between the fragments of a message, which stay charged.
        let frameBytes: Int =
            frame.opcode.isControlOpcode
            ? Self.chargePerByte * (Self.controlHeaderBytes + frame.length) : .max
        account.chargeBody(-min(frameBytes, account.partialBodyBytes))
        guard !isOver else { return }
        switch frame.opcode {
        case .text, .binary: received(Array(frame.unmaskedData.readableBytesView))
        case .ping:
            write(.pong, Array(frame.unmaskedData.readableBytesView))
            flush()
        case .connectionClose:
            leave()
            close(.normalClosure)
        default: break
        }
    }

    /// Applies backpressure by reading only while the channel is writable.
    func read(context: ChannelHandlerContext) {
        isReadDeferred = !context.channel.isWritable
        if !isReadDeferred { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable {
            if !isOver { becameWritable() }
            if isReadDeferred { read(context: context) }
        }
        context.fireChannelWritabilityChanged()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        leave()
        close(
            error as? NIOWebSocketError == .invalidFrameLength ? .messageTooLarge : .protocolError)
    }

    func channelInactive(context: ChannelHandlerContext) {
        leave()
        context.fireChannelInactive()
    }

    private func leave() {
        guard !isOver else { return }
        isOver = true
        clientDisconnected()
    }

    // MARK: - Outbound

    var remoteAddress: SocketAddress? { context?.remoteAddress }

    var unsentBytes: Int { context?.channel.unsentBytes ?? 0 }

    func respond(_ status: HTTPResponseStatus, json: [UInt8]) {
        send(json, as: .whole)
        end()
    }

    func begin() {}

    /// The parts of a chunk become the fragments of one message (RFC 6455 section 5.4).
    func send(_ bytes: [UInt8], as part: ChunkPart) {
        guard !isOver else { return }
        // WebSocket messages are framed, so the trailing newline is unnecessary.
        let trimmed: ArraySlice<UInt8> = bytes.dropLast(bytes.last == UInt8(ascii: "\n") ? 1 : 0)
        switch part {
        case .whole: write(.text, trimmed)
        case .first: write(.text, bytes, isFinal: false)
        case .middle: write(.continuation, bytes, isFinal: false)
        case .last: write(.continuation, trimmed)
        }
    }

    func flush() { context?.flush() }

    func end() {
        guard !isOver else { return }
        isOver = true
        close(.normalClosure)
    }

    func abort() { context?.close(promise: nil) }

    private func write(
        _ opcode: WebSocketOpcode, _ bytes: some Sequence<UInt8>, isFinal: Bool = true
    ) {
        guard let context else { return }
        let frame = WebSocketFrame(fin: isFinal, opcode: opcode, data: ByteBuffer(bytes: bytes))
        context.write(wrapOutboundOut(frame), promise: nil)
    }

    /// Sends a close frame and gives the client time to read it.
    private func close(_ reason: WebSocketErrorCode) {
        guard let context else { return }
        var data = ByteBuffer()
        data.write(webSocketErrorCode: reason)
        write(.connectionClose, Array(data.readableBytesView))
        context.flush()
        context.channel.closeAfterWriting()
    }
}
