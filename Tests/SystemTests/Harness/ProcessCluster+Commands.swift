import Foundation
import KVClient
import MartletProcessSupport
import Testing

extension ProcessCluster {
    /// Opens a connection to one member.
    func connect(_ position: Int = 0) async throws -> RawClient {
        try await RawClient.connect(port: clientPorts[position])
    }

    /// A client of all members. It retries during an outage until `commandTimeout`.
    func makeClient(commandTimeout: Duration? = nil) throws -> KVClient {
        var configuration = KVClientConfiguration(endpoints: try Endpoint.list(endpoints))
        if let commandTimeout { configuration.commandTimeout = commandTimeout }
        return KVClient(configuration)
    }

    /// The position of the leader, once any election has ended.
    func leader() async throws -> Int {
        var leader: Int?
        try await eventually("a member leads") {
            for position in clientPorts.indices where leader == nil {
                let client = try await connect(position)
                let status = try await client.status()
                await client.connection.close()
                if status.leader == status.header.memberID { leader = position }
            }
            return leader != nil
        }
        return try #require(leader)
    }

    /// Stops a member with SIGTERM, and expects a leader to transfer its leadership first.
    func stopGracefully(_ position: Int) async throws {
        let client = try await connect(position)
        let status = try await client.status()
        await client.connection.close()
        #expect(terminate(position) == 0)
        guard status.leader == status.header.memberID else { return }
        // Without a transfer, the next term would begin only after the leader's exit.
        #expect(log(position).contains("term=\(status.raftTerm + 1)"), "\(log(position))")
    }

    /// Runs kvctl against one member, or against all.
    @discardableResult
    func control(
        _ arguments: String..., on position: Int? = nil
    ) throws -> (output: String, errors: String, code: Int32) {
        let target = position.map { "127.0.0.1:\(clientPorts[$0])" } ?? endpoints
        return try run(Self.program("kvctl").path, ["--endpoints", target] + arguments)
    }

    /// A GET request on loopback; the status is 0 without a response.
    static func probe(_ port: Int, _ path: String) throws -> (status: Int, body: String) {
        let url = "http://127.0.0.1:\(port)\(path)"
        let text = try run("curl", ["--noproxy", "*", "-s", "-w", "%{http_code}", url]).output
        return (Int(text.suffix(3)) ?? 0, String(text.dropLast(3)))
    }

    /// Waits until `/readyz` succeeds or, if `text` is given, fails with that text.
    func waitForReadiness(_ position: Int, saying text: String? = nil) async throws {
        try await eventually("\(text ?? "ready"): \(log(position))") {
            let (status, body) = try Self.probe(clientPorts[position], "/readyz")
            return text.map { status == 503 && body.contains($0) } ?? (status == 200)
        }
    }
}
