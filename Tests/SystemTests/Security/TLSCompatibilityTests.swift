import Foundation
import MartletCertificates
import MartletIPAddresses
import MartletProcessSupport
import Testing

@testable import KVServer

@Suite("TLS compatibility with etcd", .serialized)
struct TLSCompatibilityTests {
    private func runTable(_ arguments: String...) throws {
        let programs = ["kvserver", "kvctl"].map { ProcessCluster.program($0).path }
        try PythonScript.check("tls/table.py", programs + arguments)
    }

    @Test(
        "keys, chains, trust anchors, revocation, ciphers, ALPN and JWT keys",
        .needs(.curl, .openssl, .python3))
    func table() throws { try runTable() }

    @Test(
        "any reverse name of a peer's address may match its certificate",
        .needs(.curl, .ip, .openssl, .python3),
        .needs(.networkNamespace), .needs(.mountNamespace))
    func reverseNames() throws { try runTable("--reverse-dns") }

    @Test("reverse lookups use the zone of the address family")
    func reverseZones() {
        let names = ["::ffff:10.0.1.2", "fd00::1a"].compactMap { IPAddress($0) }.map(
            PeerOrigin.reverseZoneName)
        let zeros = String(repeating: "0.", count: 28)
        #expect(names == ["2.1.0.10.in-addr.arpa", "a.1.\(zeros)d.f.ip6.arpa"])
    }

    @Test("a cipher list with only insecure suites disables TLS 1.2")
    func onlyInsecureSuites() throws {
        func settings(_ more: String...) throws -> TLSSettings {
            let flags = ["--auto-tls", "--cipher-suites=TLS_RSA_WITH_RC4_128_SHA"] + more
            return try ServerConfiguration(
                RawSettings(ServerCommandLine(flags), environment: [:])
            ).tls
        }
        #expect(try settings().clients?.lowestVersion == .tls13)
        #expect(try settings().warnings.count { $0.contains("RC4") } == 1)
        #expect(throws: StartupError.self) { try settings("--tls-max-version=TLS1.2") }
    }

    @Test("SSL_CERT_FILE extends the system's CAs", .needs(.openssl))
    func systemTrust() async throws {
        let member = try TLSTests.Member(try TestCA())
        try await member.wait()
        let put = try run(
            ProcessCluster.program("kvctl").path,
            ["--endpoints", member.endpoint, "put", "a", "1"],
            environment: ["SSL_CERT_FILE": member.authority.certificate])
        #expect(put.output == "OK\n", "\(put.errors)")
    }
}
