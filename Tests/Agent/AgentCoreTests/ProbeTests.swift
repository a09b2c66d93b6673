import MartletProcessSupport
import NIOCore
import NIOPosix
import Testing

@testable import MartletAgentCore

@Suite("Credentials, UDP and HTTP/2 pings in checks") struct ProbeTests {
    /// Responds to a request once it is complete.
    private final class Responder: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        private let respond: @Sendable (String) -> String?
        private var request = ""

        init(_ respond: @escaping @Sendable (String) -> String?) { self.respond = respond }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            request += String(buffer: unwrapInboundIn(data))
            guard let response = respond(request) else { return }
            context.channel.writeAndFlush(ByteBuffer(string: response)).whenComplete {
                [channel = context.channel] _ in channel.close(promise: nil)
            }
        }
    }

    private func run(_ probe: CheckDefinition.Probe, timeout: Duration = hangLimit) async
        -> CheckResult
    {
        var check = CheckDefinition(id: "c", name: "c", probe: probe)
        check.timeout = timeout
        return await CheckRunner(on: MultiThreadedEventLoopGroup.singleton).run(check)
    }

    private func listen(
        _ respond: @escaping @Sendable (String) -> String?
    ) async throws -> (any Channel, port: Int) {
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(Responder(respond))
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        return (server, try #require(server.localAddress?.port))
    }

    @Test(
        "the lines of a response's head may end in a bare line feed",
        arguments: ["\n\n", "\nContent-Length: 5\n\n", "\r\nA: b\n\r\n"],
        ["", "HTTP/1.1 100 Continue\n\n"])
    func bareLineFeeds(headers: String, interim: String) async throws {
        let (server, port) = try await listen { request in
            request.hasSuffix("\r\n\r\n") ? "\(interim)HTTP/1.1 429 Busy\(headers)a\nend" : nil
        }
        let result: CheckResult = await run(.http(.init(url: "http://127.0.0.1:\(port)/"), .init()))
        #expect(result.status == .warning && result.reason.hasSuffix("end"), "\(result)")
        try await server.close()
    }

    @Test("a URL's credentials are sent as basic authentication, and never reported")
    func credentials() async throws {
        let (server, port) = try await listen { request in
            guard request.hasSuffix("\r\n\r\n") else { return nil }
            // The token is u:p@ss.
            let status = request.contains("Basic dTpwQHNz") ? "200 OK" : "401 No"
            return "HTTP/1.1 \(status)\r\n\r\nbad password sesame in \(request)"
        }
        for password in ["p%40ss", "p@ss"] {
            let url = "http://u:\(password)@127.0.0.1:\(port)/a@b"
            #expect(await run(.http(.init(url: url), .init())).status == .passing)
        }
        let denied = await run(.http(.init(url: "http://u:sesame@127.0.0.1:\(port)/"), .init()))
        #expect(denied.reason.hasPrefix("401"))
        #expect(!denied.reason.contains("sesame") && !denied.reason.contains("dTpzZXNhbWU"))
        try await server.close()
    }

    @Test("header values and query tokens that a server echoes are redacted, even if truncated")
    func echoedSecrets() async throws {
        let (server, port) = try await listen { request in
            guard request.hasSuffix("\r\n\r\n") else { return nil }
            let padding = String(repeating: ".", count: request.contains("/cut") ? 2_040 : 0)
            return "HTTP/1.1 401 No\r\n\r\n\(padding) opensesame \(request)"
        }
        for path in ["/?token=sesame%2Dquery", "/cut"] {
            var request = CheckDefinition.Request(url: "http://127.0.0.1:\(port)\(path)")
            request.header = [
                .init(name: "Authorization", value: "Bearer opensesame"),
                .init(name: "X-Api-Key", value: "sesame-key"),
                .init(name: "Accept", value: "text/plain"),
            ]
            let reason = await run(.http(request, .init())).reason
            #expect(reason.hasPrefix("401"), "\(reason)")
            #expect(!reason.contains("sesame") && !reason.contains("open"), "\(reason)")
            #expect(path == "/cut" || reason.contains("text/plain"), "\(reason)")
        }
        try await server.close()
    }

    @Test(
        "a redirect is validated before it is followed",
        arguments: [
            ("../ok?a b", "200 OK"), ("//127.0.0.1:PORT/ok", "200 OK"),
            ("http://127.0.0.1:80800/", "the port must"), ("//127.0.0.1:-1/", "the port must"),
            ("http://127.0.0.1:99999999999999999999/", "the port must"),
            ("http://[]/", "the host is missing"), ("ftp://127.0.0.1/", "the scheme"),
            ("/a/again", "stopped after 10 redirects"),
        ])
    func redirects(location: String, expected: String) async throws {
        let (server, port) = try await listen { request in
            guard request.hasSuffix("\r\n\r\n") else { return nil }
            if request.hasPrefix("GET /ok") { return "HTTP/1.1 200 OK\r\n\r\n" }
            let port = request.firstMatch(of: /127.0.0.1:(\d+)/)?.1 ?? ""
            return
                "HTTP/1.1 302 Found\r\nLocation: \(location.replacing("PORT", with: port))\r\n\r\n"
        }
        var request = CheckDefinition.Request(url: "http://127.0.0.1:\(port)/a/b")
        request.method = "POST"
        let result = await run(.http(request, .init()))
        #expect(result.reason.contains(expected), "\(result.reason)")
        request.followsRedirects = false
        #expect(await run(.http(request, .init())) == CheckResult(.critical, "302 Found"))
        try await server.close()
    }

    @Test("a check follows as many redirects as Consul's", arguments: [9, 10])
    func redirectLimit(count: Int) async throws {
        let (server, port) = try await listen { request in
            guard request.hasSuffix("\r\n\r\n") else { return nil }
            let left: Int = request.firstMatch(of: /GET \/(\d+)/).flatMap { Int($0.1) } ?? 0
            return
                "HTTP/1.1 \(left == 0 ? "200 OK" : "302 Found")\r\nLocation: /\(left - 1)\r\n\r\n"
        }
        let result = await run(.http(.init(url: "http://127.0.0.1:\(port)/\(count)"), .init()))
        #expect(result.status == (count < 10 ? .passing : .critical))
        try await server.close()
    }

    @Test("a check sends Consul's headers unless it sets its own")
    func defaultHeaders() throws {
        var check = CheckDefinition.Request(url: "http://127.0.0.1/")
        #expect(try ProbeRequest(check).http.head.headers["accept"] == ["text/plain, text/*, */*"])
        check.header = [.init(name: "accept", value: "application/json")]
        let headers = try ProbeRequest(check).http.head.headers
        #expect(headers["accept"] == ["application/json"])
        #expect(headers["user-agent"] == ["Consul Health Check"])
    }

    @Test("a redirect to another origin drops the credentials, and 307 keeps the body")
    func otherOrigin() throws {
        var check = CheckDefinition.Request(url: "http://u:p@[::1]:81/a")
        (check.method, check.body) = ("POST", "é")
        var request = try ProbeRequest(check)
        #expect(try request.follow("b", status: 307))
        #expect(request.http.head.uri == "/b" && request.http.head.headers["host"] == ["[::1]:81"])
        #expect(request.http.head.headers.contains(name: "authorization"))
        #expect(try request.follow("https://[::1]", status: 307))
        #expect(request.http.head.uri == "/" && request.http.head.headers["host"] == ["[::1]"])
        #expect(!request.http.head.headers.contains(name: "authorization"))
        #expect(
            request.http.head.method == .POST
                && request.http.head.headers["content-length"] == ["2"])
    }

    @Test(
        "unusual and malformed HTTP responses produce a check result",
        arguments: [
            ("HTTP/1.1 103 Early\r\n\r\nHTTP/1.1 204 Fine\r\n\r\n", "204"),
            ("HTTP/1.1 101 Upgrade\r\nconnection: upgrade\r\nupgrade: x\r\n\r\nrest", "101"),
            ("HTTP/1.1 429 Slow\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n", ": a"),
            ("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\nHTTP/1.1 500 No\r\n\r\n", "200"),
            ("SSH-2.0-OpenSSH\r\n", "invalid"), ("", "closed without a response"),
        ])
    func responses(response: String, expected: String) async throws {
        let (server, port) = try await listen { $0.hasSuffix("\r\n\r\n") ? response : nil }
        let reason = await run(.http(.init(url: "http://127.0.0.1:\(port)"), .init())).reason
        #expect(reason.contains(expected), "\(reason)")
        try await server.close()
    }

    @Test("a server name or a command that cannot be used is critical")
    func unusable() async throws {
        let (server, port) = try await listen { _ in nil }
        for name in ["", "a\0b", String(repeating: "a", count: 256)] {
            let result = await run(.tcp(host: "127.0.0.1", port: port, .init(serverName: name)))
            #expect(result.status == .critical)
        }
        for words in [["/bin/true\0"], ["/bin/true", "\0"], [""], []] {
            #expect(await run(.command(words)).status == .critical)
        }
        try await server.close()
    }

    @Test("an h2ping check passes only if the ping is acknowledged", arguments: [true, false])
    func ping(isAcknowledged: Bool) async throws {
        let (server, port) = try await listen { request in
            guard request.hasSuffix("kvagent!") else { return nil }
            return isAcknowledged
                ? "\0\0\u{8}\u{6}\u{1}\0\0\0\0kvagent!" : "HTTP/1.1 400 No\r\n\r\n"
        }
        let result = await run(.h2ping(host: "127.0.0.1", port: port, nil))
        #expect(result.status == (isAcknowledged ? .passing : .critical))
        try await server.close()
    }

    @Test("a UDP check passes without a response, and fails on a closed port")
    func datagrams() async throws {
        let loops = MultiThreadedEventLoopGroup.singleton
        let server = try await DatagramBootstrap(group: loops).bind(host: "127.0.0.1", port: 0)
            .get()
        let port = try #require(server.localAddress?.port)
        let silent = await UDPProbe.run(
            host: "127.0.0.1", port: port, timeout: .milliseconds(50), on: loops)
        #expect(silent.status == .passing)
        try await server.close()
        #expect(await run(.udp(host: "127.0.0.1", port: port)).reason == "Connection refused")
    }
}
