import Foundation
import MartletProcessSupport
import Testing

/// Membership changes with etcd's procedure: `member add`, then a start with the printed settings.
@Suite("Membership changes", .serialized)
struct MembershipTests {
    private func kvctl(_ cluster: ProcessCluster, _ arguments: String...) throws -> String {
        let result = try run(
            ProcessCluster.program("kvctl").path, ["--endpoints", cluster.endpoints] + arguments)
        try #require(result.code == 0, "\(arguments): \(result.errors)")
        return result.output
    }

    private func identifiers(_ cluster: ProcessCluster) throws -> [String: String] {
        try kvctl(cluster, "member", "list").split(separator: "\n").reduce(into: [:]) { all, line in
            let fields = line.split(separator: ",").map { $0.trimmingCharacters(in: .whitespaces) }
            all[fields[2]] = fields[0]
        }
    }

    /// Starts a server with only the printed environment variables.
    private func start(
        _ variables: String, _ name: String, clientPort: Int, peerPort: Int,
        in cluster: ProcessCluster
    ) throws -> BackgroundCommand {
        var environment: [String: String] = [:]
        for line in variables.split(separator: "\n") where line.hasPrefix("ETCD_") {
            let pair = line.split(separator: "=", maxSplits: 1).map(String.init)
            environment[pair[0]] = pair[1].trimmingCharacters(in: ["\""])
        }
        environment["ETCD_DATA_DIR"] = cluster.directory.appendingPathComponent(name).path
        environment["ETCD_LISTEN_CLIENT_URLS"] = "http://127.0.0.1:\(clientPort)"
        environment["ETCD_LISTEN_PEER_URLS"] = "http://127.0.0.1:\(peerPort)"
        return try BackgroundCommand(
            ProcessCluster.program("kvserver"), [], in: cluster.directory, environment: environment)
    }

    private func value(_ key: String, at port: Int) async throws -> String? {
        guard let client = try? await RawClient.connect(port: port) else { return nil }
        let found = try? await client.all(prefix: key)
        await client.connection.close()
        return found?[key]
    }

    @Test(
        "a member added with etcdctl joins, can become the leader, and exits when removed",
        .needs(.etcdctl))
    func growth() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        _ = try kvctl(cluster, "put", "early", "1")
        let ports = try Ports.free(2)
        let url = "http://127.0.0.1:\(ports[1])"
        let added = try run(
            "etcdctl",
            ["--endpoints", cluster.endpoints, "member", "add", "new", "--peer-urls", url],
            environment: ["ETCDCTL_API": "3"])
        try #require(added.code == 0, "\(added.errors)")
        // A single-member cluster keeps serving while the second member catches up.
        _ = try kvctl(cluster, "put", "meanwhile", "2")
        let newcomer = try start(
            added.output, "new", clientPort: ports[0], peerPort: ports[1], in: cluster)
        try await eventually("the newcomer serves: \(newcomer.errors)") {
            try await value("meanwhile", at: ports[0]) == "2"
        }
        let id = try #require(try identifiers(cluster)["new"])
        // The transfer succeeds once the new member is a voter.
        try await eventually("the newcomer leads: \(newcomer.errors)") {
            let moved = try run(
                ProcessCluster.program("kvctl").path,
                ["--endpoints", "\(cluster.endpoints),127.0.0.1:\(ports[0])", "move-leader", id])
            return moved.code == 0
        }
        _ = try kvctl(cluster, "put", "later", "3")
        #expect(try await value("later", at: ports[0]) == "3")

        _ = try kvctl(cluster, "member", "remove", id)
        #expect(try await newcomer.exitCode() == 0)
        #expect(newcomer.errors.contains("was removed from the cluster"))
        _ = try kvctl(cluster, "put", "last", "4")
    }

    @Test("a member that was down follows a leader that was added in the meantime")
    func stranger() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        cluster.kill9(2)
        let ports = try Ports.free(2)
        let added = try kvctl(
            cluster, "member", "add", "new", "--peer-urls=http://127.0.0.1:\(ports[1])")
        let newcomer = try start(
            added, "new", clientPort: ports[0], peerPort: ports[1], in: cluster)
        let endpoints = "\(cluster.endpoints),127.0.0.1:\(ports[0])"
        try await eventually("the newcomer leads: \(newcomer.errors)") {
            guard let id = try identifiers(cluster)["new"] else { return false }
            return try run(
                ProcessCluster.program("kvctl").path, ["--endpoints", endpoints, "move-leader", id]
            ).code == 0
        }
        _ = try kvctl(cluster, "put", "meanwhile", "1")
        try cluster.start(2)
        try await eventually("n2 catches up: \(cluster.log(2))") {
            try await value("meanwhile", at: cluster.clientPorts[2]) == "1"
        }
        #expect(cluster.log(2).contains("not yet in this member's membership"))
    }

    @Test("member replace rejects invalid replacements without changing the membership")
    func replacement() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let before = try kvctl(cluster, "member", "list")
        func refusal(_ arguments: String...) throws -> String {
            let result = try run(
                ProcessCluster.program("kvctl").path,
                ["--endpoints", cluster.endpoints, "member", "replace"] + arguments)
            #expect(result.code != 0)
            return result.errors
        }
        #expect(try refusal("n7").contains("the members are n"))
        #expect(try refusal("n2").contains("n2 is still running"))
        cluster.kill9(2)
        let taken = "http://127.0.0.1:\(cluster.peerPorts[0])"
        #expect(try refusal("n2", "--peer-urls", taken).contains("belongs to \"n0\""))
        #expect(try refusal("n2", "--peer-urls", "10.0.0.1").contains("not a valid peer URL"))
        #expect(try kvctl(cluster, "member", "list") == before)
        // With two of three members lost, only a restore helps.
        cluster.kill9(1)
        #expect(try refusal("n2").contains("kvctl snapshot restore"))
    }

    @Test("a server that was never added exits and names kvctl member add")
    func unknown() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let ports = try Ports.free(2)
        let stranger = try start(
            """
            ETCD_NAME="stranger"
            ETCD_INITIAL_CLUSTER="n0=http://127.0.0.1:\(cluster.peerPorts[0]),stranger=http://127.0.0.1:\(ports[1])"
            ETCD_INITIAL_CLUSTER_STATE="existing"
            """, "stranger", clientPort: ports[0], peerPort: ports[1], in: cluster)
        #expect(try await stranger.exitCode() != 0)
        #expect(stranger.errors.contains("kvctl member add"))
        let refused = try run(
            ProcessCluster.program("kvctl").path,
            ["--endpoints", cluster.endpoints, "member", "add", "x", "--peer-urls", "nonsense"])
        #expect(refused.code != 0)
        #expect(refused.errors.contains("given member URLs are invalid"))
    }
}
