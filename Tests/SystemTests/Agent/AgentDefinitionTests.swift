import Foundation
import MartletProcessSupport
import Testing

@Suite("The agent's definitions", .needs(.curl), .serialized)
struct AgentDefinitionTests {
    @Test("definitions from the store survive a restart during an outage")
    func outage() async throws {
        let harness = try await AgentHarness()
        let port = try Ports.free(1)[0]
        try await harness.put("/agents/n1/ports/db", "{service: web, listen: \(port)}")
        try await harness.put("/agents/n1/services/web", "{name: Web, port: 80}")
        try harness.start()
        try await eventually("the proxy finds the service in any case: \(harness.log)") {
            try harness.get("/status?text").contains("to web: 0 connections, 1 instances")
        }
        try await harness.stop()
        harness.cluster.kill9(0)
        try harness.start()
        try await eventually("both are back: \(harness.log)") {
            let status = try harness.get("/status?text")
            return status.contains("\(port) to web") && status.contains("Web/n1")
        }
    }

    @Test("--once ignores wait, finds a key with a leading slash, and fails on a missing directory")
    func once() async throws {
        let harness = try await AgentHarness()
        try await harness.put("/app/greeting", "hello")
        try harness.write(
            """
            wait = "10m"
            template { contents = "{{key `/app/greeting`}}" destination = "../out" }
            """, to: "templates/a.hcl")
        func once(_ arguments: String...) throws -> (code: Int32, errors: String) {
            let result = try run(
                ProcessCluster.program("kvagent").path,
                [
                    "--once", "--endpoints", harness.cluster.endpoints, "--state",
                    harness.folder.appendingPathComponent("state").path,
                ] + arguments)
            return (result.code, result.errors)
        }
        let (config, typo) = (harness.folder.path, harness.folder.path + "/typo")
        #expect(try once("--config", config).code == 0 && harness.read("out") == "hello")
        for result in [
            try once("--config", typo), try once("--config", config, "--templates", typo),
        ] {
            #expect(
                result.code == 1 && result.errors.contains("typo: the directory does not exist"))
        }
    }
}
