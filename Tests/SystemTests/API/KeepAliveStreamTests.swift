import EtcdMessages
import EtcdWire
import MartletHTTP2
import Testing

/// Keep-alive streams that are half-closed or cancelled with many renewals in flight.
@Suite("Keep-alive streams", .serialized)
struct KeepAliveStreamTests {
    private static let renewals = 500
    private static let seconds: Int64 = 600

    private static func open(_ client: RawClient, renewing lease: Int64) async throws
        -> GRPCClientStream
    {
        let stream = client.connection.openStream(GRPCRequest(path: RPCMethod.leaseKeepAlive.path))
        var request = Etcdserverpb_LeaseKeepAliveRequest()
        request.id = lease
        let message: [UInt8] = try request.serializedBytes()
        for _ in 0..<renewals { try await stream.send(message) }
        return stream
    }

    private static func expectAnswers(_ stream: GRPCClientStream, of lease: Int64) async throws {
        for _ in 0..<renewals {
            let response = try Etcdserverpb_LeaseKeepAliveResponse(
                serializedBytes: try #require(try await stream.receive()))
            #expect(response.id == lease)
            #expect(response.ttl == seconds)
        }
    }

    /// Runs `body` against each of three members, with a new lease each time.
    private static func atEachMember(
        _ body: (RawClient, _ lease: Int64) async throws -> Void
    ) async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        for port in cluster.clientPorts {
            let client = try await RawClient.connect(port: port)
            try await body(client, try await client.grantLease(seconds: seconds))
            await client.connection.close()
        }
    }

    @Test("a half-closed stream receives all responses and then ends, at every member")
    func saidAll() async throws {
        try await Self.atEachMember { client, lease in
            let stream = try await Self.open(client, renewing: lease)
            stream.finishSending()
            try await Self.expectAnswers(stream, of: lease)
            #expect(try await stream.receive() == nil)
        }
    }

    @Test("cancelling a stream does not affect other streams of its connection")
    func givenUp() async throws {
        try await Self.atEachMember { client, lease in
            let lost = try await Self.open(client, renewing: lease)
            let kept = try await Self.open(client, renewing: lease)
            lost.cancel()
            try await Self.expectAnswers(kept, of: lease)
            kept.finishSending()
            #expect(try await kept.receive() == nil)
            #expect(try await client.put("k", "v") > 0)
        }
    }

    @Test("renewing an unknown lease returns TTL 0, and the stream stays open") func gone()
        async throws
    {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let stream = client.connection.openStream(GRPCRequest(path: RPCMethod.leaseKeepAlive.path))
        let lease = try await client.grantLease(seconds: Self.seconds)
        for (id, seconds) in [(lease + 1, 0), (lease, Self.seconds)] {
            var request = Etcdserverpb_LeaseKeepAliveRequest()
            request.id = id
            try await stream.send(try request.serializedBytes())
            let response = try Etcdserverpb_LeaseKeepAliveResponse(
                serializedBytes: try #require(try await stream.receive()))
            #expect(response.id == id)
            #expect(response.ttl == seconds)
        }
        stream.finishSending()
        #expect(try await stream.receive() == nil)
        await client.connection.close()
    }
}
