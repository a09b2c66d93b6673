import Foundation
import MartletProcessSupport
import Testing

@testable import KVServer
@testable import MartletSecureTransport

@Suite("TLS settings")
struct TLSSettingsTests {
    private func settings(_ arguments: [String]) throws -> TLSSettings {
        try ServerConfiguration(
            RawSettings(ServerCommandLine(arguments), environment: [:])
        ).tls
    }

    private static let pair = ["--cert-file=c", "--key-file=k"]
    private static let peerPair = ["--peer-cert-file=c", "--peer-key-file=k"]

    @Test("TLS is disabled when no certificate is configured")
    func none() throws {
        let tls = try settings([])
        #expect(tls.clients == nil && tls.members == nil && tls.dialing == nil)
    }

    @Test("as in etcd, a CA file alone makes client certificates mandatory")
    func demands() throws {
        #expect(try settings(Self.pair).clients?.verifiesPeer == false)
        #expect(try settings(Self.pair + ["--trusted-ca-file=a"]).clients?.verifiesPeer == true)
        let open = try settings(Self.pair + ["--client-cert-auth", "--trusted-ca-file=a"])
        #expect(open.clients?.verifiesPeer == true)
        #expect(open.warnings.last?.contains("also accepts plaintext connections") == true)
        let closed = try settings(
            Self.pair + ["--trusted-ca-file=a", "--listen-client-urls=https://a:1"])
        #expect(closed.warnings.isEmpty)
        // Outbound peer connections always verify the peer's certificate.
        let members = try settings(Self.peerPair)
        #expect(members.members?.verifiesPeer == false && members.dialing?.verifiesPeer == true)
    }

    @Test(
        "incomplete or contradictory TLS settings are rejected",
        arguments: [
            (["--cert-file=c"], "--cert-file is set without --key-file"),
            (["--peer-key-file=k"], "--peer-key-file is set without --peer-cert-file"),
            (["--trusted-ca-file=a"], "--trusted-ca-file requires TLS to verify certificates"),
            (["--client-cert-auth"], "requires TLS to verify certificates"),
            (pair + ["--client-cert-auth"], "--client-cert-auth without a CA file"),
            (peerPair + ["--peer-client-cert-auth"], "--peer-client-cert-auth without a CA file"),
            (pair + ["--client-crl-file=r"], "--client-crl-file has no effect: certificates"),
            (
                pair + ["--client-cert-allowed-hostname=a"],
                "--client-cert-allowed-hostname has no effect: certificates"
            ),
            (
                peerPair + ["--peer-cert-allowed-cn=a"],
                "--peer-cert-allowed-cn has no effect: certificates"
            ),
            (
                peerPair + ["--peer-cert-allowed-cn=a", "--peer-cert-allowed-hostname=b"],
                "are mutually exclusive"
            ),
            (
                ["--peer-auto-tls", "--peer-client-cert-auth"],
                "--peer-auto-tls generates unverifiable certificates"
            ),
            (peerPair + ["--peer-client-cert-file=c"], "set both or neither"),
            (["--listen-peer-urls=https://a:1"], "https://a:1 needs a certificate"),
            (["--listen-metrics-urls=https://a:1"], "https://a:1 needs a certificate"),
            (
                ["--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"] + pair,
                "--tls-min-version is above --tls-max-version"
            ),
            (["--tls-min-version=TLS1.1"] + pair, "use TLS1.2 or TLS1.3"),
            (
                ["--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA265"] + pair,
                "try TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
            ),
            (["--cipher-suites=RC4"] + pair, "unknown cipher suite"),
            (
                [
                    "--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
                    "--tls-min-version=TLS1.3",
                ] + pair, "lists TLS 1.2 suites"
            ),
            (["--auto-tls", "--self-signed-cert-validity=0"], "choose 1 to 100"),
            (pair + ["--client-cert-allowed-hostname="], "is empty"),
        ] as [([String], String)])
    func refused(arguments: [String], text: String) throws {
        let error = #expect(throws: StartupError.self) { try settings(arguments) }
        #expect(error?.exitStatus == .invalidSettings)
        #expect(error?.description.contains(text) == true, "\(error?.description ?? "")")
    }

    @Test("client and peer URLs with the same address are rejected, whatever their schemes")
    func oneAddress() {
        let error = #expect(throws: StartupError.self) {
            try settings(
                Self.peerPair + [
                    "--listen-client-urls=http://a:1", "--listen-peer-urls=https://a:1",
                ])
        }
        #expect(error?.description.contains("use a different port for each") == true)
    }

    @Test("the configured TLS versions and cipher suites apply to clients and peers")
    func versions() throws {
        let tls = try settings(
            Self.pair + Self.peerPair + [
                "--tls-max-version=TLS1.2",
                "--cipher-suites=TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,TLS_AES_128_GCM_SHA256",
            ])
        for options in [tls.clients, tls.members, tls.dialing] {
            #expect(options?.highestVersion == .tls12)
            #expect(options?.cipherSuites.map(\.name) == ["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305"])
        }
    }
}

@Suite("TLS files")
struct TLSFileTests {
    private func source(_ pair: TestCA.Pair, ca: String? = nil) throws -> TLSSource {
        var options = TLSOptions()
        options.identity = .files(
            certificate: TLSFile(pair.certificate, setting: "--cert-file"),
            key: TLSFile(pair.key, setting: "--key-file"))
        options.caFile = ca.map { TLSFile($0, setting: "--trusted-ca-file") }
        options.verifiesPeer = ca != nil
        return try TLSSource(options, isServer: true)
    }

    private func errorMessage(_ pair: TestCA.Pair, ca: String? = nil) -> String {
        let error = #expect(throws: TLSFileError.self) { try source(pair, ca: ca) }
        return error?.description ?? ""
    }

    @Test("the error for an unusable TLS file names the file, cause and remedy", .needs(.openssl))
    func complaints() throws {
        let authority = try TestCA()
        let pair = try authority.issue("one")
        let other = try authority.issue("two")
        func with(_ certificate: String? = nil, key: String? = nil) -> String {
            errorMessage(.init(certificate: certificate ?? pair.certificate, key: key ?? pair.key))
        }
        let mixed = with(key: other.key)
        #expect(
            mixed.hasPrefix("the key in --key-file \(other.key) does not match the certificate"))
        #expect(mixed.contains("\"CN=one\" (serial "))
        #expect(with("/nowhere").contains("cannot read --cert-file /nowhere: No such file"))
        #expect(with(authority.directory.path).contains("Is a directory"))
        #expect(with(pair.key).contains("has no certificate, only \"PRIVATE KEY\""))
        #expect(with(key: pair.certificate).contains("has no private key"))
        try authority.write("", "empty")
        #expect(with(authority.path("empty")).contains("has no certificate; use a PEM file"))
        let text = try String(contentsOfFile: pair.certificate, encoding: .utf8)
        try authority.write(String(text.prefix(200)), "cut")
        #expect(with(authority.path("cut")).contains("a malformed PEM block \"CERTIFICATE\""))
        try authority.openssl([
            "pkey", "-in", pair.key, "-aes256", "-passout", "pass:x", "-out",
            authority.path("locked"),
        ])
        #expect(with(key: authority.path("locked")).contains("is encrypted"))
        #expect(errorMessage(pair, ca: pair.key).hasPrefix("--trusted-ca-file"))
    }

    @Test("PEM files are accepted with the extras that editors and openssl add", .needs(.openssl))
    func forms() throws {
        let authority = try TestCA()
        let pair = try authority.issue("one")
        let text = try String(contentsOfFile: pair.certificate, encoding: .utf8)
        let readable = try authority.openssl(["x509", "-text", "-in", pair.certificate])
        for (number, form) in [
            "\u{feff}" + text, text.replacing("\n", with: "\r\n"), readable,
            "Bag Attributes\n    localKeyID: 01\nsubject=CN = one\n" + text,
        ].enumerated() {
            try authority.write(form, "form\(number)")
            _ = try source(.init(certificate: authority.path("form\(number)"), key: pair.key))
        }
        // A key preceded by its curve parameters, as `openssl ecparam -genkey` writes it.
        try authority.openssl(["ec", "-in", pair.key, "-out", authority.path("old")])
        let key = try String(contentsOfFile: authority.path("old"), encoding: .utf8)
        try authority.write(
            "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n" + key,
            "old")
        _ = try source(.init(certificate: pair.certificate, key: authority.path("old")))
    }

    @Test(
        "changed files are reloaded, and the previous ones stay in use while they are unusable",
        .needs(.openssl))
    func reload() throws {
        let authority = try TestCA()
        let first = try authority.issue("one")
        let second = try authority.issue("two")
        let source = try source(first)
        var reported: [String] = []
        source.changed = { change in
            switch change {
            case .reloaded(let material): reported.append(material.certificate?.subject.text ?? "")
            case .unusable(let error): reported.append(error.cause)
            }
        }
        func name() -> String? { source.current.certificate?.subject.commonName }
        #expect(name() == "one" && reported.isEmpty)
        #expect(rename(second.certificate, first.certificate) == 0)
        // The new certificate does not match the old key yet.
        #expect(name() == "one" && name() == "one")
        #expect(reported.count == 1 && reported[0].contains("does not match"))
        #expect(rename(second.key, first.key) == 0)
        #expect(name() == "two" && reported.last == "CN=two" && reported.count == 2)
    }
}
