import EtcdMessages
import EtcdWire
import Foundation
import MartletHTTP2
import MartletProcessSupport
import Testing

/// The behaviour that etcd clients rely on during elections and restarts.
@Suite("Clients through elections and planned stops", .serialized)
struct ClientBehaviourTests {
    /// Opens a watch with the `hasleader` metadata, which fails if there is no leader.
    private static func watch(_ client: RawClient, _ key: String) async throws -> GRPCClientStream {
        let stream = client.connection.openStream(
            GRPCRequest(path: RPCMethod.watch.path, metadata: [("hasleader", "true")]))
        let request = Etcdserverpb_WatchRequest.with {
            $0.createRequest = .with { $0.key = Data(key.utf8) }
        }
        try await stream.send(try request.serializedBytes())
        return stream
    }

    @Test("existing and new require-leader watches survive an election")
    func election() async throws {
        // With this timeout, an election that waits for it would be noticeably slow.
        let cluster = try await ProcessCluster.started(
            size: 3, extraArguments: ["--election-timeout", "3000"])
        let leader = try await cluster.leader()
        let client = try await cluster.connect((leader + 1) % 3)
        let old = try await Self.watch(client, "k")
        _ = try #require(try await old.receive())
        cluster.kill9(leader)
        let new = try await Self.watch(client, "k")
        _ = try #require(try await new.receive())
        let revision = try await client.put("k", "v")
        for stream in [old, new] {
            let response = try Etcdserverpb_WatchResponse(
                serializedBytes: try #require(try await stream.receive()))
            #expect(response.events.first?.kv.modRevision == revision)
        }
        await client.connection.close()
    }

    @Test(
        "without a quorum, new require-leader watches fail after one election timeout and existing ones after three"
    )
    func lostMajority() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let leader = try await cluster.leader()
        let client = try await cluster.connect((leader + 1) % 3)
        let old = try await Self.watch(client, "k")
        _ = try #require(try await old.receive())
        let lost = ContinuousClock.now
        cluster.kill9(leader)
        cluster.kill9((leader + 2) % 3)
        try await eventually("a new watch is rejected") {
            do {
                // The rejection can arrive before the create request is sent.
                let new = try await Self.watch(client, "k")
                defer { new.cancel() }
                _ = try await new.receive()
                return false
            } catch let error as GRPCCallError {
                return error.status.message == "etcdserver: no leader"
            }
        }
        #expect(ContinuousClock.now - lost >= .seconds(1))
        let error = await #expect(throws: GRPCCallError.self) { _ = try await old.receive() }
        #expect(error?.status.message == "etcdserver: no leader")
        #expect(ContinuousClock.now - lost >= .seconds(3))
        await client.connection.close()
    }

    @Test("a graceful shutdown of the leader fails no write at another member")
    func plannedStop() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let leader = try await cluster.leader()
        let client = try await cluster.connect((leader + 1) % 3)
        let stopped = Task.detached { cluster.terminate(leader) }
        try await withThrowingTaskGroup(of: Int64.self) { group in
            // Use enough concurrency that some writes are in flight during the transfer.
            for number in 0..<64 {
                group.addTask {
                    var revision: Int64 = 0
                    for round in 0..<100 {
                        revision = try await client.put("k\(number)", "\(round)")
                    }
                    return revision
                }
            }
            for try await revision in group { #expect(revision > 0) }
        }
        #expect(await stopped.value == 0)
        await client.connection.close()
    }

    @Test(
        "END_STREAM can arrive in a separate frame after the message",
        arguments: [RPCMethod.authStatus, .checkValues, .range, .status, .leader])
    func separateEnd(method: RPCMethod) async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        // Not curl 7.88, which can drop a response that precedes its END_STREAM, also etcd's.
        let client = try await RawClient.connect(port: cluster.clientPorts[0])
        var together: GRPCStatus?
        var separately: GRPCStatus?
        do { _ = try await client.call(method, []) } catch { together = error.status }
        let stream = client.connection.openStream(
            GRPCRequest(path: method.path, timeoutNanoseconds: hangLimitNanoseconds))
        try await stream.send([])
        stream.finishSending()
        do { while try await stream.receive() != nil {} } catch { separately = error.status }
        #expect(separately == together)
        #expect((separately == nil) == ![.range, .leader].contains(method))
    }

    @Test("a read-only serializable transaction needs no leader")
    func serializableTransaction() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let client = try await cluster.connect()
        _ = try await client.put("k", "v")
        cluster.kill9(1)
        cluster.kill9(2)
        var txn = Etcdserverpb_TxnRequest()
        txn.success = [
            .with {
                $0.requestRange = .with {
                    $0.key = Data("k".utf8)
                    $0.serializable = true
                }
            }
        ]
        let response = try Etcdserverpb_TxnResponse(
            serializedBytes: try await client.call(.txn, try txn.serializedBytes()))
        #expect(response.responses.first?.responseRange.kvs.first?.value == Data("v".utf8))
        await client.connection.close()
    }
}
