import Foundation
import MartletProcessSupport
import NIOCore
import Testing

@testable import KVServer

/// JSON gateway clients that are slow, numerous or disconnected.
@Suite("The JSON gateway under load", .serialized)
struct GatewayLoadTests {
    private static let valueBytes = 100_000

    private static func load(_ client: RawClient, puts: Int) async throws {
        try await concurrently(0..<puts, width: 16) { number in
            try await client.put("big", bytes: [UInt8](repeating: 7, count: valueBytes))
        }
    }

    private static func openSockets(_ cluster: ProcessCluster) throws -> Int {
        let folder = "/proc/\(try cluster.processIdentifier(0))/fd"
        return try FileManager.default.contentsOfDirectory(atPath: folder).filter { name in
            // A descriptor may have been closed since the listing.
            let target = try? FileManager.default.destinationOfSymbolicLink(
                atPath: "\(folder)/\(name)")
            return target?.hasPrefix("socket:") ?? false
        }.count
    }

    @Test("slow watchers use little memory, and receive all events in order when they resume")
    func slowWatchers() async throws {
        let puts = 200
        let withoutWatchers: Int
        do {
            let cluster = try await ProcessCluster.started(size: 1)
            let client = try await cluster.connect()
            try await Self.load(client, puts: puts)
            withoutWatchers = try cluster.residentBytes(0)
        }
        let cluster = try await ProcessCluster.started(
            size: 1, extraArguments: [ProcessCluster.slowElections])
        let client = try await cluster.connect()
        var watchers: [GatewayClient] = []
        for _ in 0..<4 {
            let watcher = try await GatewayClient.connect(port: cluster.clientPorts[0])
            try await watcher.send(
                "/v3/watch", "{\"create_request\":{\"key\":\"\(base64("big"))\"}}")
            #expect(try await watcher.status() == 200)
            #expect(try await watcher.result()["created"] as? Bool == true)
            try await watcher.channel.setOption(.autoRead, value: false).get()
            watchers.append(watcher)
        }
        let first = try await client.put("other", bytes: []) + 1
        try await Self.load(client, puts: puts)
        let resident = try cluster.residentBytes(0)
        #expect(
            resident < withoutWatchers + 40 << 20,
            "\(resident >> 20) MiB with slow watchers, \(withoutWatchers >> 20) MiB without")
        // 27 MB of text each.
        for watcher in watchers[..<2] {
            try await watcher.channel.setOption(.autoRead, value: true).get()
            var next = first
            while next < first + Int64(puts) {
                for event in try await watcher.result()["events"] as? [GatewayClient.Object] ?? [] {
                    let pair = try #require(event["kv"] as? GatewayClient.Object)
                    try #require(pair["mod_revision"] as? String == "\(next)")
                    next += 1
                }
            }
        }
        for watcher in watchers { await watcher.close() }
    }

    @Test("a range too large for the event loop is correct, and is streamed at the reader's pace")
    func largeRange() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        try await concurrently(0..<400, width: 16) { number in
            try await client.put(
                "key/\(1_000 + number)", bytes: [UInt8](repeating: 7, count: 50_000))
        }
        let before = try cluster.residentBytes(0)
        let range = """
            {"key":"\(base64("key/"))","range_end":"\(base64("key0"))","sort_order":"DESCEND"}
            """
        let reader = try await GatewayClient.connect(port: cluster.clientPorts[0])
        try await reader.channel.setOption(.autoRead, value: false).get()
        try await reader.send("/v3/kv/range", range)
        // Other clients are served meanwhile, and the response is not buffered.
        for _ in 0..<200 { _ = try await client.put("other", "x") }
        #expect(try cluster.residentBytes(0) < before + 16 << 20)
        try await reader.channel.setOption(.autoRead, value: true).get()
        #expect(try await reader.status() == 200)
        let response = try await reader.body()
        let keys = try #require(response["kvs"] as? [GatewayClient.Object]).map {
            $0["key"] as? String
        }
        #expect(keys == (1_000..<1_400).reversed().map { base64("key/\($0)") })
        #expect(response["count"] as? String == "400" && response["more"] == nil)
        await reader.close()
    }

    @Test("pipelined requests of a stalled client are not buffered") func pipelined()
        async throws
    {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        try await concurrently(0..<2, width: 2) { number in
            try await client.put("key/\(number)", bytes: [UInt8](repeating: 7, count: 100_000))
        }
        let before = try cluster.residentBytes(0)
        let range = "{\"key\":\"\(base64("key/"))\",\"range_end\":\"\(base64("key0"))\"}"
        let reader = try await GatewayClient.connect(port: cluster.clientPorts[0])
        try await reader.channel.setOption(.autoRead, value: false).get()
        let count = 120
        for _ in 0..<count { try await reader.send("/v3/kv/range", range) }
        for _ in 0..<200 { _ = try await client.put("other", "x") }
        // All responses together have 32 MB.
        #expect(try cluster.residentBytes(0) < before + 12 << 20)
        try await reader.channel.setOption(.autoRead, value: true).get()
        for _ in 0..<count {
            #expect(try await reader.status() == 200)
            #expect(try await reader.body()["count"] as? String == "2")
        }
        await reader.close()
    }

    @Test("the socket of an idle watch is closed as soon as its client disconnects") func leavers()
        async throws
    {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        // Wait for a response, so that the count includes this client's own socket.
        _ = try await client.put("a", "0")
        let before = try Self.openSockets(cluster)
        for _ in 0..<50 {
            let watcher = try await GatewayClient.connect(port: cluster.clientPorts[0])
            try await watcher.send("/v3/watch", "{\"create_request\":{\"key\":\"YQ==\"}}")
            #expect(try await watcher.status() == 200)
            await watcher.close()
        }
        try await eventually("the connections are closed") {
            try Self.openSockets(cluster) <= before
        }
        _ = try await client.put("a", "1")
    }

    @Test("a thousand idle connections and an oversized body do not affect other clients")
    func idlersAndEndlessBodies() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let before = try cluster.residentBytes(0)
        var idlers: [GatewayClient] = []
        for number in 0..<1_000 {
            let idleClient = try await GatewayClient.connect(port: cluster.clientPorts[0])
            // Some connections have a partial request, and some a completed one.
            if number % 3 == 0 {
                try await idleClient.send("/v3/kv/put", "{\"key\":\"", announcing: 1_000)
            }
            if number % 3 == 1 {
                #expect(
                    try await idleClient.call("/v3/kv/range", "{\"key\":\"YQ==\"}").status == 200)
            }
            idlers.append(idleClient)
        }
        let each = (try cluster.residentBytes(0) - before) / idlers.count
        #expect(each < 40 << 10, "\(each) bytes a connection")
        let endless = try await GatewayClient.connect(port: cluster.clientPorts[0])
        try await endless.send("/v3/kv/put", "{", announcing: 1 << 40)
        #expect(try await endless.status() == 413)
        #expect(try await endless.body()["code"] as? Int == 3)
        _ = try await client.put("a", "1")
        for idleClient in idlers { await idleClient.close() }
    }
}
