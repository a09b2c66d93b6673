import MartletProcessSupport
import NIOCore
import NIOPosix
import Testing

@testable import MartletAgentCore

@Suite("Health check timeouts", .failsOnHang) struct CheckTimeoutTests {
    /// Sends a fixed response and keeps the connection open.
    private final class Stalling: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer
        let response: String

        init(_ response: String) { self.response = response }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            context.channel.writeAndFlush(ByteBuffer(string: response), promise: nil)
        }
    }

    private func listen(_ response: String) async throws -> (any Channel, port: Int) {
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { $0.pipeline.addHandler(Stalling(response)) }
            .bind(host: "127.0.0.1", port: 0).get()
        return (server, try #require(server.localAddress?.port))
    }

    private func failure(_ probe: CheckDefinition.Probe, timeout: Duration) async -> String {
        var check = CheckDefinition(id: "c", name: "c", probe: probe)
        check.timeout = timeout
        let result = await CheckRunner(on: MultiThreadedEventLoopGroup.singleton).run(check)
        #expect(result.status == .critical, "\(probe)")
        return result.reason
    }

    @Test("a stalled error page and a closed port do not use up the timeout")
    func promptFailures() async throws {
        let (server, port) = try await listen("HTTP/1.1 503 Busy\r\ncontent-length: 9\r\n\r\nabc")
        let probe = CheckDefinition.Probe.http(.init(url: "http://127.0.0.1:\(port)/"), .init())
        #expect(await failure(probe, timeout: beyondHangLimit).hasPrefix("503"))
        try await server.close()
        #expect(await failure(probe, timeout: beyondHangLimit) == "Connection refused")
    }

    @Test("a silent target fails at the timeout")
    func silence() async throws {
        let (server, port) = try await listen("")
        let tls = CheckDefinition.TLSSettings(skipsVerification: true)
        let probes: [CheckDefinition.Probe] = [
            .http(.init(url: "http://127.0.0.1:\(port)/"), tls),
            .http(.init(url: "https://127.0.0.1:\(port)/"), tls),
            .tcp(host: "127.0.0.1", port: port, tls),
            .grpc(host: "127.0.0.1", port: port, service: "", nil),
            .command(["/bin/sh", "-c", "trap '' TERM; sleep \(beyondHangLimitSeconds)"]),
        ]
        for probe in probes { #expect(await !failure(probe, timeout: .milliseconds(100)).isEmpty) }
        try await server.close()
    }
}
