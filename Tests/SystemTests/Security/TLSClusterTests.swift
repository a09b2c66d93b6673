import Foundation
import MartletProcessSupport
import Testing

/// Clusters whose members use TLS for peer connections.
@Suite("Peer TLS", .serialized)
struct TLSClusterTests {
    private static let security = ["--peer-cert-file", "--peer-key-file", "--peer-trusted-ca-file"]

    private func flags(_ ca: TestCA, _ pair: TestCA.Pair) -> [String] {
        zip(Self.security, [pair.certificate, pair.key, ca.certificate])
            .flatMap { [$0, $1] }
    }

    /// A member's default arguments, with HTTPS peer URLs.
    private func secured(_ cluster: ProcessCluster, _ position: Int) -> [String] {
        cluster.arguments(position).map { argument in
            cluster.peerPorts.reduce(argument) { text, port in
                text.replacing("http://127.0.0.1:\(port)", with: "https://127.0.0.1:\(port)")
            }
        }
    }

    private func kvctl(_ cluster: ProcessCluster, _ arguments: [String]) throws -> String {
        let result = try run(
            ProcessCluster.program("kvctl").path, ["--endpoints", cluster.endpoints] + arguments)
        try #require(result.code == 0, "\(result.errors)")
        return result.output
    }

    /// Whether a peer port accepts plaintext connections.
    private func admitsPlain(_ port: Int) throws -> Bool {
        let response = try run("curl", ["-sS", "http://127.0.0.1:\(port)/"])
        return !response.output.contains("accepts only TLS")
    }

    @Test(
        "a cluster that starts with TLS elects a leader, replicates, and rejects untrusted peers",
        .needs(.curl, .openssl))
    func cluster() async throws {
        let ca = try TestCA()
        let cluster = try ProcessCluster(size: 3)
        for position in 0..<3 {
            let pair = try ca.issue("n\(position)")
            try cluster.start(position, secured(cluster, position) + flags(ca, pair))
        }
        try await cluster.waitUntilServing()
        _ = try kvctl(cluster, ["put", "a", "1"])
        #expect(try kvctl(cluster, ["get", "a"]) == "a\n1\n")
        for port in cluster.peerPorts { #expect(try !admitsPlain(port)) }

        // A member with a certificate from another CA is rejected, and both sides log the reason.
        #expect(cluster.terminate(2) == 0)
        let other = try TestCA(name: "Other CA")
        let stranger = try other.issue("n2")
        try cluster.start(2, secured(cluster, 2) + flags(ca, stranger))
        let reason =
            "was issued by \"CN=Other CA\", whose certificate is not in --peer-trusted-ca-file"
        try await eventually("its peers log the reason: \(cluster.log(0))") {
            cluster.log(0).contains(reason) || cluster.log(1).contains(reason)
        }
        try await eventually("the rejected member logs the reason: \(cluster.log(2))") {
            cluster.log(2).contains(
                "cannot connect to a member over TLS: the other side does not trust")
        }
        #expect(try kvctl(cluster, ["get", "a"]) == "a\n1\n")
        cluster.kill9(2)

        // With a trusted certificate, the member rejoins.
        let renewed = try ca.issue("n2-again")
        try cluster.start(2, secured(cluster, 2) + flags(ca, renewed))
        try await cluster.waitUntilServing()
    }

    @Test(
        "a peer with a revoked certificate, a disallowed name or a wrong address is rejected",
        .needs(.openssl))
    func judged() async throws {
        let ca = try TestCA()
        let revoked = try ca.issue("n9")
        let list = try ca.revoke(revoked)
        let cases: [(pair: TestCA.Pair, text: String)] = [
            (revoked, "was revoked on 20"),
            (try ca.issue("n8"), "has none of the names that --peer-cert-allowed-cn allows"),
            (
                try ca.issue("n1", hosts: "IP:10.9.8.7"),
                "is for 10.9.8.7, not for 127.0.0.1"
            ),
        ]
        for (pair, text) in cases {
            let cluster = try ProcessCluster(size: 2)
            let judging = ["--peer-cert-allowed-cn", "n0,n1,n9", "--peer-crl-file", list]
            let own = try ca.issue("n0")
            try cluster.start(0, secured(cluster, 0) + flags(ca, own) + judging)
            try cluster.start(1, secured(cluster, 1) + flags(ca, pair))
            try await eventually("\(text) in \(cluster.log(0))") { cluster.log(0).contains(text) }
            #expect(!cluster.log(0).contains("initialized a new data directory"))
        }
    }

    @Test(
        "a separate peer client certificate may name a host that resolves to the member's address",
        .needs(.openssl))
    func dialing() async throws {
        let ca = try TestCA()
        let cluster = try ProcessCluster(size: 2)
        for position in 0..<2 {
            let own = try ca.issue("n\(position)", hosts: "IP:127.0.0.1")
            let shown = try ca.issue("to\(position)", hosts: "DNS:localhost")
            let more =
                ["--peer-client-cert-file", shown.certificate]
                + ["--peer-client-key-file", shown.key, "--peer-cert-allowed-cn=n0,n1,to0,to1"]
            try cluster.start(
                position, secured(cluster, position) + flags(ca, own) + more)
        }
        try await cluster.waitUntilServing()
    }

    @Test(
        "self-signed automatic certificates encrypt client and peer connections",
        .needs(.curl, .etcdctl))
    func automatic() async throws {
        let cluster = try ProcessCluster(
            size: 3, extraArguments: ["--peer-auto-tls", "--auto-tls"])
        for position in 0..<3 { try cluster.start(position, secured(cluster, position)) }
        try await cluster.waitUntilServing()
        for port in cluster.peerPorts { #expect(try !admitsPlain(port)) }
        let result = try run(
            "etcdctl",
            [
                "--endpoints", "https://127.0.0.1:\(cluster.clientPorts[0])",
                "--insecure-skip-tls-verify", "--insecure-transport=false", "put", "a", "1",
            ], environment: ["ETCDCTL_API": "3"])
        #expect(result.output == "OK\n", "\(result.errors)")
    }

    @Test(
        "a cluster migrates from plaintext to TLS member by member without losing a write or its leader",
        .needs(.curl, .openssl))
    func migration() async throws {
        let cluster = try await ProcessCluster.started(
            size: 3, extraArguments: [ProcessCluster.slowElections])
        let load = AcknowledgedLoad()
        await load.start(on: cluster.clientPorts)
        try await load.wait(for: 50)

        let ca = try TestCA()
        let security = try (0..<3).map { flags(ca, try ca.issue("n\($0)")) }
        for position in 0..<3 {
            try await cluster.stopGracefully(position)
            try cluster.start(position, cluster.arguments(position) + security[position])
            try await cluster.waitUntilServing()
        }
        for port in cluster.peerPorts { #expect(try admitsPlain(port)) }
        let members = try kvctl(cluster, ["member", "list"]).split(separator: "\n")
        for line in members {
            let fields = line.split(separator: ",").map { $0.trimmingCharacters(in: .whitespaces) }
            let url = fields[3].replacing("http://", with: "https://")
            _ = try kvctl(cluster, ["member", "update", fields[0], "--peer-urls=\(url)"])
            try await cluster.waitUntilServing()
        }
        for position in 0..<3 {
            try await cluster.stopGracefully(position)
            try cluster.start(position, secured(cluster, position) + security[position])
            try await cluster.waitUntilServing()
        }
        for port in cluster.peerPorts { #expect(try !admitsPlain(port)) }

        try await load.wait(for: await load.count + 50)
        let acknowledged = await load.stop()
        let client = try await cluster.connect()
        let found = try await client.all(prefix: "load/")
        #expect(acknowledged.allSatisfy { found[$0.key] == $0.value })
        await client.connection.close()
    }
}
