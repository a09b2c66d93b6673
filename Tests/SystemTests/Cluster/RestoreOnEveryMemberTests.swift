import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

@Suite("Restoring on several members", .serialized)
struct RestoreOnEveryMemberTests {
    private static let backup = Repository.url("Tests/SystemTests/Released/00d0c9c/single.snap")
        .path

    private func restore(
        _ cluster: ProcessCluster, _ position: Int, from file: String = backup,
        scheme: String = "http", _ flags: String...
    ) throws {
        let members = cluster.peerPorts.enumerated().map { "n\($0)=\(scheme)://127.0.0.1:\($1)" }
        let result = try run(
            ProcessCluster.program("kvctl").path,
            [
                "snapshot", "restore", file, "--name", "n\(position)", "--data-dir",
                cluster.dataDirectory(position), "--initial-cluster",
                (position == 1 ? members.reversed() : members).joined(separator: ","),
                "--no-fence", "--initial-advertise-peer-urls",
                "\(scheme)://localhost:\(cluster.peerPorts[position])",
            ] + flags)
        try #require(result.code == 0, "\(result.errors)")
    }

    private func hasYielded(_ cluster: ProcessCluster, _ position: Int) throws -> Bool {
        let path = cluster.dataDirectory(position)
        return try FileManager.default.contentsOfDirectory(atPath: path).contains {
            $0.hasPrefix("yielded-")
                && FileManager.default.fileExists(atPath: "\(path)/\($0)/identity")
        }
    }

    @Test("members join the one that has client writes, and keep their own files", .needs(.curl))
    func merge() async throws {
        let cluster = try ProcessCluster(size: 3)
        for position in 0..<3 { try restore(cluster, position, "--no-wait-for-majority") }
        try cluster.start(2)
        try await cluster.waitForReadiness(2)
        try #require(try cluster.control("put", "early", "1", on: 2).code == 0)
        for position in 0..<2 { try cluster.start(position) }
        try await cluster.waitUntilServing()
        #expect(try cluster.control("get", "early", on: 0).output == "early\n1\n")
        #expect(try (0..<3).map { try hasYielded(cluster, $0) } == [true, true, false])
        #expect(try cluster.control("endpoint", "health").code == 0)
        #expect(cluster.terminate(0) == 0)
    }

    @Test("members that use mTLS between peers form one cluster", .needs(.openssl))
    func mutualTLS() async throws {
        let ca = try TestCA()
        let pair = try ca.issue("peer")
        let cluster = try ProcessCluster(
            size: 3,
            extraArguments: [
                "--peer-cert-file", pair.certificate, "--peer-key-file", pair.key,
                "--peer-trusted-ca-file", ca.certificate, "--peer-client-cert-auth",
            ])
        for position in 0..<3 {
            try restore(cluster, position, scheme: "https", "--wait-for-majority")
            let arguments = cluster.arguments(position).map {
                $0.replacing("=http:", with: "=https:")
            }
            try cluster.start(
                position,
                arguments + ["--listen-peer-urls=https://127.0.0.1:\(cluster.peerPorts[position])"])
        }
        try await cluster.waitUntilServing()
        #expect(try (0..<3).count { try hasYielded(cluster, $0) } == 2)
        #expect(try cluster.control("endpoint", "health").code == 0)
        withExtendedLifetime(ca) {}
    }

    @Test(
        "a lone member serves nothing, and its leases do not expire",
        .needs(.curl))
    func majority() async throws {
        let source = try await KvctlHarness()
        let file = source.path("backup")
        let lease = try await source.client.grantLease(seconds: 12)
        try await source.client.put("leased", bytes: [49], lease: lease)
        try #require(try source.kvctl("snapshot", "save", file).code == 0)
        let cluster = try ProcessCluster(size: 3)
        for position in 0..<2 { try restore(cluster, position, from: file) }
        try cluster.start(0)
        try await cluster.waitForReadiness(0, saying: "waiting for a majority")
        // The lease's TTL, plus the election timeout that a new leader adds.
        let expiry = ContinuousClock.now + .milliseconds(13_200)
        #expect(try ProcessCluster.probe(cluster.clientPorts[0], "/livez").status == 200)
        try await Task.sleep(until: expiry)
        let advice = "start n1 at http://127.0.0.1:\(cluster.peerPorts[1]), n2 at "
        #expect(try cluster.control("put", "k", "v", on: 0).errors.contains(advice))
        try cluster.start(1)
        try await cluster.waitForReadiness(1)
        #expect(try cluster.control("get", "leased", on: 1).output == "leased\n1\n")
    }

    @Test("sides that both have writes report the conflict, and its remedy works", .needs(.curl))
    func conflict() async throws {
        let cluster = try ProcessCluster(size: 3)
        for position in 0..<3 { try restore(cluster, position, "--no-wait-for-majority") }
        for position in 0..<2 {
            try cluster.start(position)
            try await cluster.waitForReadiness(position)
            try #require(try cluster.control("put", "k", "\(position)", on: position).code == 0)
            cluster.kill9(position)
        }
        try cluster.start(0)
        try cluster.start(1)
        for position in 0..<2 {
            try await cluster.waitForReadiness(position, saying: "has client writes")
        }
        // The conflict persists across a restart during which the other side is down.
        for position in 0..<2 { cluster.kill9(position) }
        try cluster.start(0)
        try await cluster.waitForReadiness(0, saying: "conflict")
        for position in 1..<3 { try cluster.start(position) }
        try await cluster.waitForReadiness(0)
        try await cluster.waitForReadiness(1, saying: "conflict")
        #expect(try cluster.control("doctor", on: 0).output.contains("n1 is in cluster"))
        #expect(try cluster.control("put", "k", "2", on: 1).errors.contains("n0 is in cluster"))

        let directory = cluster.dataDirectory(1)
        #expect(try cluster.control("snapshot", "save", directory + ".snap", on: 1).code == 1)
        #expect(
            try cluster.control("snapshot", "save", directory + ".snap", "--allow-fenced", on: 1)
                .code == 0)
        cluster.kill9(1)
        try FileManager.default.moveItem(atPath: directory, toPath: directory + ".old")
        try cluster.start(1, cluster.arguments(1) + ["--initial-cluster-state=existing"])
        try await cluster.waitUntilServing()
        #expect(try cluster.control("get", "k", on: 1).output == "k\n0\n")
        try await eventually("the conflict is over") {
            try !cluster.control("endpoint", "status").output.contains("conflict")
        }
    }

    @Test("neither of two different sources is called free of client writes", .needs(.curl))
    func newerSource() async throws {
        let source: KvctlHarness = try await KvctlHarness()
        let cluster: ProcessCluster = try ProcessCluster(size: 3)
        for position in 0..<2 {
            _ = try await source.client.put("k", "\(position)")
            try #require(try source.kvctl("snapshot", "save", source.path("backup")).code == 0)
            try restore(cluster, position, from: source.path("backup"))
            try cluster.start(position)
        }
        for position in 0..<2 {
            try await cluster.waitForReadiness(position, saying: "a different source")
            let advice: String = try cluster.control("doctor", on: position).output
            #expect(advice.contains("may have client writes"), "\(advice)")
            #expect(advice.contains("save this member") && !advice.contains("no client writes"))
        }
    }

    @Test("a member restored beside a live majority serves nothing", .needs(.curl))
    func besideLiveCluster() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let (directory, file) = (cluster.dataDirectory(2), cluster.directory.path + "/backup")
        try #require(try cluster.control("snapshot", "save", file).code == 0)
        try #require(try cluster.control("put", "k", "new").code == 0)
        cluster.kill9(2)
        try FileManager.default.removeItem(atPath: directory)
        try restore(cluster, 2, from: file)
        try cluster.start(2)
        try await cluster.waitForReadiness(2, saying: "not part of this restore")
        #expect(try cluster.control("put", "k", "x", on: 2).errors.contains("member replace n2"))
        // The conflict outlasts a restart during which the live cluster is unreachable.
        for position in 0..<3 { cluster.kill9(position) }
        try cluster.start(2)
        try await cluster.waitForReadiness(2, saying: "not part of this restore")

        cluster.kill9(2)
        try FileManager.default.moveItem(atPath: directory, toPath: directory + ".old")
        try cluster.startAll()
        try await cluster.waitForReadiness(0)
        let replaced = try cluster.control("member", "replace", "n2", on: 0)
        try #require(replaced.code == 0, "\(replaced.errors)")
        #expect(try cluster.control("get", "k", on: 2).output == "k\nnew\n")
    }

    @Test("no member joins a cluster that was restored from a different source", .needs(.curl))
    func differentSources() async throws {
        let cluster = try ProcessCluster(size: 2)
        try restore(cluster, 0)
        try restore(cluster, 1, from: Self.backup.replacing("00d0c9c", with: "71f2882"))
        try cluster.startAll()
        for position in 0..<2 {
            try await cluster.waitForReadiness(position, saying: "a different source")
            #expect(try !hasYielded(cluster, position))
        }
    }

    @Test("endpoint health fails for endpoints of different clusters")
    func health() async throws {
        let (a, b) = (try await KvctlHarness(), try await KvctlHarness())
        let both = "\(a.cluster.endpoints),\(b.cluster.endpoints)"
        let result = try a.kvctl("--endpoints", both, "endpoint", "health")
        #expect(result.code == 1 && result.errors.contains("different clusters"), "\(result)")
        withExtendedLifetime(b) {}
    }
}
