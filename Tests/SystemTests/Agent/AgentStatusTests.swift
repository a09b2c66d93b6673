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

    @Test("a reload in progress is no failure, but a reload that has failed is")
    func reload() async throws {
        let harness = try await AgentHarness()
        let gate = harness.folder.path + "/gate"
        try harness.write(
            """
            template:
              contents: text
              destination: \(harness.folder.path)/out
              command: until test -e \(gate); do sleep 0.1; done; false
              command_timeout: 10m
            """, to: "templates/out.yaml")
        try harness.start()
        try await eventually("the reload runs") {
            try status(harness.httpPort).output.contains("waiting for the reload command")
        }
        #expect(try status(harness.httpPort).code == 0)
        try harness.write("", to: "gate")
        try await eventually("the reload fails") { try status(harness.httpPort).code == 1 }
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
