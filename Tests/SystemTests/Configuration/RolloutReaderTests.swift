import Configuration
import Foundation
import KVClient
import KVConfiguration
import KVRollouts
import MartletProcessSupport
import Testing

/// Rollouts to a Swift application and to the agent's templates.
@Suite("Rollout subscribers", .serialized)
struct RolloutReaderTests {
    @Test(
        "an application receives staged values, reports a failure, and reverts to the stable ones")
    func program() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.kvctl("put", "config/limit", "10")
        var options = KVConfigurationProvider.Options()
        options.subscriber = try Subscriber("web-1,tier=canary")
        let client = try harness.cluster.makeClient()
        let provider = try await KVConfigurationProvider(
            client, prefix: "config/", options: options)
        let other = try await KVConfigurationProvider(client, prefix: "config/")
        let following = [Task { try await provider.run() }, Task { try await other.run() }]
        let config = ConfigReader(provider: provider)
        #expect(config.int(forKey: "limit") == 10)

        _ = try harness.script("mkdir $DIR/new; printf 99 > $DIR/new/limit")
        let start = try harness.kvctl(
            "rollout", "start", "config", "--from", harness.path("new"), "--to", "tier=canary")
        #expect(start.code == 0, "\(start.errors)")
        try await eventually("the new value is read") { config.int(forKey: "limit") == 99 }
        #expect(ConfigReader(provider: other).int(forKey: "limit") == 10)
        #expect(try await config.fetchInt(forKey: "limit") == 99)
        #expect(try await ConfigReader(provider: other).fetchInt(forKey: "limit") == 10)

        try await provider.reportFailure("99 is more than this machine has")
        try await eventually("the old value is back") { config.int(forKey: "limit") == 10 }
        let status = try harness.kvctl("rollout", "status", "config").output
        #expect(status.contains("STOPPED") && status.contains("99 is more than this machine has"))
        for task in following {
            task.cancel()
            try await task.value
        }
        await client.shutdown()
    }

    @Test("the templates of targeted agents render the staged values")
    func templates() async throws {
        let harness = try await AgentHarness()
        try await harness.put("config/limit", "10")
        try harness.write("{{key \"config/limit\"}}", to: "templates/a.ctmpl")
        try harness.write(
            """
            template:
              source: a.ctmpl
              destination: ../limit
              command: "! grep -q 99 \(harness.folder.path)/limit"
            """, to: "templates/a.yaml")
        try harness.start("--labels", "tier=canary")
        try await eventually("\(harness.log)") { harness.read("limit") == "10" }

        func kvctl(_ arguments: String...) throws -> String {
            try run(
                ProcessCluster.program("kvctl").path, arguments,
                environment: ["MARTLET_ENDPOINTS": harness.cluster.endpoints]
            ).output
        }
        let new = harness.folder.appendingPathComponent("new")
        try FileManager.default.createDirectory(at: new, withIntermediateDirectories: true)
        try harness.write("20", to: "new/limit")
        _ = try kvctl("rollout", "start", "config", "--from", new.path, "--to", "tier=canary")
        try await eventually("it has the new value: \(harness.log)") {
            harness.read("limit") == "20"
        }
        try await eventually("the agent reports its status") {
            try kvctl("rollout", "status", "config").contains("n1")
        }
        _ = try kvctl("rollout", "abort", "config")
        try await eventually("it has the old value again") { harness.read("limit") == "10" }

        // A failed reload command is reported as a rollout failure.
        try harness.write("99", to: "new/limit")
        _ = try kvctl("rollout", "start", "config", "--from", new.path, "--to", "tier=canary")
        try await eventually("it is stopped: \(harness.log)") {
            try kvctl("rollout", "status", "config").contains("failed on n1")
        }
        try await eventually("it has the old value again") { harness.read("limit") == "10" }

        // Retrying the same values fails again, and they are not promoted.
        _ = try kvctl("rollout", "widen", "config", "--to", "tier=canary")
        try await eventually("it is stopped again: \(harness.log)") {
            try kvctl("rollout", "status", "config").contains("failed on n1")
        }
        #expect(try kvctl("rollout", "promote", "config", "--no-require-applied").isEmpty)
        #expect(try await harness.stored("config/")["config/limit"] == "10")
        _ = try kvctl("rollout", "abort", "config")
        try await eventually("the failure is cleared: \(harness.log)") {
            try !kvctl("rollout", "status", "config").contains("REFUSES")
        }
    }
}
