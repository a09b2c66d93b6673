import Foundation
import MartletProcessSupport
import Testing

/// Empty members with bootstrap settings, with and without an existing cluster.
@Suite("Cluster bootstrap", .serialized)
struct BootstrapTests {
    /// Three members with some keys.
    private func clusterWithKeys() async throws -> ProcessCluster {
        let cluster = try await ProcessCluster.started(size: 3)
        let client = try await cluster.connect()
        for number in 0..<20 { _ = try await client.put("key\(number)", "value") }
        await client.connection.close()
        return cluster
    }

    private func lose(_ position: Int, of cluster: ProcessCluster) throws {
        cluster.kill9(position)
        try FileManager.default.removeItem(atPath: cluster.dataDirectory(position))
    }

    private func expectKeys(in cluster: ProcessCluster) async throws {
        for port in cluster.clientPorts {
            let client = try await RawClient.connect(port: port)
            #expect(try await client.all(prefix: "key").count == 20)
            await client.connection.close()
        }
    }

    private func waits(_ cluster: ProcessCluster, _ position: Int, saying text: String) async throws
    {
        try await eventually("n\(position) says \(text): \(cluster.log(position))") {
            cluster.log(position).contains(text)
        }
        #expect(cluster.isRunning(position))
        let client = try? await cluster.connect(position)
        #expect((try? await client?.status()) == nil)
        #expect(try ProcessCluster.probe(cluster.clientPorts[position], "/readyz").status == 503)
    }

    @Test("a cluster bootstraps with members started in any order, seconds apart", .needs(.curl))
    func order() async throws {
        for order in [[0, 1, 2], [2, 0, 1]] {
            let cluster = try ProcessCluster(size: 3)
            try cluster.start(order[0])
            let missing = "n\(order[2]) (http://127.0.0.1:\(cluster.peerPorts[order[2]]))"
            try await waits(cluster, order[0], saying: missing)
            try cluster.start(order[1])
            try await waits(cluster, order[1], saying: "\(missing) does not respond")
            try cluster.start(order[2])
            try await cluster.waitUntilServing()
        }
    }

    @Test("bootstrap completes although members crash during it")
    func crashes() async throws {
        for milliseconds in [0, 20, 40, 60, 80, 100, 130, 160, 200, 300] {
            let cluster = try ProcessCluster(size: 3)
            try cluster.startAll()
            // Each delay hits a different step of the bootstrap.
            try await Task.sleep(for: .milliseconds(milliseconds))
            cluster.kill9(0)
            try await Task.sleep(for: .milliseconds(milliseconds))
            cluster.kill9(1)
            try cluster.start(0)
            try cluster.start(1)
            try await cluster.waitUntilServing()
        }
    }

    @Test(
        "two of three members that lost their data do not bootstrap again, and a restore recovers the cluster",
        .needs(.curl))
    func majorityLost() async throws {
        let cluster = try await clusterWithKeys()
        for position in [1, 2] { try lose(position, of: cluster) }
        // After this restart the member applies nothing until there is a leader.
        cluster.kill9(0)
        try cluster.startAll()
        for position in [1, 2] {
            try await waits(cluster, position, saying: "kvctl snapshot restore")
            #expect(cluster.log(position).contains("kvctl member replace n\(position)"))
            #expect(
                !FileManager.default.fileExists(
                    atPath: cluster.dataDirectory(position) + "/identity"))
        }
        for position in 0..<3 { #expect(cluster.terminate(position) == 0) }

        let remains = cluster.directory.appendingPathComponent("remains").path
        try FileManager.default.moveItem(atPath: cluster.dataDirectory(0), toPath: remains)
        let flags = Array(cluster.arguments(0).prefix(4) + cluster.arguments(0).suffix(2))
        let restored = try run(
            ProcessCluster.program("kvctl").path, ["snapshot", "restore", remains] + flags)
        try #require(restored.code == 0, "\(restored.errors)")
        try cluster.start(0)
        // The log names the existing cluster, and how to join it.
        try cluster.start(1)
        try await waits(cluster, 1, saying: "--initial-cluster-state=existing")
        #expect(cluster.terminate(1) == 0)
        cluster.environment["ETCD_INITIAL_CLUSTER_STATE"] = "existing"
        for position in [1, 2] { try cluster.start(position) }
        try await cluster.waitUntilServing()
        try await expectKeys(in: cluster)
    }

    @Test("a member that lost its data cannot rejoin until it is replaced", .needs(.curl))
    func oneLost() async throws {
        let cluster = try await clusterWithKeys()
        try lose(2, of: cluster)
        // The member must not bootstrap again, even with the flag that skips the wait.
        try cluster.start(2, cluster.arguments(2) + [ProcessCluster.withoutWaiting])
        #expect(try await cluster.exitCode(2) == 65)
        #expect(cluster.log(2).contains("kvctl member replace n2"))
        try cluster.start(2)
        try await waits(cluster, 2, saying: "This member waits until then")
        let replaced = try cluster.control("member", "replace", "n2")
        #expect(replaced.code == 0, "\(replaced.errors)")
        try await cluster.waitUntilServing()
        try await expectKeys(in: cluster)
    }

    @Test("bootstrap waits for a missing member unless the wait is disabled", .needs(.curl))
    func override() async throws {
        let cluster = try ProcessCluster(size: 3)
        for position in [0, 1] { try cluster.start(position) }
        for position in [0, 1] {
            try await waits(cluster, position, saying: "\(ProcessCluster.withoutWaiting)")
            #expect(cluster.terminate(position) == 0)
        }
        for position in [0, 1] {
            try cluster.start(
                position, cluster.arguments(position) + [ProcessCluster.withoutWaiting])
        }
        try await eventually("two of three serve: \(cluster.log(0))") {
            try cluster.control("put", "key", "value").code == 0
        }
        // The third member can still join later.
        try cluster.start(2)
        try await cluster.waitUntilServing()
    }

    @Test(
        "a single-member cluster does not bootstrap beside its former cluster, and exits if forced to"
    )
    func alone() async throws {
        let cluster = try await clusterWithKeys()
        try lose(2, of: cluster)
        var arguments = cluster.arguments(2)
        arguments[try #require(arguments.firstIndex(of: "--initial-cluster")) + 1] =
            "n2=http://127.0.0.1:\(cluster.peerPorts[2])"
        for early in [true, false] {
            try cluster.start(2, arguments + (early ? [] : [ProcessCluster.withoutWaiting]))
            #expect(try await cluster.exitCode(2) == 65, "\(cluster.log(2))")
            let identity = cluster.dataDirectory(2) + "/identity"
            #expect(FileManager.default.fileExists(atPath: identity) == !early)
            #expect(cluster.log(2).contains("kvctl member replace n2"))
            #expect(cluster.log(2).contains("duplicate bootstrap") == !early)
        }
    }
}
