import Foundation
import MartletProcessSupport
import Testing

@Suite("The agent keeps secrets and keeps running", .serialized)
struct AgentSafetyTests {
    @Test(
        "a failing template, check or reload shows no value in /status, the log or the store",
        .needs(.curl))
    func secrets() async throws {
        let harness = try await AgentHarness()
        try await harness.put("secret/pin", "4711-hush")
        try harness.write(
            """
            templates:
            - {contents: '{{key "secret/pin" | parseInt}}', destination: ../a}
            - {contents: '{{key "secret/pin"}}', destination: ../b, check: 'cat {{.src}}; exit 3'}
            - contents: '{{key "secret/pin"}}'
              destination: ../c
              command: cat \(harness.folder.path)/c; exit 4
            """, to: "templates/t.yaml")
        try harness.start("--report-stderr")
        try await eventually("all three fail: \(harness.log)") {
            let status = try harness.get("/status?text")
            return ["parseInt", "code 3; output", "code 4; output"].allSatisfy {
                status.contains("\($0): <redacted>")
            }
        }
        try await eventually("the store has the report") {
            try await harness.stored("martlet/").values.contains { $0.contains("redacted") }
        }
        let stored = try await harness.stored("martlet/")
        for text in [try harness.get("/status"), harness.log, "\(stored)"] {
            #expect(!text.contains("hush"))
        }
    }

    @Test("SIGHUP does not stop the agent")
    func hangup() async throws {
        let harness = try await AgentHarness()
        try harness.start()
        try await eventually("it runs") { harness.log.contains("agent started") }
        harness.agent?.send(SIGHUP)
        try await eventually("it logs the signal") { harness.log.contains("SIGHUP") }
        try await harness.stop()
    }
}
