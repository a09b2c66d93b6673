import EtcdMessages
import EtcdWire
import Foundation
import KVClient
import MartletHTTP2
import MartletProcessSupport
import Testing

/// `KV.RangeStream`, and the client's reads of large ranges.
@Suite("Streamed ranges", .serialized)
struct RangeStreamTests {
    private static let keys = (0..<3_000).map { "p/\(10_000 + $0)" }

    /// Writes 6 MB under `p/`.
    private func load(_ cluster: ProcessCluster) async throws -> KVClient {
        let client = try cluster.makeClient()
        for start in stride(from: 0, to: Self.keys.count, by: 100) {
            let puts = Self.keys[start..<start + 100].map {
                KVTransaction.Operation.put($0, String(repeating: $0, count: 300))
            }
            _ = try await client.commit(KVTransaction(then: puts))
        }
        return client
    }

    private func stream(_ request: Etcd.RangeRequest, port: Int) async throws -> [Etcd
        .RangeResponse]
    {
        let client = try await RawClient.connect(port: port)
        let call = client.connection.openStream(GRPCRequest(path: RPCMethod.rangeStream.path))
        try await call.send(try request.serializedBytes())
        call.finishSending()
        var parts: [Etcd.RangeResponse] = []
        for try await message in call {
            parts.append(
                try Etcdserverpb_RangeStreamResponse(serializedBytes: message).rangeResponse)
        }
        await client.connection.close()
        return parts
    }

    @Test("the messages merge into the response of Range, and only the last has its header")
    func merged() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await load(cluster)
        _ = try await client.commit(KVTransaction(then: [.delete(.prefix("p/105"))]))
        _ = try await client.commit(KVTransaction(then: [.put("p/10001", "the newest")]))
        let options: [(inout Etcd.RangeRequest) -> Void] =
            [
                { _ in }, { $0.keysOnly = true }, { $0.countOnly = true }, { $0.revision = 20 },
                { ($0.sortOrder, $0.serializable) = (.ascend, true) }, { $0.sortTarget = .mod },
                { ($0.sortTarget, $0.limit) = (.version, 1_000) },
                { ($0.sortTarget, $0.countOnly) = (.value, true) },
            ] + [1, 10, 11, 1_000, 2_900].map { limit in { $0.limit = limit } }
        for prefix in ["none/", "p/10000", "p/1000", "p/100", "p/"] {
            for option in options {
                var request = Etcd.RangeRequest.keys(.prefix(prefix))
                option(&request)
                let parts = try await stream(request, port: cluster.clientPorts[0])
                var merged = try #require(parts.last)
                merged.kvs = parts.flatMap(\.kvs)
                let isEqual = try await merged == client.range(request)
                #expect(isEqual, "\(request)")
                #expect(parts[0].kvs.count <= 10)
                for part in parts.dropLast() {
                    #expect(!part.hasHeader && !part.more && part.count == 0 && !part.kvs.isEmpty)
                    #expect(part.kvs.count < 200 || request.keysOnly)
                }
            }
        }
    }

    @Test(
        "a sort order or a revision filter is unimplemented, and other errors are those of Range",
        .needs(.etcdctl))
    func errors() async throws {
        let cluster = try await ProcessCluster.withUsers(size: 1)
        let cases: [((inout Etcd.RangeRequest) -> Void, GRPCStatusCode, String)] = [
            ({ $0.sortOrder = .descend }, .unimplemented, "custom sort orders"),
            ({ ($0.sortTarget, $0.sortOrder) = (.mod, .ascend) }, .unimplemented, "custom sort"),
            ({ $0.minModRevision = 1 }, .unimplemented, "revision filters"),
            ({ $0.key = Data() }, .invalidArgument, "key is not provided"),
            ({ _ in }, .invalidArgument, "user name is empty"),
        ]
        for (option, code, text) in cases {
            var request = Etcd.RangeRequest.keys(.prefix("/bob/"))
            option(&request)
            let error = await #expect(throws: GRPCCallError.self) {
                try await stream(request, port: cluster.clientPorts[0])
            }
            #expect(error?.status.code == code && error?.status.message.contains(text) == true)
        }
    }

    @Test("a scan streams one revision, and continues with pages if its member dies", .needs(.curl))
    func scan() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let client = try await load(cluster)
        var keys: [String] = []
        try await client.scan(.prefix("p/")) { keys += $0.map(\.keyText) }
        #expect(keys == Self.keys)
        let streamed = #"grpc_method="RangeStream",grpc_code="OK"} 1"#
        #expect(
            try ProcessCluster.probe(cluster.clientPorts[0], "/metrics").body.contains(streamed))

        keys = []
        try await client.scan(.prefix("p/")) { pairs in
            keys += pairs.map(\.keyText)
            guard keys.count > 100, cluster.isRunning(0) else { return }
            try await client.put("p/later", "x")
            cluster.kill9(0)
        }
        #expect(keys == Self.keys)
    }
}
