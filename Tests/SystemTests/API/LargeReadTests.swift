import EtcdMessages
import EtcdWire
import Foundation
import MartletHTTP2
import MartletProcessSupport
import NIOCore
import NIOPosix
import Testing

/// Ranges whose responses are far larger than the memory that a member may use to serve them.
@Suite("Large range reads", .needs(.pythonClients), .serialized)
struct LargeReadTests {
    /// The response has 89 MB.
    private static let keys = 300_000
    /// The allowed growth of a member's memory during the reads.
    private static let allowedBytes = 64 << 20

    /// Runs a step of the Python client against a member.
    private static func script(
        _ mode: String, _ cluster: ProcessCluster, _ member: Int, keys: Int
    ) async throws {
        let arguments = [
            PythonScript.path("large_range.py"), mode, "\(cluster.clientPorts[member])", "\(keys)",
            cluster.directory.appendingPathComponent("expected").path,
        ]
        // Detach, because waiting for the process blocks a thread.
        let result = try await Task.detached { try run(PythonScript.interpreter, arguments) }.value
        #expect(result.output == "ok\n", "\(mode): \(result.errors)")
    }

    private static func loaded(size: Int, keys: Int) async throws -> ProcessCluster {
        let cluster = try await ProcessCluster.started(
            size: size, extraArguments: ["--max-txn-ops", "4000"])
        try await script("load", cluster, 0, keys: keys)
        return cluster
    }

    /// Samples the resident size, because the kernel's own peak includes the initial load.
    private static func peakBytes(of process: Int32, until stop: StopFlag) async throws -> Int {
        var peak = 0
        while !stop.isSet {
            peak = max(peak, try ProcessCluster.residentBytes(of: process))
            try await Task.sleep(for: .milliseconds(5))
        }
        return peak
    }

    @Test(
        "a range of 300,000 keys is exact, uses little memory and makes no put fail",
        .needs(.curl))
    func whole() async throws {
        let cluster = try await Self.loaded(size: 1, keys: Self.keys)
        let client = try await cluster.connect()
        let before = try cluster.residentBytes(0)
        let stop = StopFlag()
        async let probed: Void = client.probe(until: stop)
        let process = try cluster.processIdentifier(0)
        async let watched = Self.peakBytes(of: process, until: stop)
        try await Self.script("read", cluster, 0, keys: Self.keys)
        stop.set()
        let (_, peak) = try await (probed, watched)
        #expect(
            peak < before + Self.allowedBytes,
            "\(before >> 20) MiB before, \(peak >> 20) MiB meanwhile")
        await client.connection.close()
    }

    // MARK: - Slow clients

    /// The response has 3 MB, and the stream's window is 64 KiB.
    private static let fewerKeys = 10_000
    private static let streamsPerClient = 50

    /// A client that accepts large messages but has a small flow-control window.
    private static func patientClient(_ cluster: ProcessCluster, _ member: Int) async throws
        -> RawClient
    {
        var limits = HTTP2Limits()
        limits.maximumMessageBytes = 1 << 30
        limits.maximumAssemblyBytes = 1 << 30
        limits.streamReceiveWindowBytes = 65_535
        limits.connectionReceiveWindowBytes = 1 << 20
        let client = try await RawClient.connect(port: cluster.clientPorts[member], limits: limits)
        // Wait until the connection is established.
        _ = try await client.status()
        return client
    }

    private static func request() -> [UInt8] {
        var request = RangeRequest()
        request.key = Array("large/".utf8)[...]
        request.rangeEnd = Array("large0".utf8)[...]
        var message: [UInt8] = []
        request.encode(into: &message)
        return message
    }

    /// Requests all keys without waiting for the response.
    private static func ask(_ client: RawClient) async throws -> GRPCClientStream {
        let stream = client.connection.openStream(
            GRPCRequest(path: RPCMethod.range.path, timeoutNanoseconds: hangLimitNanoseconds))
        try await stream.send(request())
        stream.finishSending()
        return stream
    }

    private static func setReading(_ client: RawClient, _ reads: Bool) async throws {
        try await client.connection.channel.setOption(.autoRead, value: reads).get()
    }

    private static func expectEverything(
        _ stream: GRPCClientStream, first: String = "00000000"
    ) async throws {
        let bytes = try #require(try await stream.receive())
        let response = try Etcdserverpb_RangeResponse(serializedBytes: bytes)
        #expect(response.count == Int64(fewerKeys))
        #expect(response.kvs.count == fewerKeys)
        #expect(response.kvs.first?.key == Data("large/000000".utf8))
        #expect(response.kvs.first?.value.prefix(8) == Data(first.utf8))
        #expect(response.kvs.last?.key == Data("large/009999".utf8))
        let end = try await stream.receive()
        #expect(end == nil)
    }

    @Test("many stalled readers hold little memory, and their ranges complete when they resume")
    func slow() async throws {
        let cluster = try await Self.loaded(size: 1, keys: Self.fewerKeys)
        let quick = try await Self.patientClient(cluster, 0)
        let before = try cluster.residentBytes(0)
        var clients: [RawClient] = []
        var streams: [[GRPCClientStream]] = []
        for _ in 0..<3 {
            let client = try await Self.patientClient(cluster, 0)
            try await Self.setReading(client, false)
            clients.append(client)
            streams.append([])
            for _ in 0..<Self.streamsPerClient {
                streams[streams.count - 1].append(try await Self.ask(client))
            }
        }
        // Ranges are served round robin, so when this one completes the stalled ones have filled
        // their windows.
        try await Self.expectEverything(try await Self.ask(quick))
        let stalled = try cluster.residentBytes(0)
        #expect(
            stalled < before + Self.allowedBytes,
            "\(before >> 20) MiB before, \(stalled >> 20) MiB with \(3 * Self.streamsPerClient)")

        // The stalled readers must see the revision at which their requests started.
        _ = try await quick.put("large/000000", "new")
        try await Self.setReading(clients[0], true)
        for stream in streams[0] { try await Self.expectEverything(stream) }
        await clients[1].connection.close()
        for stream in streams[1] {
            await #expect(throws: GRPCCallError.self) { try await stream.receive() }
        }
        try await Self.setReading(clients[2], true)
        for stream in streams[2].dropFirst() { stream.cancel() }
        try await Self.expectEverything(streams[2][0])
        try await Self.expectEverything(try await Self.ask(quick), first: "new")
        for client in [quick, clients[0], clients[2]] { await client.connection.close() }
    }

    @Test("a member that shuts down finishes the ranges in progress")
    func shutdown() async throws {
        let cluster = try await Self.loaded(size: 3, keys: Self.fewerKeys)
        let client = try await Self.patientClient(cluster, 2)
        let stream = try await Self.ask(client)
        try await Self.expectEverything(stream)
        try await Self.setReading(client, false)
        let slow = try await Self.ask(client)
        // A later range on the same member: once it completes, the slow one has started.
        let other = try await Self.patientClient(cluster, 2)
        try await Self.expectEverything(try await Self.ask(other))
        kill(try cluster.processIdentifier(2), SIGTERM)
        try await Self.setReading(client, true)
        try await Self.expectEverything(slow)
        #expect(try await cluster.exitCode(2) == 0)
        for client in [client, other] { await client.connection.close() }
    }
}
