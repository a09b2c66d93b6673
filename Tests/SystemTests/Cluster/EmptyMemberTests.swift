import Foundation
import MartletProcessSupport
import Testing

@Suite("An empty member beside a running cluster", .serialized)
struct EmptyMemberTests {
    @Test(
        "an empty member waits for its replacement with initial-cluster-state=existing",
        .needs(.curl))
    func lostVolume() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        cluster.kill9(2)
        try FileManager.default.removeItem(atPath: cluster.dataDirectory(2))
        try cluster.start(2, cluster.arguments(2) + ["--initial-cluster-state=existing"])
        try await cluster.waitForReadiness(2, saying: "kvctl member replace n2")
        #expect(try ProcessCluster.probe(cluster.clientPorts[2], "/livez").status == 200)
        try await cluster.waitForReadiness(0)
        let replaced = try cluster.control("member", "replace", "n2", on: 0)
        try #require(replaced.code == 0, "\(replaced.errors)")
        try await cluster.waitUntilServing()
    }

    @Test(
        "an empty member does not bootstrap its own cluster at a URL that another cluster has added"
    )
    func addedWithoutSettings() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let added = try ProcessCluster(size: 1)
        let url = "http://127.0.0.1:\(added.peerPorts[0])"
        try #require(try cluster.control("member", "add", "n1", "--peer-urls", url).code == 0)
        try added.start(0, added.arguments(0).filter { $0 != ProcessCluster.withoutWaiting })
        #expect(try await added.exitCode(0) == 64)
        #expect(added.log(0).contains("would create a separate cluster"), "\(added.log(0))")
        #expect(!FileManager.default.fileExists(atPath: added.dataDirectory(0) + "/identity"))
        withExtendedLifetime(cluster) {}
    }

    @Test("a member restored as a cluster of one exits before it serves a client")
    func restoredAlone() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let (directory, file) = (cluster.dataDirectory(2), cluster.directory.path + "/backup")
        try #require(try cluster.control("snapshot", "save", file).code == 0)
        cluster.kill9(2)
        try FileManager.default.removeItem(atPath: directory)
        try await eventually("the others have a leader") {
            try cluster.control("put", "k", "v", on: 0).code == 0
        }
        let restored = try cluster.control(
            "snapshot", "restore", file, "--no-fence", "--name", "n2", "--data-dir", directory,
            "--initial-cluster", "n2=http://127.0.0.1:\(cluster.peerPorts[2])")
        try #require(restored.code == 0, "\(restored.errors)")
        let earlier = cluster.log(2).count
        try cluster.start(2)
        #expect(try await cluster.exitCode(2) == 65)
        #expect(!cluster.log(2).dropFirst(earlier).contains("info serving"), "\(cluster.log(2))")
    }

    @Test("kvserver check fails if it has no member to join")
    func nobodyToJoin() throws {
        let cluster = try ProcessCluster(size: 1)
        let result = try run(
            ProcessCluster.program("kvserver").path,
            ["check", "--initial-cluster-state=existing"] + cluster.arguments(0))
        #expect(result.code == 1 && result.output.contains("lists no other member"))
    }

    @Test(
        "a member does not start if its configuration file overrides the variables for joining",
        arguments: [true, false])
    func overruledVariables(isCheck: Bool) throws {
        let cluster = try ProcessCluster(size: 1)
        let file = cluster.directory.path + "/martlet.yaml"
        try """
        data-dir: \(cluster.dataDirectory(0))
        listen-client-urls: http://127.0.0.1:\(cluster.clientPorts[0])
        listen-peer-urls: http://127.0.0.1:\(cluster.peerPorts[0])
        """.write(toFile: file, atomically: true, encoding: .utf8)
        let result = try run(
            ProcessCluster.program("kvserver").path,
            (isCheck ? ["check"] : []) + ["--config-file", file],
            environment: ["ETCD_INITIAL_CLUSTER_STATE": "existing"])
        #expect(result.code == (isCheck ? 1 : 64))
        #expect(result.errors.contains("initial-cluster-state: existing"), "\(result.errors)")
    }
}
