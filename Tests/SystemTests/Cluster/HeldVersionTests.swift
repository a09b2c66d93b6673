import Foundation
import MartletProcessSupport
import Testing

/// `--max-cluster-version`. `Scripts/upgrade-test.sh` tests the rollback with real releases.
@Suite("Holding the cluster version", .serialized, .needs(.curl))
struct HeldVersionTests {
    @Test("one member's limit holds the version under every leader, until it is removed")
    func holdAndFinalize() async throws {
        let cluster = try ProcessCluster(size: 3)
        func kvctl(_ arguments: String...) throws -> String {
            let result = try run(
                ProcessCluster.program("kvctl").path,
                arguments + ["--endpoints", cluster.endpoints])
            return result.output + result.errors
        }
        func versions() throws -> Set<String> {
            Set(
                try cluster.clientPorts.map { port in
                    let metrics = try ProcessCluster.probe(port, "/metrics").body
                    return String(
                        metrics.firstMatch(of: /\nmartlet_cluster_version (\d+)/)?.1 ?? "")
                })
        }
        func restartFirst(_ flags: [String]) async throws {
            _ = cluster.terminate(0)
            try cluster.start(0, cluster.arguments(0) + flags)
            try await cluster.waitUntilServing()
        }
        try cluster.start(0, cluster.arguments(0) + ["--max-cluster-version", "4"])
        for member in 1...2 { try cluster.start(member) }
        try await cluster.waitUntilServing()
        try await eventually("the version reaches the limit") { try versions() == ["4"] }
        for line in try kvctl("member", "list").split(separator: "\n") {
            _ = try kvctl("move-leader", String(line.prefix { $0 != "," }))
            #expect(try kvctl("history", "purge", "k").contains("--max-cluster-version 4"))
            #expect(try versions() == ["4"])
        }
        #expect(try kvctl("doctor").contains("keeps it at or below 4"))
        func toggleAuthentication() throws -> String {
            try kvctl("auth", "enable") + kvctl("auth", "disable", "--user", "root:secret")
        }
        _ = try kvctl("user", "add", "root:secret")
        #expect(try toggleAuthentication().contains("needs cluster version 7, but it is 4"))

        try await restartFirst([])
        try await eventually("the version rises") { try versions().isDisjoint(with: ["4", ""]) }
        #expect(try toggleAuthentication() == "Authentication Enabled\nAuthentication Disabled\n")
        // A limit below the version must not lock the member out.
        try await restartFirst(["--max-cluster-version", "4"])
        #expect(try kvctl("put", "k", "v") == "OK\n")
        #expect(try kvctl("doctor").contains("too late for a rollback"))
    }
}
