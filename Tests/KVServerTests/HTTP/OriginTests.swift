import Logging
import NIOCore
import NIOEmbedded
import NIOHTTP1
import Testing

@testable import KVServer

@Suite("Cross-origin requests from browsers")
struct OriginTests {
    /// Returns the response to a request with these headers, sent to a member at `db:2379`.
    private func send(
        _ method: String, _ headers: [String], allowed: [String] = [], host: String = "db:2379"
    ) throws -> String {
        let loop = EmbeddedEventLoop()
        let router = HTTPRouter(origins: Origins(allowed: allowed, ownURLs: ["http://db:2379"]))
        router.on("/call", [.GET, .POST]) { _, exchange in exchange.respond(.ok, "served") }
        let channel = EmbeddedChannel(loop: loop)
        try HTTPConnections(loop: loop).serve(router, on: channel)
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        let head = ["\(method) /call HTTP/1.1", "host: \(host)", "content-length: 0"] + headers
        try channel.writeInbound(ByteBuffer(string: head.joined(separator: "\r\n") + "\r\n\r\n"))
        var text = ""
        while let bytes = try channel.readOutbound(as: ByteBuffer.self) {
            text += String(buffer: bytes)
        }
        _ = try? channel.finish()
        return text.lowercased()
    }

    private static let foreign = "origin: https://elsewhere.example"

    @Test("a request without an Origin header is served")
    func programs() throws {
        #expect(try send("POST", []).hasSuffix("served"))
    }

    @Test("a cross-origin POST is rejected with a hint about --cors")
    func foreignPage() throws {
        for origin in [Self.foreign, "origin: null", "origin: http://db"] {
            let answer = try send("POST", [origin, "x-martlet-request: 1"])
            #expect(answer.hasPrefix("http/1.1 403"), "\(origin): \(answer)")
            #expect(answer.contains("--cors="))
        }
        #expect(try !send("GET", [Self.foreign]).contains("access-control"))
        #expect(try !send("OPTIONS", [Self.foreign]).contains("access-control"))
    }

    @Test("a page under a foreign name is refused, and other clients may use that name")
    func rebinding() throws {
        func status(_ host: String, allowed: [String] = []) throws -> Substring {
            let headers = ["origin: http://\(host)", "x-martlet-request: 1"]
            return try send("POST", headers, allowed: allowed, host: host).split(separator: " ")[1]
        }
        #expect(try status("elsewhere.example:2379") == "403")
        #expect(try status("proxy", allowed: ["http://proxy"]) == "200")
        for host in ["localhost:8080", "10.0.0.1:2379", "[::1]:2379", "DB"] {
            #expect(try status(host) == "200", "\(host)")
        }
        #expect(try send("POST", [], host: "elsewhere.example").hasSuffix("served"))
    }

    @Test("a same-origin POST is served only with the X-Martlet-Request header")
    func ownPage() throws {
        for origin in ["origin: http://db:2379", "origin: https://DB:2379"] {
            #expect(try send("POST", [origin, "X-Martlet-Request: 1"]).hasSuffix("served"))
            #expect(try send("POST", [origin]).hasPrefix("http/1.1 403"))
        }
    }

    @Test("an allowed origin passes the preflight and can read responses")
    func allowedPage() throws {
        for allowed in ["https://elsewhere.example", "HTTPS://Elsewhere.Example", "*"] {
            let question = try send("OPTIONS", [Self.foreign], allowed: [allowed])
            #expect(question.hasPrefix("http/1.1 200"))
            #expect(question.contains("access-control-allow-headers: accept"))
            let answer = try send("POST", [Self.foreign], allowed: [allowed])
            #expect(answer.contains("access-control-allow-origin: https://elsewhere.example\r\n"))
            #expect(answer.hasSuffix("served"))
        }
        let other = try send("POST", [Self.foreign], allowed: ["https://other.example"])
        #expect(other.hasPrefix("http/1.1 403"))
    }
}
