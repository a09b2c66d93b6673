import Logging
import NIOCore
import NIOEmbedded
import NIOHTTP1
import Testing

@testable import KVServer

/// Tests HTTP/1.1 on an embedded channel, without a network.
@Suite("HTTP/1.1: paths, bodies, limits, back-pressure")
struct HTTPRouterTests {
    private let router = HTTPRouter()
    private let channel = EmbeddedChannel()

    private func connect() throws {
        try HTTPConnections(loop: channel.eventLoop).serve(router, on: channel)
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    }

    private func send(_ text: String) throws {
        try channel.writeInbound(ByteBuffer(string: text))
    }

    private func readResponse() throws -> String {
        var text = ""
        while let bytes = try channel.readOutbound(as: ByteBuffer.self) {
            text += String(buffer: bytes)
        }
        return text
    }

    private func registerEcho() {
        router.on("/echo", [.POST], maxBodyBytes: 8) { request, exchange in
            exchange.respond(.ok, type: "text/plain", String(decoding: request.body, as: UTF8.self))
        }
        router.on("/query") { request, exchange in
            let fields = request.query.fields.map { "\($0.name)=\($0.value)" }
            exchange.respond(.ok, fields.joined(separator: ";"))
        }
    }

    @Test("each request on a connection is dispatched once its body is complete") func bodies()
        throws
    {
        registerEcho()
        try connect()
        try send("POST /echo HTTP/1.1\r\nhost: x\r\ncontent-length: 8\r\n\r\n1234")
        #expect(try readResponse() == "")
        try send("5678POST /echo HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n")
        #expect(try readResponse().hasSuffix("\r\n\r\n12345678"))
        try send("3\r\nabc\r\n0\r\n\r\n")
        #expect(try readResponse().hasSuffix("\r\n\r\nabc"))
    }

    @Test("an unexpected request body is ignored") func uselessBody() throws {
        registerEcho()
        try connect()
        try send("GET /query?a=1 HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{}")
        #expect(try readResponse().hasSuffix("a=1"))
    }

    @Test("the query is decoded, and a name without = has an empty value") func query() throws {
        registerEcho()
        try connect()
        try send("GET /query?a=1&verbose&b=%2Fx+y%zz HTTP/1.1\r\nhost: x\r\n\r\n")
        #expect(try readResponse().hasSuffix("a=1;verbose=;b=/x y%zz"))
    }

    @Test(
        "an unknown path, wrong method or oversized body is rejected with an explanation",
        arguments: [
            ("GET /nothing", "", "404 Not Found", "the paths are /echo, /query;"),
            ("GET /echo", "", "405 Method Not Allowed", "use POST"),
            ("POST /echo", "content-length: 9\r\n", "413 Payload Too Large", "8 bytes"),
            (
                "POST /echo", "transfer-encoding: chunked\r\n", "413 Payload Too Large", "8 bytes"
            ),
        ])
    func refusals(request: String, header: String, status: String, text: String) throws {
        registerEcho()
        try connect()
        try send("\(request) HTTP/1.1\r\nhost: x\r\n\(header)\r\n")
        if header.contains("chunked") { try send("9\r\n123456789\r\n") }
        let answer = try readResponse()
        #expect(answer.hasPrefix("HTTP/1.1 \(status)\r\n"), "\(answer)")
        #expect(answer.contains(text), "\(answer)")
        #expect(answer.contains("connection: close"), "\(answer)")
    }

    @Test("a request with Expect: 100-continue receives 100 Continue") func expect() throws {
        registerEcho()
        try connect()
        try send(
            "POST /echo HTTP/1.1\r\nhost: x\r\nexpect: 100-continue\r\ncontent-length: 2\r\n\r\n")
        #expect(try readResponse() == "HTTP/1.1 100 Continue\r\n\r\n")
        try send("ok")
        #expect(try readResponse().hasSuffix("ok"))
    }

    @Test("a streamed response is chunked, and reports writability and a disconnect")
    func pieces() throws {
        var exchanges: [HTTPExchange] = []
        router.on("/stream") { _, exchange in
            exchange.begin(.ok, type: "text/plain")
            exchanges.append(exchange)
        }
        try connect()
        try send("GET /stream HTTP/1.1\r\nhost: x\r\n\r\n")
        let exchange = try #require(exchanges.first)
        var (isWritable, hasLeft) = (false, false)
        exchange.becameWritable = { isWritable = true }
        exchange.clientDisconnected = { hasLeft = true }
        exchange.send(Array("one".utf8))
        exchange.flush()
        #expect(try readResponse().hasSuffix("3\r\none\r\n"))
        channel.isWritable = false
        channel.pipeline.fireChannelWritabilityChanged()
        #expect(!exchange.isWritable && !isWritable)
        channel.isWritable = true
        channel.pipeline.fireChannelWritabilityChanged()
        #expect(isWritable)
        try channel.close().wait()
        #expect(hasLeft)
        exchange.send(Array("into the void".utf8))
        exchange.end()
    }
}
