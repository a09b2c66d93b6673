import Foundation
import MartletProcessSupport
import Testing

/// A member's TLS files are replaced while it serves.
@Suite("Reloading TLS files", .needs(.etcdctl, .openssl), .serialized)
struct TLSReloadTests {
    /// Replaces `target` atomically, as `mv` does.
    private func replace(_ target: String, by text: String) throws {
        try text.write(toFile: target + ".new", atomically: false, encoding: .utf8)
        try #require(rename(target + ".new", target) == 0)
    }

    private func text(_ file: String) throws -> String {
        try String(contentsOfFile: file, encoding: .utf8)
    }

    @Test("a new certificate, CA bundle or CRL applies from the next connection")
    func renewal() async throws {
        let ca = try TestCA()
        let other = try TestCA(name: "Other CA")
        let alice = try ca.issue("alice", hosts: "")
        let bob = try other.issue("bob", hosts: "")
        let own = try ca.issue("first")
        let trusted = ca.path("trusted.pem")
        try replace(trusted, by: text(ca.certificate))
        let revoked = ca.path("list.pem")
        try replace(revoked, by: text(ca.revoke()))
        let member = try TLSTests.Member(
            ca, ["--trusted-ca-file", trusted, "--client-crl-file", revoked],
            certificate: own)
        try await member.wait(alice.flags)
        let watch = try BackgroundCommand(
            ProcessCluster.program("kvctl"),
            ["--endpoints", member.endpoint, "--cacert", ca.certificate] + alice.flags
                + ["watch", "a", "--rev", "1"], in: ca.directory)
        #expect(try member.handshake().contains("subject=CN = first"))
        #expect(
            try member.etcdctl(TLSTests.rejectionTimeouts + bob.flags + ["put", "a", "0"]).code != 0
        )

        // The old certificate stays in use until the new one's key is also in place.
        let second = try ca.issue("second")
        try replace(own.certificate, by: text(second.certificate))
        #expect(try member.handshake().contains("subject=CN = first"))
        try await member.expectLog(
            "cannot load the changed TLS certificates; keeping the previous ones")
        try replace(own.key, by: text(second.key))
        #expect(try member.handshake().contains("subject=CN = second"))

        // A CA bundle admits the clients of both CAs.
        try replace(trusted, by: text(ca.certificate) + text(other.certificate))
        #expect(try member.etcdctl(bob.flags + ["put", "a", "1"]).output == "OK\n")
        #expect(try member.etcdctl(alice.flags + ["put", "a", "2"]).output == "OK\n")

        // Revocation rejects new connections and keeps existing ones.
        try await eventually("the watch is connected: \(watch.errors)") { !watch.output.isEmpty }
        try replace(revoked, by: text(ca.revoke(alice)))
        #expect(
            try member.etcdctl(TLSTests.rejectionTimeouts + alice.flags + ["put", "a", "3"]).code
                != 0)
        try await member.expectLog("\"CN=alice\" (serial")
        #expect(try member.etcdctl(bob.flags + ["put", "a", "4"]).output == "OK\n")
        try await eventually("the watch continues: \(watch.output)\(watch.errors)") {
            watch.output == "PUT\na\n1\nPUT\na\n2\nPUT\na\n4\n"
        }
    }
}
