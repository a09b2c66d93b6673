import NIOCore
import NIOEmbedded
import Testing

@testable import MartletAgentCore

/// Stands in for a socket whose writes finish when the test says so.
private final class RecordedSocket: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer

    private(set) var text: String = ""
    private(set) var closings: [CloseMode] = []
    private(set) var readCount: Int = 0
    private var pending: [EventLoopPromise<Void>?] = []

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        text += String(buffer: unwrapOutboundIn(data))
        pending.append(promise)
    }

    func read(context: ChannelHandlerContext) { readCount += 1 }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        closings.append(mode)
        promise?.succeed()
    }

    func finishWrites() { for promise in exchange(&pending, with: []) { promise?.succeed() } }
}

@Suite("The relay of a TCP proxy") struct RelayHandlerTests {
    @Test("a client that finishes sending before the instance accepts gets its whole response")
    func earlyHalfClosure() throws {
        let loop: EmbeddedEventLoop = EmbeddedEventLoop()
        let (clientSocket, serverSocket) = (RecordedSocket(), RecordedSocket())
        let relay: RelayHandler = RelayHandler { _, _ in }
        let client = EmbeddedChannel(handlers: [clientSocket, relay], loop: loop)
        let server = EmbeddedChannel(handler: serverSocket, loop: loop)
        try client.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()

        client.read()
        client.pipeline.fireChannelRead(ByteBuffer(string: "request"))
        client.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        #expect(clientSocket.readCount == 0)
        relay.join(server)
        #expect(clientSocket.readCount == 1)
        #expect(serverSocket.text == "request" && serverSocket.closings == [.output])

        server.pipeline.fireChannelRead(ByteBuffer(string: "response"))
        server.pipeline.fireChannelInactive()
        #expect(clientSocket.text == "response" && clientSocket.closings.isEmpty)
        clientSocket.finishWrites()
        #expect(clientSocket.closings == [.all])
    }

    @Test("a drain closes a client that has finished sending, and does not read")
    func drain() throws {
        let loop: EmbeddedEventLoop = EmbeddedEventLoop()
        let clientSocket: RecordedSocket = RecordedSocket()
        let relay: RelayHandler = RelayHandler { _, _ in }
        let client = EmbeddedChannel(handlers: [clientSocket, relay], loop: loop)
        let server = EmbeddedChannel(handler: RecordedSocket(), loop: loop)
        try client.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        relay.join(server)
        client.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        server.pipeline.fireChannelRead(ByteBuffer(string: "response"))

        server.close(promise: nil)
        #expect(clientSocket.closings == [.all])
    }
}
