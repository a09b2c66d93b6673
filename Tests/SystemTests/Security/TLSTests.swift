import Foundation
import MartletProcessSupport
import Testing

/// One member that serves clients over TLS, tested with third-party programs.
@Suite("Client TLS", .needs(.etcdctl, .openssl), .serialized)
struct TLSTests {
    /// For an etcdctl that must be rejected: it retries a failed handshake until its timeout.
    static let rejectionTimeouts: [String] = ["--command-timeout=2s", "--dial-timeout=2s"]

    /// A member that serves with a certificate of `authority`.
    final class Member {
        let cluster: ProcessCluster
        let authority: TestCA
        var port: Int { cluster.clientPorts[0] }
        var endpoint: String { "https://127.0.0.1:\(port)" }

        /// - Parameters:
        ///   - flags: Flags in addition to those for its certificate.
        ///   - scheme: The scheme of its client URL.
        init(
            _ ca: TestCA, _ flags: [String] = [], scheme: String = "https",
            certificate: TestCA.Pair? = nil
        ) throws {
            self.authority = ca
            let own = try certificate ?? ca.issue("server")
            cluster = try ProcessCluster(size: 1)
            let url = "http://127.0.0.1:\(cluster.clientPorts[0])"
            let arguments = cluster.arguments(0).map {
                $0 == url ? $0.replacingOccurrences(of: "http", with: scheme) : $0
            }
            try cluster.start(
                0, arguments + ["--cert-file", own.certificate, "--key-file", own.key] + flags)
        }

        /// Waits until a client with these flags is served.
        func wait(_ flags: [String] = []) async throws {
            try await eventually("the member serves: \(cluster.log(0))") {
                try kvctl(flags + ["endpoint", "health"]).code == 0
            }
        }

        func kvctl(_ arguments: [String]) throws -> (output: String, errors: String, code: Int32) {
            try run(
                ProcessCluster.program("kvctl").path,
                ["--endpoints", endpoint, "--cacert", authority.certificate] + arguments)
        }

        func etcdctl(
            _ arguments: [String]
        ) throws -> (output: String, errors: String, code: Int32) {
            try run(
                "etcdctl",
                [
                    "--endpoints", endpoint, "--cacert", authority.certificate,
                    "--command-timeout", "\(hangLimitSeconds)s", "--dial-timeout",
                    "\(hangLimitSeconds)s",
                ] + arguments, environment: ["ETCDCTL_API": "3"])
        }

        /// The output of `openssl s_client`.
        func handshake(_ arguments: [String] = []) throws -> String {
            let result = try run(
                "openssl",
                [
                    "s_client", "-connect", "127.0.0.1:\(port)", "-CAfile", authority.certificate,
                    "-verify_ip", "127.0.0.1",
                ] + arguments, input: "")
            return result.output + result.errors
        }

        /// Waits until the log contains `text`. A rejection is logged shortly after the client sees
        /// it.
        func expectLog(_ text: String) async throws {
            try await eventually("\"\(text)\" in \(cluster.log(0))") {
                cluster.log(0).contains(text)
            }
        }
    }

    @Test("etcdctl, curl, openssl and kvctl connect to a member over TLS", .needs(.curl))
    func foreignPrograms() async throws {
        let member = try Member(try TestCA())
        try await member.wait()
        let put = try member.etcdctl(["put", "a", "1"])
        #expect(put.output == "OK\n", "\(put.errors)")
        #expect(try member.etcdctl(["get", "a"]).output == "a\n1\n")
        #expect(try member.kvctl(["get", "a"]).output == "a\n1\n")
        let shown = try member.handshake(["-alpn", "h2"])
        #expect(
            shown.contains("Verification: OK") && shown.contains("ALPN protocol: h2"), "\(shown)")
        for version in ["--http1.1", "--http2"] {
            let health = try run(
                "curl",
                [
                    "-sS", version, "--cacert", member.authority.certificate,
                    member.endpoint + "/health",
                ])
            #expect(health.output.contains(#""health":"true""#), "\(health)")
        }
        // A large value spans many TLS records.
        let value = String(repeating: "x", count: 1_000_000)
        #expect(
            try run(
                ProcessCluster.program("kvctl").path,
                [
                    "--endpoints", member.endpoint, "--cacert", member.authority.certificate, "put",
                    "large",
                ], input: value
            ).code == 0)
        #expect(
            try member.etcdctl(["get", "large", "--print-value-only"]).output.utf8.count
                == value.utf8.count + 1)
    }

    @Test(
        "a client that does not trust the member's certificate fails and reports the reason",
        .needs(.curl))
    func untrusted() async throws {
        let member = try Member(try TestCA())
        try await member.wait()
        let other = try TestCA(name: "Other CA")
        let kvctl = ProcessCluster.program("kvctl").path
        let stranger = try run(
            kvctl,
            ["--endpoints", member.endpoint, "--cacert", other.certificate, "get", "a"])
        #expect(
            stranger.errors.contains("issued by \"CN=Test CA\", whose certificate is not in"),
            "\(stranger.errors)")
        let system = try run(kvctl, ["--endpoints", member.endpoint, "get", "a"])
        #expect(system.errors.contains("is not in the system's CA list"), "\(system.errors)")
        let skipping = try run(
            kvctl,
            [
                "--endpoints", member.endpoint, "--insecure-skip-tls-verify", "put", "a", "1",
            ])
        #expect(skipping.output == "OK\n", "\(skipping.errors)")
        let plain = try run(kvctl, ["--endpoints", "http://127.0.0.1:\(member.port)", "get", "a"])
        #expect(plain.errors.contains("use https://"), "\(plain.errors)")
        try await member.expectLog("closing a client connection: the client uses plaintext")
        let page = try run("curl", ["-sS", "http://127.0.0.1:\(member.port)/health"])
        #expect(page.output.contains("use https://"), "\(page)")
    }

    @Test("kvctl distinguishes an expired server certificate from one for another host")
    func unfitServers() async throws {
        let ca = try TestCA()
        for (pair, text) in [
            (try ca.issue("old", days: -9 ..< -2), "\"CN=old\" (serial"),
            (try ca.issue("old", days: -9 ..< -2), " expired on 20"),
            (
                try ca.issue("else", hosts: "DNS:db.example,IP:10.1.2.3"),
                "is for db.example, 10.1.2.3, not for 127.0.0.1"
            ),
        ] {
            let member = try Member(ca, certificate: pair)
            try await member.expectLog("info serving")
            let refused = try member.kvctl(["put", "a", "1"])
            #expect(refused.code != 0 && refused.errors.contains(text), "\(refused)")
        }
    }

    @Test("the configured TLS versions, cipher suites and client host names are enforced")
    func choices() async throws {
        let ca = try TestCA()
        let newest = try Member(ca, ["--tls-min-version=TLS1.3"])
        try await newest.wait()
        #expect(try newest.handshake(["-tls1_3"]).contains("Verification: OK"))
        #expect(try newest.handshake(["-tls1_2"]).contains("alert protocol version"))
        try await newest.expectLog("no TLS version in common")

        let suite = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
        let older = try Member(
            ca, ["--tls-max-version=TLS1.2", "--cipher-suites=\(suite)"])
        try await older.wait()
        let shown = try older.handshake()
        #expect(shown.contains("Cipher is ECDHE-ECDSA-AES256-GCM-SHA384"), "\(shown)")
        #expect(
            try older.handshake(["-cipher", "ECDHE-ECDSA-AES128-GCM-SHA256"])
                .contains("alert handshake failure"))

        let own = try ca.issue("client", hosts: "DNS:app.example")
        let foreign = try ca.issue("foreign", hosts: "DNS:web.example")
        let restrictive = try Member(
            ca,
            [
                "--trusted-ca-file", ca.certificate,
                "--client-cert-allowed-hostname=app.example",
            ])
        try await restrictive.wait(own.flags)
        let put = Self.rejectionTimeouts + foreign.flags + ["put", "a", "1"]
        #expect(try restrictive.etcdctl(put).code != 0)
        try await restrictive.expectLog(
            "none of the names that --client-cert-allowed-hostname allows")
    }

    @Test(
        "an http:// listener with a certificate accepts TLS and plaintext, so clients can migrate")
    func both() async throws {
        let member = try Member(try TestCA(), scheme: "http")
        try await member.wait()
        #expect(try member.etcdctl(["put", "a", "1"]).output == "OK\n")
        let plain = try run(
            "etcdctl", ["--endpoints", "http://127.0.0.1:\(member.port)", "get", "a"],
            environment: ["ETCDCTL_API": "3"])
        #expect(plain.output == "a\n1\n", "\(plain.errors)")
    }

    @Test("a client without a valid certificate is rejected, and other clients are unaffected")
    func clientCertificates() async throws {
        let ca = try TestCA()
        let good = try ca.issue("alice", hosts: "")
        let revoked = try ca.issue("mallory", hosts: "")
        let list = try ca.revoke(revoked)
        let member = try Member(
            ca,
            ["--client-cert-auth", "--trusted-ca-file", ca.certificate]
                + ["--client-crl-file", list])
        try await member.wait(good.flags)
        let watch = try BackgroundCommand(
            ProcessCluster.program("kvctl"),
            ["--endpoints", member.endpoint, "--cacert", ca.certificate] + good.flags
                + ["watch", "a", "--rev", "1"], in: ca.directory)
        #expect(try member.etcdctl(good.flags + ["put", "before", "1"]).output == "OK\n")

        let other = try TestCA(name: "Other CA")
        let refused: [(name: String, flags: [String], text: String)] = [
            ("nobody", [], "the other side presented no certificate, but one is required"),
            ("revoked", revoked.flags, "\"CN=mallory\" (serial"),
            (
                "expired", try ca.issue("old", hosts: "", days: -9 ..< -2).flags,
                "\"CN=old\" (serial"
            ),
            (
                "early", try ca.issue("young", hosts: "", days: 2..<9).flags,
                "\"CN=young\" (serial"
            ),
            (
                "stranger", try other.issue("eve", hosts: "").flags,
                "was issued by \"CN=Other CA\", whose certificate is not in --trusted-ca-file"
            ),
        ]
        for attempt in refused {
            let result = try member.etcdctl(
                Self.rejectionTimeouts + attempt.flags + ["put", "x", "1"])
            #expect(result.code != 0, "\(attempt.name) was admitted")
            try await member.expectLog(attempt.text)
        }
        for text in [" expired on 20", " is not valid before 20", " was revoked on 20"] {
            try await member.expectLog(text)
        }
        #expect(!member.cluster.log(0).contains("PRIVATE"))

        #expect(try member.etcdctl(good.flags + ["get", "x"]).output.isEmpty)
        #expect(try member.etcdctl(good.flags + ["put", "a", "2"]).output == "OK\n")
        try await eventually("the watch continues") { watch.output == "PUT\na\n2\n" }
    }
}
