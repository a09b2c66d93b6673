import Logging
import NIOCore
import NIOEmbedded
import NIOHTTP1
import Testing

@testable import KVServer

/// Tests HTTP/1.1 connections on a simulated clock.
@Suite("Timeouts and limits of HTTP/1.1 connections")
struct HTTPConnectionTests {
    private let loop = EmbeddedEventLoop()
    private let router = HTTPRouter()
    private let connections: HTTPConnections
    private let exchanges = Exchanges()

    private final class Exchanges { var all: [HTTPExchange] = [] }

    /// Counts the reads requested from the socket.
    private final class Reads: ChannelOutboundHandler {
        typealias OutboundIn = Never
        var count = 0
        func read(context: ChannelHandlerContext) {
            count += 1
            context.read()
        }
    }

    init() {
        connections = HTTPConnections(loop: loop)
        let exchanges = exchanges
        router.on("/body", [.POST], maxBodyBytes: 1 << 20) { _, exchange in
            exchange.respond(.ok, "")
        }
        router.on("/stream", [.POST]) { _, exchange in exchanges.all.append(exchange) }
    }

    private func connect() throws -> EmbeddedChannel {
        let channel = EmbeddedChannel(loop: loop)
        try connections.serve(router, on: channel)
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        return channel
    }

    private func send(_ text: String, _ channel: EmbeddedChannel) throws {
        try channel.writeInbound(ByteBuffer(string: text))
    }

    private func begin(_ path: String, _ body: String, of count: Int) -> String {
        "POST \(path) HTTP/1.1\r\nhost: x\r\ncontent-length: \(count)\r\n\r\n\(body)"
    }

    private func readResponse(_ channel: EmbeddedChannel) throws -> String {
        var text = ""
        while let bytes = try channel.readOutbound(as: ByteBuffer.self) {
            text += String(buffer: bytes)
        }
        return text
    }

    @Test("an idle connection closes after ten minutes, and each request restarts the timeout")
    func idle() throws {
        let channel = try connect()
        loop.advanceTime(by: .minutes(9))
        try send(begin("/body", "", of: 0), channel)
        #expect(try readResponse(channel).hasPrefix("HTTP/1.1 200 OK"))
        loop.advanceTime(by: .minutes(9))
        #expect(channel.isActive)
        loop.advanceTime(by: .minutes(2))
        #expect(!channel.isActive)
    }

    @Test("a request whose body stalls for a minute is rejected with 408") func stalled() throws {
        let channel = try connect()
        try send(begin("/body", "1", of: 3), channel)
        loop.advanceTime(by: .seconds(50))
        try send("2", channel)
        loop.advanceTime(by: .seconds(50))
        #expect(try readResponse(channel) == "")
        loop.advanceTime(by: .seconds(30))
        #expect(try readResponse(channel).hasPrefix("HTTP/1.1 408 Request Timeout"))
        #expect(!channel.isActive)
    }

    @Test("a pending response has no timeout") func silentAnswer() throws {
        let channel = try connect()
        try send(begin("/stream", "", of: 0), channel)
        loop.advanceTime(by: .hours(5))
        #expect(channel.isActive)
        try #require(exchanges.all.first).respond(.ok, "at last")
        #expect(try readResponse(channel).hasSuffix("at last"))
    }

    @Test("a body beyond its share waits for a pass, and is released when it ends or is abandoned")
    func crowd() throws {
        let channels: [EmbeddedChannel] = try (0..<4).map { _ in try connect() }
        for channel in channels {
            try send(begin("/body", String(repeating: "x", count: 200_000), of: 200_001), channel)
        }
        #expect(connections.budget.usedBytes == 4 * [UInt8](repeating: 0, count: 200_000).capacity)
        let reads: Reads = Reads()
        try channels[3].pipeline.syncOperations.addHandler(reads, position: .first)
        channels[3].pipeline.read()
        #expect(reads.count == 0)
        loop.advanceTime(by: MemoryBudget.reviewInterval)
        #expect(reads.count == 0, "a large body is read in its own turn")
        loop.advanceTime(by: .nanoseconds(1))
        #expect(reads.count == 1)
        try send("x", channels[3])
        #expect(try readResponse(channels[3]).hasPrefix("HTTP/1.1 200 OK"))
        for channel in channels[..<3] { try channel.close().wait() }
        #expect(connections.budget.usedBytes == 0)
    }

    @Test("a pipelined request waits until the connection is writable") func order() throws {
        let channel = try connect()
        channel.isWritable = false
        try send(begin("/body", "a", of: 1) + begin("/body", "b", of: 1), channel)
        #expect(try readResponse(channel) == "")
        channel.isWritable = true
        channel.pipeline.fireChannelWritabilityChanged()
        #expect(try readResponse(channel).components(separatedBy: "200 OK").count == 3)
    }

    @Test("reading pauses while a pipelined request is queued")
    func heldReads() throws {
        let channel = try connect()
        let reads = Reads()
        try channel.pipeline.syncOperations.addHandler(reads, position: .first)
        try send(begin("/stream", "", of: 0), channel)
        let exchange = try #require(exchanges.all.first)
        exchange.detectsDisconnect = true
        channel.pipeline.read()
        #expect(reads.count == 1, "reading must continue, to detect a disconnect")
        try send(begin("/stream", "", of: 0) + begin("/stream", "", of: 0), channel)
        channel.pipeline.read()
        #expect(reads.count == 1 && exchanges.all.count == 1)
        for _ in 0..<3 { try #require(exchanges.all.last).respond(.ok, "") }
        #expect(reads.count == 2 && exchanges.all.count == 3)
        #expect(try readResponse(channel).components(separatedBy: "200 OK").count == 4)
    }

    @Test(
        "malformed input is rejected after the earlier response has been sent",
        arguments: [
            ("GET / HTTP/9.9\r\n\r\n", "400 Bad Request"), ("nonsense\r\n\r\n", "400 Bad Request"),
            (
                "GET / HTTP/1.1\r\nx: \(String(repeating: "y", count: 1 << 20))\r\n\r\n",
                "431 Request Header Fields Too Large"
            ),
        ])
    func malformed(text: String, status: String) throws {
        let channel = try connect()
        try send(begin("/stream", "", of: 0) + text, channel)
        #expect(try readResponse(channel) == "")
        try #require(exchanges.all.first).respond(.ok, "first")
        let answer = try readResponse(channel)
        #expect(answer.contains("\r\n\r\nfirstHTTP/1.1 \(status)\r\n"), "\(answer)")
        #expect(answer.contains("\"code\":3") && answer.contains("connection: close"))
        loop.advanceTime(by: .seconds(2))
        #expect(!channel.isActive)
    }

    @Test("a streamed response to an HTTP/1.0 client ends by closing the connection")
    func oldClient() throws {
        let channel = try connect()
        try send("POST /stream HTTP/1.0\r\nconnection: keep-alive\r\n\r\n", channel)
        let exchange = try #require(exchanges.all.first)
        exchange.begin(.ok, type: "text/plain")
        exchange.send(Array("one".utf8))
        exchange.end()
        let answer = try readResponse(channel)
        #expect(
            answer.contains("connection: close") && answer.hasSuffix("\r\n\r\none"), "\(answer)")
        loop.advanceTime(by: .seconds(2))
        #expect(!channel.isActive)
    }
}
