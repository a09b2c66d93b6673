import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

/// Disaster recovery: n0 and n1 are lost, the cluster is restored from n2, and they return.
@Suite("Fencing the source of a restore", .serialized)
struct FencingTests {
    private func disaster(_ flags: String...) async throws -> ProcessCluster {
        let cluster = try await ProcessCluster.started(size: 3)
        try #require(try cluster.control("put", "k", "old", on: 2).code == 0)
        for position in 0..<3 { cluster.kill9(position) }
        let directory = cluster.dataDirectory(2)
        try FileManager.default.moveItem(atPath: directory, toPath: directory + ".old")
        // The other initial member of the new cluster never starts.
        let members =
            "n2=http://127.0.0.1:\(cluster.peerPorts[2]),n9=http://127.0.0.1:\(cluster.clientPorts[2])"
        try restore(
            directory + ".old", to: directory,
            ["--name=n2", "--no-wait-for-majority", "--initial-cluster", members] + flags)
        try cluster.start(2)
        try await cluster.waitForReadiness(2)
        return cluster
    }

    private func restore(_ source: String, to directory: String, _ flags: [String]) throws {
        let result = try run(
            ProcessCluster.program("kvctl").path,
            ["snapshot", "restore", source, "--data-dir", directory] + flags)
        try #require(result.code == 0, "\(result.errors)")
    }

    private func waitForDoctor(
        _ cluster: ProcessCluster, on position: Int, _ condition: (String) -> Bool
    ) async throws {
        var output: String = ""
        try await eventually(output) {
            output = try cluster.control("doctor", on: position).output
            return condition(output)
        }
    }

    @Test(
        "returning members are fenced across restarts of both sides, until the fence is lifted",
        .needs(.curl))
    func fence() async throws {
        let cluster = try await disaster("--fence")
        try await waitForDoctor(cluster, on: 2) {
            $0.contains("n0 of the source cluster") && $0.contains("unreachable")
                && !$0.contains("n2 of the source cluster")
        }
        cluster.kill9(2)
        try cluster.start(2)
        for position in 0..<2 { try cluster.start(position) }
        for position in 0..<2 { try await cluster.waitForReadiness(position, saying: "fenced") }
        try await cluster.waitForReadiness(2)
        try await waitForDoctor(cluster, on: 2) {
            $0.contains("quorum") && !$0.contains("the fence")
        }
        #expect(try cluster.control("put", "k", "new", on: 2).code == 0)
        let advice = try cluster.control("doctor", on: 0).output
        #expect(advice.contains("To lift the fence") && !advice.contains("member replace"))
        let both = try cluster.control("doctor").output
        #expect(both.contains("is fenced, but its members still run"), "\(both)")
        #expect(
            both.contains("This stops n0, n1")
                && !both.contains("reaches no member of this cluster"))
        // The fenced members come first among the endpoints.
        let current = cluster.dataDirectory(2) + ".snap"
        #expect(try cluster.control("snapshot", "save", current).code == 0)
        let revision = try cluster.control("snapshot", "status", current).output.split(
            separator: ", ")[1]
        #expect(try #require(Int(revision)) > 1_000_000_000)

        for position in 0..<3 { cluster.kill9(position) }
        for position in 0..<2 { try cluster.start(position) }
        for position in 0..<2 { try await cluster.waitForReadiness(position, saying: "fenced") }
        #expect(try cluster.control("put", "k", "stale", on: 0).errors.contains("supersedes"))
        #expect(
            try cluster.control("get", "k", "--consistency=s", on: 1).errors.contains("supersedes"))
        #expect(try ProcessCluster.probe(cluster.clientPorts[0], "/livez").status == 200)
        let backup = cluster.dataDirectory(0) + ".snap"
        let refused = try cluster.control("snapshot", "save", backup)
        #expect(refused.code == 1 && refused.errors.contains("--allow-fenced"), "\(refused)")
        #expect(!FileManager.default.fileExists(atPath: backup))
        let forced = try cluster.control("snapshot", "save", backup, "--allow-fenced", on: 0)
        #expect(forced.code == 0 && forced.errors.contains("supersedes"), "\(forced)")

        // The restored cluster does not repeat a fence that was confirmed.
        try cluster.start(2)
        try await cluster.waitForReadiness(2)
        for position in 0..<2 {
            #expect(cluster.terminate(position) == 0)
            try FileManager.default.removeItem(atPath: cluster.dataDirectory(position) + "/fenced")
            try cluster.start(position)
        }
        try await cluster.waitForReadiness(0)
        #expect(try cluster.control("get", "k", on: 0).output == "k\nold\n")
    }

    @Test(
        "with --no-fence nothing is fenced, and doctor offers both remedies", .needs(.curl))
    func optIn() async throws {
        let cluster = try await disaster("--no-fence")
        for position in 0..<2 { try cluster.start(position) }
        try await cluster.waitForReadiness(0)
        #expect(try cluster.control("put", "k", "stranded", on: 0).code == 0)
        let advice = try cluster.control("doctor", on: 0)
        #expect(
            advice.code == 1 && advice.output.contains("two clusters claim"), "\(advice.output)")
        #expect(!advice.output.contains("member replace"))
        let both = try run(
            ProcessCluster.program("kvctl").path, ["doctor", "--endpoints", cluster.endpoints])
        #expect(both.output.contains("with 2 of 3 voters; cluster"), "\(both.output)")
        let stops = both.output.split(separator: "\n").filter { $0.contains("# stop kvserver") }
        #expect(
            stops.count == 2 && stops.allSatisfy { $0.contains("clients lose") }, "\(both.output)")
    }

    @Test("a backup fences a member that was added after it", .needs(.curl))
    func laterMember() async throws {
        let cluster = try ProcessCluster(size: 3)
        let members = (0..<3).map { "n\($0)=http://127.0.0.1:\(cluster.peerPorts[$0])" }
        try cluster.start(0, cluster.arguments(0) + ["--initial-cluster=\(members[0])"])
        try await cluster.waitForReadiness(0)
        let backup = cluster.dataDirectory(0) + ".snap"
        try #require(try cluster.control("snapshot", "save", backup, on: 0).code == 0)
        let url = "--peer-urls=http://127.0.0.1:\(cluster.peerPorts[1])"
        try #require(try cluster.control("member", "add", "n1", url, on: 0).code == 0)
        try cluster.start(
            1,
            cluster.arguments(1) + [
                "--initial-cluster=\(members[0]),\(members[1])", "--initial-cluster-state=existing",
            ])
        try await cluster.waitForReadiness(1)
        try restore(
            backup, to: cluster.dataDirectory(2),
            ["--fence", "--name=n2", "--initial-cluster", members[2]])
        try cluster.start(2)
        for position in 0..<2 { try await cluster.waitForReadiness(position, saying: "fenced") }
        try await cluster.waitForReadiness(2)
    }
}
