import EtcdWire
import MartletHTTP2
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import KVClient

/// A server that responds to every request with its own fixed revision, and counts connections.
final class TestServer: Sendable {
    private final class Service: GRPCService {
        let revision: Int64
        let connectionCount: TestServer.Counter
        var open: [ObjectIdentifier: GRPCServerConnection] = [:]
        var finalStatus: GRPCStatus?
        var isSilent = false

        init(revision: Int64, connectionCount: TestServer.Counter) {
            self.revision = revision
            self.connectionCount = connectionCount
        }

        func connectionOpened(_ connection: GRPCServerConnection) {
            connectionCount.value.add(1, ordering: .relaxed)
            open[ObjectIdentifier(connection)] = connection
        }

        func connectionClosed(_ connection: GRPCServerConnection) {
            open[ObjectIdentifier(connection)] = nil
        }

        func requestStarted(
            _ stream: StreamID, _ head: RequestHead, on connection: GRPCServerConnection
        ) -> UInt64 { 0 }

        func messageReceived(
            _ stream: StreamID, tag: UInt64, _ message: [UInt8], isLast: Bool,
            on connection: GRPCServerConnection
        ) {
            if isSilent { return }
            if let finalStatus {
                isSilent = true
                return connection.finish(stream, finalStatus)
            }
            var response = Etcd.RangeResponse()
            response.header.revision = revision
            connection.sendUnary(stream, KVClient.encode(response))
        }

        func requestEnded(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
        func streamCancelled(
            _ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection
        ) {}
        func streamDrained(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
        func readBatchComplete(on connection: GRPCServerConnection) {}
        func connectionFailed(_ connection: GRPCServerConnection, _ error: HTTP2ConnectionError) {}
    }

    final class Counter: Sendable {
        let value = Atomic<Int>(0)
    }

    private let loop: any EventLoop
    private let service: NIOLoopBound<Service>
    private let listener: any Channel
    private let counter = Counter()

    var endpoint: String { "127.0.0.1:\(listener.localAddress?.port ?? 0)" }
    var connectionCount: Int { counter.value.load(ordering: .relaxed) }

    init(revision: Int64, port: Int = 0) async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let counter = self.counter
        let service = try await loop.submit {
            NIOLoopBound(
                Service(revision: revision, connectionCount: counter), eventLoop: loop)
        }.get()
        self.loop = loop
        self.service = service
        listener = try await ServerBootstrap(group: loop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        GRPCServerHandler(service: service.value))
                }
            }
            .bind(host: "127.0.0.1", port: port).get()
    }

    var port: Int { listener.localAddress?.port ?? 0 }

    /// Closes every connection, like a server that shuts down.
    func dropConnections() async throws {
        try await loop.submit { [service] in
            for connection in service.value.open.values { connection.close() }
        }.get()
    }

    /// Fails the next request, and responds to none after it.
    func fallSilent(after status: GRPCStatus) async throws {
        try await loop.submit { [service] in service.value.finalStatus = status }.get()
    }

    func stop() async throws {
        try await listener.close()
        try await dropConnections()
    }
}

@Suite("Connection pool")
struct ConnectionPoolTests {
    private func client(_ servers: TestServer...) throws -> KVClient {
        let endpoints = servers.map(\.endpoint).joined(separator: ",")
        return KVClient(KVClientConfiguration(endpoints: try Endpoint.list(endpoints)))
    }

    private func revision(_ client: KVClient) async throws -> Int64 {
        try await client.range(.keys(.key([1]))).header.revision
    }

    @Test(
        "a write moves on only if it was not executed, and the next one in any case",
        arguments: [
            ("there is no connection available", true), (EtcdError.noLeader.message, true),
            (EtcdError.timeoutDueToLeaderFailure.message, false),
        ])
    func sentAway(message: String, isRetried: Bool) async throws {
        let first: TestServer = try await TestServer(revision: 1)
        let second: TestServer = try await TestServer(revision: 2)
        let client: KVClient = try client(first, second)
        try await first.fallSilent(after: GRPCStatus(.unavailable, message))
        let revision: Int64? = try? await client.put([1], [2]).header.revision
        #expect(revision == (isRetried ? 2 : nil))
        #expect(try await client.put([1], [2]).header.revision == 2)
        await client.shutdown()
        for server in [first, second] { try await server.stop() }
    }

    @Test("concurrent requests share one connection, and other endpoints are not dialed")
    func shared() async throws {
        let first = try await TestServer(revision: 1)
        let second = try await TestServer(revision: 2)
        let client = try client(first, second)
        try await withThrowingTaskGroup(of: Int64.self) { group in
            for _ in 0..<50 { group.addTask { try await revision(client) } }
            for try await revision in group { #expect(revision == 1) }
        }
        #expect(first.connectionCount == 1)
        #expect(second.connectionCount == 0)
        await client.shutdown()
        try await first.stop()
        try await second.stop()
    }

    @Test("after a failover the client keeps using the new endpoint")
    func failover() async throws {
        let first = try await TestServer(revision: 1)
        let port = first.port
        let second = try await TestServer(revision: 2)
        let client = try client(first, second)
        #expect(try await revision(client) == 1)
        try await first.stop()
        #expect(try await revision(client) == 2)
        // The first endpoint is back, but stays unused while the second responds.
        let back = try await TestServer(revision: 3, port: port)
        for _ in 0..<5 { #expect(try await revision(client) == 2) }
        #expect(back.connectionCount == 0)
        #expect(second.connectionCount == 1)
        try await second.stop()
        #expect(try await revision(client) == 3)
        await client.shutdown()
        try await back.stop()
    }

    @Test("a broken connection is reopened at the same endpoint")
    func reconnect() async throws {
        let server = try await TestServer(revision: 1)
        let client = try client(server)
        #expect(try await revision(client) == 1)
        try await server.dropConnections()
        #expect(try await revision(client) == 1)
        #expect(server.connectionCount == 2)
        await client.shutdown()
        try await server.stop()
    }

    @Test("a retry that times out does not hide the rejection before it")
    func rejectionBeforeTimeout() async throws {
        let server = try await TestServer(revision: 1)
        let client = try client(server)
        #expect(try await revision(client) == 1)
        try await server.fallSilent(after: GRPCStatus(.unavailable, "fenced"))
        let error = await #expect(throws: KVClientError.self) { try await revision(client) }
        #expect(error?.kind == .refused(.unavailable) && error?.cause == "fenced")
        await client.shutdown()
        try await server.stop()
    }

    @Test("a client opens no connections after shutdown")
    func shutdown() async throws {
        let server = try await TestServer(revision: 1)
        let client = try client(server)
        #expect(try await revision(client) == 1)
        await client.shutdown()
        let error = await #expect(throws: KVClientError.self) { try await revision(client) }
        #expect(error?.description.contains("shut down") == true)
        #expect(server.connectionCount == 1)
        try await server.stop()
    }
}
