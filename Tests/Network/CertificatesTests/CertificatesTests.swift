import MartletByteCoding
import MartletIPAddresses
import Testing

@testable import MartletCertificates

@Suite("Certificate parsing")
struct CertificatesTests {
    private func certificate(
        _ name: String = "node1", hosts: [String] = [], serial: [UInt8] = [0x81],
        from start: Int64 = 1_000, to end: Int64 = 2_000
    ) throws -> CertificateFacts {
        try CertificateFacts(
            SelfSignedCertificate(
                commonName: name, hosts: hosts, serial: serial, notBefore: start, notAfter: end
            ).generate().certificate)
    }

    @Test("a generated certificate is parsed back to the same fields")
    func roundTrip() throws {
        let hosts = ["a.example", "10.0.0.1", "fd00::1"]
        // Test both time formats: UTCTime's two-digit years end with 2049.
        for end in [Int64(2_000_000_000), 2_600_000_000] {
            let facts = try certificate(
                "node1", hosts: hosts, serial: [0xff, 2], from: 1_700_000_000, to: end)
            #expect(facts.subject.text == "CN=node1" && facts.subject.commonName == "node1")
            #expect(facts.isSelfSigned && facts.serialText == "FF02")
            #expect(facts.notBefore == 1_700_000_000 && facts.notAfter == end)
            #expect(facts.names.text == "a.example, 10.0.0.1, fd00::1")
        }
    }

    @Test("parsing a truncated or corrupted certificate never crashes")
    func hostileBytes() throws {
        let bytes = try SelfSignedCertificate(
            commonName: "a", hosts: ["b", "10.0.0.1"], serial: [1], notBefore: 0, notAfter: 1
        ).reproducible(seed: Array(1...32))
        for count in bytes.indices {
            #expect(throws: MalformedBytes.self) { try CertificateFacts(Array(bytes[..<count])) }
        }
        for index in bytes.indices {
            for value in [0, 0x30, 0x7f, 0x80, 0x84, 0xff] as [UInt8] {
                var damaged = bytes
                damaged[index] = value
                _ = try? CertificateFacts(damaged)
                _ = try? RevocationList(damaged)
            }
        }
    }

    @Test("a certificate's subject cannot inject lines into the log")
    func controlCharacters() throws {
        let facts = try certificate("a\nb\u{1b}[31m" + String(repeating: "c", count: 500))
        #expect(facts.subject.text.hasPrefix("CN=a?b?[31mcc") && facts.subject.text.count == 201)
    }

    @Test(
        "host names, wildcards and addresses are matched by the rules of TLS",
        arguments: [
            ("a.example", "A.Example.", true), ("*.example.org", "a.example.org", true),
            ("*.example.org", "a.b.example.org", false), ("*.example.org", "example.org", false),
            ("*.org", "example.org", true), ("*", "a", false),
            ("a*.example.org", "ab.example.org", false),
            ("10.0.0.1", "10.0.0.1", true), ("10.0.0.1", "10.0.0.2", false),
            ("fd00::1", "fd00:0::0:1", true), ("10.0.0.1", "::ffff:10.0.0.1", true),
        ])
    func names(name: String, host: String, isMatch: Bool) throws {
        #expect(try certificate(hosts: [name]).names.contains(host) == isMatch)
    }

    @Test(
        "IPv4 and IPv6 addresses are parsed in all their notations",
        arguments: [
            ("1.2.3.4", 4), ("::", 16), ("::1", 16), ("1::", 16), ("fe80::1%eth0", 16),
            ("1:2:3:4:5:6:7:8", 16), ("::1.2.3.4", 16), ("1.2.3", nil), ("1.2.3.256", nil),
            ("localhost", nil), ("1:2:3:4:5:6:7", nil), ("1::2::3", nil), ("12345::", nil),
            ("", nil), (":", nil), ("1:2:3:4:5:6:7::8", nil),
        ] as [(String, Int?)])
    func addresses(text: String, byteCount: Int?) {
        #expect(IPAddress(text)?.bytes.count == byteCount)
    }

    @Test("dates are correct across months, leap days and centuries")
    func dates() throws {
        let known: [(Int64, String)] = [
            (0, "1970-01-01 00:00 UTC"), (951_782_400, "2000-02-29 00:00 UTC"),
            (4_107_542_399, "2100-02-28 23:59 UTC"), (4_107_542_400, "2100-03-01 00:00 UTC"),
            (-1, "1969-12-31 23:59 UTC"), (1_797_638_400, "2026-12-19 00:00 UTC"),
        ]
        for (seconds, text) in known {
            #expect(CalendarTime(seconds: seconds).text == text)
            #expect(try certificate(from: seconds, to: seconds).notAfter == seconds)
        }
    }

    @Test("PEM blocks are found regardless of surrounding text and line endings")
    func files() {
        let block = "-----BEGIN A-----\nAQID\n-----END A-----\n"
        for text in [
            block, "\u{feff}" + block, "Certificate:\n    Data: x\n" + block,
            block.replacing("\n", with: "\r\n"), block.replacing("\n", with: " \n\n  "),
        ] {
            let file = PEMFile(Array(text.utf8))
            #expect(file.blocks.map(\.bytes) == [[1, 2, 3]] && file.damaged.isEmpty, "\(text)")
        }
        #expect(PEMFile(Array(block.utf8)).blocks.first?.text == Array(block.utf8))
        for text in [
            "-----BEGIN A-----\nAQID\n", "-----BEGIN A-----\n*\n-----END A-----",
            "-----BEGIN A-----\nAQID\n-----END B-----",
        ] {
            #expect(PEMFile(Array(text.utf8)).damaged == ["A"], "\(text)")
        }
    }

    @Test("a rejection message includes the certificate and the name or date at fault")
    func objections() throws {
        let facts = try certificate(hosts: ["a", "b"], from: 0, to: 86_400)
        func dates(_ now: Int64) -> String {
            CertificateRejection.dates(of: facts, now: now)?.description ?? ""
        }
        let title = "the certificate \"CN=node1\" (serial 81)"
        #expect(dates(86_401) == "\(title) expired on 1970-01-02 00:00 UTC; renew it")
        #expect(dates(-1).hasPrefix("\(title) is not valid before 1970-01-01 00:00 UTC"))
        #expect(
            CertificateRejection.unknownIssuer(facts, file: "ca.pem").description
                == "\(title) is self-signed and is not in ca.pem")
        #expect(
            CertificateRejection.nameMismatch(facts, host: "c").description
                == "\(title) is for a, b, not for c")
    }

    @Test(
        "a server is identified by an alternative name, its address, or else its common name",
        arguments: [
            (["etcd_1"], "etcd_1", true), (["10.0.0.1"], "db", true), (["10.0.0.2"], "db", false),
            ([], "node1", true), ([], "node2", false), (["other"], "node1", false),
            (["db*.test"], "db1.test", true), (["db*.test"], "web.test", false),
            (["db*.test"], "db1.a.test", false), (["*.0.0.1"], "10.0.0.1", false),
        ] as [([String], String, Bool)])
    func serverIdentity(names: [String], host: String, isMatch: Bool) throws {
        #expect(try certificate(hosts: names).identifiesServer(host, at: "10.0.0.1") == isMatch)
    }
}
