import Foundation
import KVClient
import MartletProcessSupport
import Testing

/// A cluster and an agent whose files are in a test directory.
final class AgentHarness {
    let cluster: ProcessCluster
    let store: KVClient
    let folder: URL
    let httpPort: Int
    let dnsPort: Int
    private(set) var agent: BackgroundCommand?

    init(members: Int = 1) async throws {
        cluster = try await ProcessCluster.started(size: members)
        store = try cluster.makeClient()
        folder = cluster.directory.appendingPathComponent("agent")
        let ports = try Ports.free(2)
        (httpPort, dnsPort) = (ports[0], ports[1])
        for name in ["services", "templates", "ports"] {
            try FileManager.default.createDirectory(
                at: folder.appendingPathComponent(name), withIntermediateDirectories: true)
        }
    }

    /// Starts the agent, or starts it again.
    func start(_ arguments: String..., node: String = "n1") throws {
        agent = try BackgroundCommand(
            ProcessCluster.program("kvagent"),
            [
                "--config", folder.path, "--state", folder.appendingPathComponent("state").path,
                "--node", node, "--address", "127.0.0.1", "--http", "127.0.0.1:\(httpPort)",
                "--dns", "127.0.0.1:\(dnsPort)", "--endpoints", cluster.endpoints, "--ttl", "20s",
            ] + arguments, in: cluster.directory)
    }

    /// Stops the agent with SIGTERM, as systemd does, and waits for it to exit.
    func stop() async throws {
        let agent = try #require(agent)
        agent.send(SIGTERM)
        #expect(try await agent.exitCode() == 0, "\(agent.errors)")
    }

    func write(_ text: String, to name: String) throws {
        try text.write(to: folder.appendingPathComponent(name), atomically: true, encoding: .utf8)
    }

    func read(_ name: String) -> String {
        (try? String(contentsOf: folder.appendingPathComponent(name), encoding: .utf8)) ?? ""
    }

    var log: String { agent?.errors ?? "" }

    /// The body of the agent's HTTP response.
    func get(_ path: String) throws -> String {
        try run("curl", ["-s", "http://127.0.0.1:\(httpPort)\(path)"]).output
    }

    /// The values under a prefix, by key.
    func stored(_ prefix: String) async throws -> [String: String] {
        let pairs = try await store.range(.keys(.prefix(prefix))).kvs
        return Dictionary(uniqueKeysWithValues: pairs.map { ($0.keyText, $0.valueText) })
    }

    func put(_ key: String, _ value: String) async throws { try await store.put(key, value) }
}
