import Foundation
import MartletProcessSupport
import Testing

@Suite("Certificate expiry", .needs(.curl, .openssl))
struct CertificateExpiryTests {
    @Test("metrics and doctor report an expiring certificate until it is replaced")
    func renewal() async throws {
        let ca = try TestCA()
        let old = try ca.issue("old", days: -1..<2)
        let client = try ca.issue("client").flags
        let member = try TLSTests.Member(
            ca, ["--trusted-ca-file", ca.certificate], certificate: old)
        try await member.wait(client)
        func daysLeft(_ use: String) throws -> Double? {
            let metrics = try run(
                "curl",
                ["-s", "--cacert", ca.certificate, member.endpoint + "/metrics"] + client)
            let name = "martlet_certificate_expiration_timestamp_seconds{use=\"\(use)\"} "
            let line = metrics.output.split(separator: "\n").first { $0.hasPrefix(name) }
            guard let end = line.flatMap({ Double($0.dropFirst(name.count)) }) else { return nil }
            return ((end - Date().timeIntervalSince1970) / 86_400).rounded()
        }
        #expect(try ["client", "client-ca", "peer"].map(daysLeft) == [2, 30, nil])
        let doctor = try member.kvctl(client + ["doctor"])
        #expect(
            doctor.code == 1 && doctor.output.contains("its client certificate \"CN=old\""),
            "\(doctor)")

        let new = try ca.issue("new", days: -1..<20)
        #expect(rename(new.certificate, old.certificate) == 0 && rename(new.key, old.key) == 0)
        #expect(try daysLeft("client") == 20)
        let report: String = try member.kvctl(client + ["doctor"]).output
        #expect(report.contains("ok       quorum") && !report.contains("WRONG    tls"), "\(report)")
    }
}
