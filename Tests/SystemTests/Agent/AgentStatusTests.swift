import Foundation
import MartletProcessSupport
import Testing

@Suite("kvagent status")
struct AgentStatusTests {
    private func status(
        _ port: Int, _ arguments: String...
    ) throws -> (output: String, errors: String, code: Int32) {
        try run(
            ProcessCluster.program("kvagent").path,
            ["status", "--http", "127.0.0.1:\(port)"] + arguments)
    }

    @Test("it prints the agent's status, and fails for any other address")
    func addresses() async throws {
        let harness = try await AgentHarness()
        let stopped = try status(harness.httpPort)
        #expect(stopped.code == 1 && stopped.errors.contains("Connection refused; start it"))

        try harness.start(node: "first")
        try await eventually("it runs") { harness.log.contains("agent started") }
        let text = try status(harness.httpPort)
        #expect(text.code == 0 && text.output.contains("first"), "\(text)")
        let json = try status(harness.httpPort, "--json")
        let object = try JSONSerialization.jsonObject(with: Data(json.output.utf8))
        #expect((object as? [String: Any])?["node"] as? String == "first", "\(json)")

        let member = try status(harness.cluster.clientPorts[0])
        #expect(member.code == 1 && member.output.isEmpty, "\(member)")
        #expect(member.errors.contains("status 404"), "\(member)")

        harness.agent?.send(SIGSTOP)
        let frozen = try status(harness.httpPort)
        #expect(frozen.code == 1 && frozen.errors.contains("no response within 5s"), "\(frozen)")
    }
}
