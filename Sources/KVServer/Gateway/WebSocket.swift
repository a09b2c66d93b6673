import NIOCore
import NIOHTTP1
import NIOWebSocket

/// A call over a WebSocket: each message of the client is one of the call's, each message of the answer
/// is one to the client, and both go on until one of them ends it.
final class WebSocket: ChannelDuplexHandler, GatewayOutlet {
    typealias InboundIn = WebSocketFrame
    typealias OutboundIn = WebSocketFrame
    typealias OutboundOut = WebSocketFrame

    /// The parts that a message may be cut into.
    private static let maxParts = 1_024

    /// Called when the connection has become one.
    private let opened: (WebSocket) -> Void
    /// Called with each message of the client.
    var received: ([UInt8]) -> Void = { _ in }
    var clientLeft: () -> Void = {}
    var becameWritable: () -> Void = {}
    /// It always may: there is no next request that would wait.
    var isPatient = true
    private var context: ChannelHandlerContext?
    var certificateName: String? { context?.channel.certificateName }
    private var isOver = false
    private var holdsRead = false

    init(opened: @escaping (WebSocket) -> Void) { self.opened = opened }

    /// What is to stand in a connection's pipeline for it.
    func handlers(maxMessageBytes: Int) -> [any ChannelHandler] {
        [
            WebSocketFrameEncoder(),
            ByteToMessageHandler(WebSocketFrameDecoder(maxFrameSize: maxMessageBytes)),
            NIOWebSocketFrameAggregator(
                minNonFinalFragmentSize: 0, maxAccumulatedFrameCount: Self.maxParts,
                maxAccumulatedFrameSize: maxMessageBytes), self,
        ]
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        opened(self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        // Whoever takes the messages holds this object.
        received = { _ in }
    }

    // MARK: - The client

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isOver else { return }
        let frame = unwrapInboundIn(data)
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

    /// Reads only while the client takes what it is sent.
    func read(context: ChannelHandlerContext) {
        holdsRead = !context.channel.isWritable
        if !holdsRead { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable {
            if !isOver { becameWritable() }
            if holdsRead { read(context: context) }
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
        clientLeft()
    }

    // MARK: - The answer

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
        // The end of a line says nothing here.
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

    /// Says that it is over, and gives the client time to read that.
    private func close(_ reason: WebSocketErrorCode) {
        guard let context else { return }
        var data = ByteBuffer()
        data.write(webSocketErrorCode: reason)
        write(.connectionClose, Array(data.readableBytesView))
        context.flush()
        context.channel.closeAfterWriting()
    }
}
