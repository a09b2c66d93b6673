import EtcdWire
import MartletHTTP2
import NIOCore
import Testing

/// A revision whose watch message is sent in several steps.
@Suite("Watches of a large revision", .serialized)
struct LargeRevisionTests {
    private static let keys = 6_000

    /// A member with 12 MB of keys under `k/`.
    private static func filled() async throws -> (ProcessCluster, RawClient) {
        let cluster = try await ProcessCluster.started(size: 1)
        var limits = HTTP2Limits()
        (limits.maximumMessageBytes, limits.maximumAssemblyBytes) = (1 << 30, 1 << 30)
        let client = try await RawClient.connect(port: cluster.clientPorts[0], limits: limits)
        try await concurrently(0..<keys, width: 64) { try await client.put(key($0), bytes: []) }
        return (cluster, client)
    }

    private static func key(_ number: Int) -> String {
        "k/\(10_000 + number)" + String(repeating: "x", count: 2_000)
    }

    private static func deleteAll(_ client: RawClient) async throws {
        var request = DeleteRangeRequest()
        (request.key, request.rangeEnd) = (Array("k/".utf8)[...], RawClient.end(ofPrefix: "k/"))
        var message: [UInt8] = []
        request.encode(into: &message)
        _ = try await client.call(.deleteRange, message)
    }

    @Test(
        "gRPC and JSON watchers receive a large revision in one message, before the next revision")
    func whole() async throws {
        let (cluster, client) = try await Self.filled()
        let stream = try await client.watch("k/", isPrefix: true, count: 2)
        let json = try await GatewayClient.connect(port: cluster.clientPorts[0])
        try await json.send(
            "/v3/watch",
            #"{"create_request":{"key":"\#(base64("k/"))","range_end":"\#(base64("k0"))"}}"#)
        #expect(try await json.status() == 200)
        #expect(try await json.result()["created"] as? Bool == true)
        try await Self.deleteAll(client)
        try await client.put("k/next", bytes: [])

        let deleted = (0..<Self.keys).map(Self.key)
        var messages: [Int64: [[String]]] = [:]
        for _ in 0..<4 {
            let response = try await stream.answer()
            messages[response.watchID, default: []].append(
                response.events.map { String(decoding: $0.kv.key, as: UTF8.self) })
        }
        let isRight = messages == [0: [deleted, ["k/next"]], 1: [deleted, ["k/next"]]]
        #expect(isRight)
        for keys in [deleted, ["k/next"]] {
            let events = try await json.result()["events"] as? [GatewayClient.Object] ?? []
            let got = events.map { ($0["kv"] as? GatewayClient.Object)?["key"] as? String }
            let isEqual = got == keys.map { base64($0) }
            #expect(isEqual)
        }
        await json.close()
        await client.connection.close()
    }

    @Test("a member that shuts down in the middle of a large message exits cleanly")
    func stopped() async throws {
        let (cluster, client) = try await Self.filled()
        let stalled = try await cluster.connect()
        let stream = try await stalled.watch("k/", isPrefix: true)
        try await stalled.connection.channel.setOption(.autoRead, value: false).get()
        let reader = try await client.watch("k/", isPrefix: true)
        try await Self.deleteAll(client)
        // Both messages started together, and the stalled one does not fit in the socket buffers.
        #expect(try await reader.answer().events.count == Self.keys)
        #expect(cluster.terminate(0) == 0, "\(cluster.log(0))")
        stream.cancel()
        for client in [client, stalled] { await client.connection.close() }
    }
}
