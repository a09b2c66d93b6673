import MartletHTTP2
import Testing

@Suite("Requests as large as the flag allows", .serialized)
struct LargestRequestTests {
    private static let largest = 10 << 20

    @Test("maximum-size puts are accepted by every member and survive killing all members")
    func puts() async throws {
        let cluster = try await ProcessCluster.started(
            size: 3,
            extraArguments: ["--max-request-bytes=\(Self.largest)", ProcessCluster.slowElections])
        // The request's other fields take less than 100 bytes.
        let value = String(repeating: "x", count: Self.largest - 100)
        for (position, port) in cluster.clientPorts.enumerated() {
            let client = try await RawClient.connect(port: port)
            for round in 0..<2 { _ = try await client.put("k\(position)", value + "\(round)") }
            let error = await #expect(throws: GRPCCallError.self) {
                _ = try await client.put("k", value + String(repeating: "x", count: 100))
            }
            #expect(error?.status.message == "etcdserver: request is too large")
            await client.connection.close()
        }
        for position in 0..<3 { cluster.kill9(position) }
        try await cluster.startAllAndWait()
        var limits = HTTP2Limits()
        limits.maximumMessageBytes = 4 * Self.largest
        let client = try await RawClient.connect(port: cluster.clientPorts[0], limits: limits)
        let found = try await client.all(prefix: "k")
        #expect(found.count == 3)
        #expect(found.values.allSatisfy { $0 == value + "1" })
        await client.connection.close()
    }
}
