import MartletProcessSupport
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import KVClient

/// A frozen server: the kernel accepts connections and data, but the process never responds.
private final class FrozenServer: Sendable {
    private final class Counter: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer
        let total = Atomic<Int>(0)

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            total.add(unwrapInboundIn(data).readableBytes, ordering: .relaxed)
        }
    }

    private let counter = Counter()
    private let listener: any Channel

    init() async throws {
        listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { [counter] channel in
                channel.pipeline.addHandler(counter)
            }
            .bind(host: "127.0.0.1", port: 0).get()
    }

    var endpoint: String { "127.0.0.1:\(listener.localAddress?.port ?? 0)" }
    var receivedBytes: Int { counter.total.load(ordering: .relaxed) }

    func stop() async throws { try await listener.close() }
}

@Suite("A server that accepts connections and never responds", .failsOnHang)
struct FrozenServerTests {
    private func client(_ endpoints: String...) throws -> KVClient {
        KVClient(
            KVClientConfiguration(
                endpoints: try Endpoint.list(endpoints.joined(separator: ",")),
                dialTimeout: .seconds(2), commandTimeout: beyondHangLimit))
    }

    @Test("a write skips the frozen server, and the next endpoint becomes preferred")
    func nextEndpoint() async throws {
        let frozen = try await FrozenServer()
        let healthy = try await TestServer(revision: 7)
        let client = try client(frozen.endpoint, healthy.endpoint)
        let secret = [UInt8](repeating: 1, count: 10_000)
        #expect(try await client.put([1], secret).header.revision == 7)
        #expect(frozen.receivedBytes < secret.count)
        #expect(client.pool.preferred == 1)
        #expect(try await client.put([1], secret).header.revision == 7)
        await client.shutdown()
        try await healthy.stop()
        try await frozen.stop()
    }

    @Test("a write to a frozen server fails as unreachable, not with an unknown outcome")
    func alone() async throws {
        let frozen = try await FrozenServer()
        let client = try client(frozen.endpoint)
        let error = await #expect(throws: KVClientError.self) { try await client.put([1], [2]) }
        #expect(error?.kind == .unreachable)
        #expect(error?.cause.contains("no response within") == true)
        await client.shutdown()
        try await frozen.stop()
    }

    @Test("several frozen endpoints leave enough of the timeout for a healthy one")
    func several() async throws {
        var frozen: [FrozenServer] = []
        for _ in 0..<4 { frozen.append(try await FrozenServer()) }
        let healthy = try await TestServer(revision: 7)
        let client = KVClient(
            KVClientConfiguration(
                endpoints: try Endpoint.list(
                    (frozen.map(\.endpoint) + [healthy.endpoint]).joined(separator: ",")),
                dialTimeout: .seconds(8), commandTimeout: .seconds(8)))
        #expect(try await client.put([1], [2]).header.revision == 7)
        await client.shutdown()
        try await healthy.stop()
        for server in frozen { try await server.stop() }
    }

    @Test("cancelling the task ends a request that waits for a frozen server")
    func cancellation() async throws {
        let frozen = try await FrozenServer()
        let client = KVClient(
            KVClientConfiguration(
                endpoints: [try Endpoint(frozen.endpoint)], dialTimeout: beyondHangLimit,
                commandTimeout: beyondHangLimit))
        let session = LeaseSession(client, ttlSeconds: 10)
        let granting = Task { try await session.start() }
        // Usually the request is waiting by now, but the test also holds if it is not.
        try await Task.sleep(for: .milliseconds(50))
        granting.cancel()
        let error = await #expect(throws: KVClientError.self) { try await granting.value }
        #expect(error?.kind == .cancelled)
        await client.shutdown()
        try await frozen.stop()
    }
}
