import EtcdWire
import MartletHTTP2
import MartletProcessSupport
import NIOCore
import Testing

/// Requests with a `grpc-timeout` that the server enforces.
@Suite("A client's deadline", .serialized, .failsOnHang)
struct ClientDeadlineTests {
    private static let timeout = "700m"

    /// Sets the deadline only in the metadata, so that the client cannot time out first.
    private func call(
        _ client: RawClient, _ method: RPCMethod, _ message: [UInt8]
    ) async throws -> (error: GRPCCallError?, time: Duration) {
        let start = ContinuousClock.now
        let error = await #expect(throws: GRPCCallError.self) {
            _ = try await client.connection.unary(
                GRPCRequest(
                    path: method.path, metadata: [("grpc-timeout", Self.timeout)]), message)
        }
        return (error, ContinuousClock.now - start)
    }

    @Test(
        "a member without a quorum fails a request at its deadline, with etcd's error and the reason"
    )
    func withoutMajority() async throws {
        // The member's own request timeout grows with the election timeout.
        let cluster = try ProcessCluster(
            size: 3,
            extraArguments: [ProcessCluster.withoutWaiting, ProcessCluster.withoutElectionTimeout])
        try cluster.start(0)
        var client: RawClient?
        while client == nil {
            client = try? await cluster.connect()
            // Poll, because there is no signal when a process starts listening.
            if client == nil { try await Task.sleep(for: .milliseconds(20)) }
            try #require(cluster.isRunning(0), "\(cluster.log(0))")
        }
        let member = try #require(client)
        var range = RangeRequest()
        range.key = Array("k".utf8)[...]
        var message: [UInt8] = []
        range.encode(into: &message)
        let read = try await call(member, .range, message)
        #expect(read.error?.status.code == .deadlineExceeded)
        #expect(read.error?.status.message == "etcdserver: context deadline exceeded")
        let detail = read.error?.trailers.first { $0.name == "martlet-detail" }
        #expect(detail?.value.contains("needs a leader") == true)
        #expect(read.time >= .milliseconds(600))

        var put = PutRequest()
        put.key = Array("k".utf8)[...]
        message.removeAll()
        put.encode(into: &message)
        let write = try await call(member, .put, message)
        // "no leader" guarantees that nothing was written.
        #expect(write.error?.status.message == "etcdserver: no leader")
        #expect(write.time >= .milliseconds(600))
        await member.connection.close()
    }
}
