import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

/// Disaster recovery: the surviving data becomes a new cluster.
@Suite("Restoring", .serialized)
struct RestoreTests {
    private func kvctl(_ arguments: [String]) throws -> (
        output: String, errors: String, code: Int32
    ) {
        try run(ProcessCluster.program("kvctl").path, arguments)
    }

    /// The flags that define the restored cluster's membership.
    private func flags(_ cluster: ProcessCluster, _ position: Int) -> [String] {
        let members = cluster.peerPorts.enumerated()
            .map { "n\($0.offset)=http://127.0.0.1:\($0.element)" }.joined(separator: ",")
        return [
            "--name", "n\(position)", "--data-dir", cluster.dataDirectory(position),
            "--initial-cluster", members,
        ]
    }

    @Test("restoring the only surviving directory of three loses no acknowledged write")
    func survivor() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        // Restore a follower, whose commit index lags behind its log.
        let leader = try await cluster.leader()
        let (survivor, other) = ((leader + 1) % 3, (leader + 2) % 3)
        let load = AcknowledgedLoad()
        await load.start(on: [cluster.clientPorts[leader], cluster.clientPorts[survivor]])
        try await load.wait(for: 200)
        // From here on, every commit needs the survivor's acknowledgement.
        cluster.kill9(other)
        try await load.wait(for: 400)
        cluster.kill9(leader)
        cluster.kill9(survivor)
        let acknowledged = await load.stop()
        for lost in [leader, other] {
            try FileManager.default.removeItem(atPath: cluster.dataDirectory(lost))
        }

        let remains = cluster.directory.appendingPathComponent("remains").path
        try FileManager.default.moveItem(atPath: cluster.dataDirectory(survivor), toPath: remains)
        let before = try FileManager.default.contentsOfDirectory(atPath: remains)
        let result = try kvctl(["snapshot", "restore", remains] + flags(cluster, survivor))
        try #require(result.code == 0, "\(result.errors)")
        #expect(try FileManager.default.contentsOfDirectory(atPath: remains) == before)

        // The survivor starts with its original flags.
        try cluster.start(survivor)
        cluster.environment["ETCD_INITIAL_CLUSTER_STATE"] = "existing"
        for empty in [leader, other] { try cluster.start(empty) }
        try await cluster.waitUntilServing()
        for port in cluster.clientPorts {
            let client = try await RawClient.connect(port: port)
            let found = try await client.all(prefix: "load/")
            let lost = acknowledged.filter { found[$0.key] != $0.value }
            #expect(lost.isEmpty, "\(lost.count) of \(acknowledged.count) acknowledged puts lost")
            await client.connection.close()
        }
        // All three are voters, so the cluster survives losing any of them.
        try await eventually("every member votes: \(cluster.log(survivor))") {
            try votes(cluster) == 3
        }
        cluster.kill9(survivor)
        let client = try await cluster.connect(leader)
        try await eventually("two of three accept writes") {
            (try? await client.put("on", "1")) != nil
        }
    }

    /// Counts the voters. `move-leader` accepts no other member.
    private func votes(_ cluster: ProcessCluster) throws -> Int {
        let list = try kvctl(["--endpoints", cluster.endpoints, "member", "list"])
        let ids = list.output.split(separator: "\n").compactMap { $0.split(separator: ",").first }
        return try ids.count { id in
            try kvctl(["--endpoints", cluster.endpoints, "move-leader", String(id)]).code == 0
        }
    }

    @Test("an etcd snapshot restores to a working cluster", .needs(.xz), arguments: ["3.5", "3.6"])
    func etcd(version: String) async throws {
        let cluster = try ProcessCluster(size: 1)
        let archive = Repository.url("Tests/Etcd/EtcdBackupTests/Samples.tar.xz").path
        try #require(try run("tar", ["-x", "-f", archive, "-C", cluster.directory.path]).code == 0)
        let file = cluster.directory.appendingPathComponent("\(version).db").path
        let restore = ["snapshot", "restore", file] + flags(cluster, 0)
        let result = try kvctl(restore + ["--without-users"])
        #expect(result.code == 0 && result.errors.contains("4 users"), "\(result.errors)")
        try await cluster.startAllAndWait()
        let client = try await cluster.connect()
        #expect(try await client.count(prefix: "/") == 16)
        let lease = try kvctl(["--endpoints", cluster.endpoints, "lease", "timetolive", "1b59"])
        #expect(lease.output.contains("granted with TTL(31536000s)"), "\(lease.output)")
        await client.connection.close()
    }

    @Test(
        "restored etcd users keep their passwords and permissions",
        .needs(.etcdctl, .xz),
        arguments: ["3.5", "3.6"])
    func etcdUsers(version: String) async throws {
        let cluster = try ProcessCluster(size: 1)
        let archive = Repository.url("Tests/Etcd/EtcdBackupTests/Samples.tar.xz").path
        try #require(try run("tar", ["-x", "-f", archive, "-C", cluster.directory.path]).code == 0)
        let file = cluster.directory.appendingPathComponent("\(version).db").path
        let result = try kvctl(["snapshot", "restore", file] + flags(cluster, 0))
        #expect(result.code == 0, "\(result.errors)")
        try cluster.startAll()
        func ctl(_ user: String, _ arguments: String...) throws -> (
            output: String, errors: String, code: Int32
        ) {
            try run(
                "etcdctl", ["--endpoints", cluster.endpoints, "--user", user] + arguments,
                environment: ["ETCDCTL_API": "3"])
        }
        try await eventually("root logs in") {
            try ctl("root:secret-root", "user", "list").output == "app\ncert-only\nno-roles\nroot\n"
        }
        #expect(try ctl("app:secret-app", "get", "--prefix", "/app/").code == 0)
        #expect(try ctl("app:secret-app", "put", "/app/new", "1").output == "OK\n")
        #expect(try ctl("app:secret-app", "get", "/other").errors.contains("permission denied"))
        #expect(
            try ctl("no-roles:secret-none", "get", "/app/").errors.contains("permission denied"))
        for user in ["app:secret-root", "cert-only:x"] {
            #expect(try ctl(user, "get", "/app/").errors.contains("authentication failed"))
        }
        // Without a password, etcdctl does not log in.
        #expect(try ctl("cert-only:", "get", "/app/").errors.contains("user name is empty"))
    }

    @Test("a restore that is unsafe or has corrupt input fails and leaves no files")
    func refusals() async throws {
        let cluster = try ProcessCluster(size: 2)
        // Start only the first member, as a cluster of one.
        let own = ["--initial-cluster", "n0=http://127.0.0.1:\(cluster.peerPorts[0])"]
        let server = try BackgroundCommand(
            ProcessCluster.program("kvserver"), cluster.arguments(0) + own, in: cluster.directory)
        let port = cluster.clientPorts[0]
        try await eventually("it serves: \(server.errors)") {
            guard let client = try? await RawClient.connect(port: port) else { return false }
            let done = (try? await client.put("key", "value")) != nil
            await client.connection.close()
            return done
        }
        let directory = cluster.dataDirectory(0)
        let target = ["--name", "n1", "--data-dir", cluster.dataDirectory(1), "--no-fence"]
        let running = try kvctl(["snapshot", "restore", directory] + target)
        #expect(running.code == 1 && running.errors.contains("process "), "\(running.errors)")
        #expect(running.errors.contains(directory) && running.errors.contains("stop it first"))

        let file = cluster.directory.appendingPathComponent("state").path
        let saved = try kvctl(["--endpoints", "127.0.0.1:\(port)", "snapshot", "save", file])
        try #require(saved.code == 0, "\(saved.errors)")
        let over = try kvctl(["snapshot", "restore", file, "--data-dir", directory])
        #expect(
            over.code == 1 && over.errors.contains("\(directory) is not empty"), "\(over.errors)")

        let bytes = try Data(contentsOf: URL(fileURLWithPath: file))
        let cut = cluster.directory.appendingPathComponent("cut").path
        for byteCount in [0, 10, 300, bytes.count - 10] {
            try bytes.prefix(byteCount).write(to: URL(fileURLWithPath: cut))
            let result = try kvctl(["snapshot", "restore", cut] + target)
            #expect(result.code == 1 && result.errors.contains(cut), "\(result.errors)")
        }
        var damaged = bytes
        damaged[300] ^= 1
        try damaged.write(to: URL(fileURLWithPath: cut))
        let flipped = try kvctl(["snapshot", "restore", cut] + target)
        #expect(flipped.errors.contains("SHA-256"), "\(flipped.errors)")
        #expect(!FileManager.default.fileExists(atPath: cluster.dataDirectory(1)))

        // A file size limit of 1 MB simulates a full disk for the log's first segment.
        let full = try run(
            "bash",
            ["-c", "trap '' XFSZ; ulimit -f 1024; exec \"$0\" \"$@\""]
                + [ProcessCluster.program("kvctl").path, "snapshot", "restore", file] + target)
        #expect(full.code == 1 && full.errors.contains("log-"), "\(full.errors)")
        #expect(!FileManager.default.fileExists(atPath: cluster.dataDirectory(1)))
    }

    @Test(
        "an interrupted restore leaves a complete directory or none", arguments: [SIGINT, SIGTERM])
    func interrupted(signal: Int32) async throws {
        let harness = try await KvctlHarness()
        var random = Seeded(seed: 5)
        for number in 0..<60 {
            try await harness.client.put("\(number)", bytes: random.bytes(500_000))
        }
        let (file, target) = (harness.path("state"), harness.path("restored"))
        try #require(try harness.kvctl("snapshot", "save", file).code == 0)
        let restore = try harness.start([
            "snapshot", "restore", file, "--data-dir", target, "--no-fence",
        ])
        try await eventually("it writes: \(restore.errors)") {
            FileManager.default.fileExists(atPath: target)
        }
        restore.send(signal)
        let code = try await restore.exitCode()
        // The outcome depends on the speed of the disk.
        #expect([0, 128 + signal].contains(code), "\(restore.errors)")
        #expect(FileManager.default.fileExists(atPath: target + "/identity") == (code == 0))
        #expect(FileManager.default.fileExists(atPath: target) == (code == 0))
    }
}
