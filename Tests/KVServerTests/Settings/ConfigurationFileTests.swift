import Testing

@testable import KVServer

/// Tests configuration files in etcd's format, with the variations that operators and editors
/// produce.
@Suite("A server's configuration file")
struct ConfigurationFileTests {
    private func settings(_ text: String) throws -> RawSettings {
        try ConfigurationFile.settings(in: Array(text.utf8), called: "m.yaml")
    }

    private func rejection(_ text: String) throws -> String {
        let error = #expect(throws: StartupError.self) {
            let settings = try settings(text)
            try settings.checkRejected()
            _ = try ServerConfiguration(settings)
        }
        #expect(error?.exitStatus == .invalidSettings)
        return error?.description ?? ""
    }

    private static let sample = """
        # A comment
        name: 'n1'
        data-dir:
        heartbeat-interval: 50
        listen-client-urls: http://a:1,http://b:2
        log-outputs: [stderr]
        watch-progress-notify-interval: 5000000000
        auto-compaction-retention: "1"
        client-transport-security:
          cert-file:
          client-cert-auth: false
        """

    @Test(
        "different encodings and YAML styles produce the same settings",
        arguments: [
            sample, "\u{feff}" + sample, sample.replacing("\n", with: "\r\n"),
            sample.replacing("50\n", with: "\"50\"\n"), "---\n" + sample + "\n...\n",
            sample.replacing("http://a:1,http://b:2", with: "[http://a:1, \"http://b:2\"]"),
            sample.replacing("http://a:1,http://b:2", with: "\n  - http://a:1\n  - http://b:2"),
            sample.replacing("5000000000", with: "5s"), sample.replacing("name:", with: "Name:"),
            sample.replacing("'n1'", with: "“n1”"),
        ])
    func forms(text: String) throws {
        let configuration = try ServerConfiguration(try settings(text))
        #expect(configuration.name == "n1" && configuration.dataDirectory == "n1.martlet")
        #expect(configuration.listenClients.map(\.port) == [1, 2])
        #expect(configuration.replica.raft.heartbeatIntervalMicroseconds == 50_000)
        #expect(configuration.replica.watchProgressMicroseconds == 5_000_000)
        #expect(configuration.autoCompaction == .periodic(microseconds: 3_600_000_000))
    }

    @Test("each key of etcd's security groups has etcd's meaning", arguments: ["client", "peer"])
    func securityGroup(side: String) throws {
        func options(_ more: String) throws -> (TLSSettings, names: [String]?, hosts: [String]?) {
            let group = """
                \(side)-transport-security: {cert-file: c, key-file: k, client-cert-file: cc, \
                client-key-file: ck, client-cert-auth: true, trusted-ca-file: ca, auto-tls: false, \
                skip-client-san-verification: true, \(more)}
                """
            let tls = try ServerConfiguration(try settings(group)).tls
            let own = side == "client" ? tls.clients : tls.members
            #expect(own?.caFile?.path == "ca" && own?.verifiesPeer == true)
            return (tls, own?.allowedCommonNames, own?.allowedHosts)
        }
        let (tls, names, hosts) = try options("allowed-cn: [a, 'B, Inc'], allowed-hostname: []")
        #expect(names == ["a", "B, Inc"] && hosts == [])
        #expect(tls.checksMemberAddresses == (side == "client"))
        let byHost = try options("allowed-hostname: [a]")
        #expect(byHost.names == [] && byHost.hosts == ["a"])
        for wrong in ["allowed-cn: ['']", "allowed-cn: [a], allowed-hostname: [a]"] {
            #expect(throws: StartupError.self) { try options(wrong) }
        }
    }

    @Test("0 selects the default where it does in etcd")
    func zeroValues() throws {
        let zeros = try ServerConfiguration(
            try settings(
                """
                {auth-token-ttl: 0, bcrypt-cost: 0, self-signed-cert-validity: 0, auto-tls: true, \
                warning-unary-request-duration: 0, watch-progress-notify-interval: 0}
                """))
        #expect(zeros.auth.tokenTTL == .seconds(300) && zeros.auth.bcryptCost == 10)
        #expect(zeros.slowRequestThreshold == .milliseconds(300))
        #expect(zeros.replica.watchProgressMicroseconds == 600_000_000)
    }

    @Test(
        "UTF-16 and no-break spaces are rejected with their cause",
        arguments: [
            ([0xff, 0xfe] + "name: n1".utf8.flatMap { [$0, 0] }, "UTF-16"),
            (Array("name:\u{a0}n1".utf8), "no-break"),
            (Array("name:\u{a0}n1\ndata-dir: d".utf8), "no-break"),
        ] as [([UInt8], String)])
    func pasted(bytes: [UInt8], cause: String) throws {
        let error = #expect(throws: StartupError.self) {
            try ConfigurationFile.settings(in: bytes, called: "m.yaml")
        }
        #expect(error?.description.contains(cause) == true)
    }

    @Test(
        "an invalid file is rejected with the line, the cause and the remedy",
        arguments: [
            ("name: a\ndata_dir: /x", "m.yaml:2: unknown setting data_dir; try data-dir"),
            ("name: a\nlisten-urls-for-all: x", "m.yaml:2: unknown setting"),
            ("name: a\nname: b", "m.yaml:2: name is already set in line 1"),
            ("name: a\n\tdata-dir: b", "m.yaml:2: the line begins with a tab"),
            ("client-transport-security:\n\tcert-file: b", "m.yaml:2: the line begins with a tab"),
            ("name:a", "a space after the colon"),
            ("ETCD_NAME=a\nETCD_DATA_DIR=b", "is not a setting"),
            ("- name: a", "a list instead of settings"),
            ("name: [a, b]", "m.yaml:1: name is a list"),
            ("name:\n  first: a", "m.yaml:1: name is not a section"),
            ("name: a\n---\nname: b", "m.yaml:2: a second document"),
            ("name: &a x\ndata-dir: *a", "m.yaml:2: aliases (*name) are not supported"),
            ("heartbeat-interval: 1,000", "m.yaml:1: heartbeat-interval is \"1,000\""),
            ("heartbeat-interval: 100ms", "use an integer"),
            ("listen-client-urls: unix://a:1", "m.yaml:1: listen-client-urls has"),
            (
                "client-transport-security:\n  cert-file: /a",
                "m.yaml:2: cert-file is set without --key-file"
            ),
            (
                "peer-transport-security:\n  cert-file: /a",
                "m.yaml:2: cert-file is set without --peer-key-file"
            ),
            (" \n", "m.yaml: the file is empty"),
            ("config-file: b", "config-file cannot be set in a file"),
            (
                "max-learners: 1\nexperimental-max-learners: 1",
                "duplicates m.yaml:1: max-learners"
            ),
        ])
    func complaints(text: String, expected: String) throws {
        let refusal = try rejection(text)
        #expect(refusal.contains(expected), "\(refusal)")
    }

    @Test("invalid UTF-8 is reported with its line number")
    func codePage() throws {
        let bytes = Array("name: a\n# gr".utf8) + [0xfc, 0xdf] + Array("e\n".utf8)
        let error = #expect(throws: StartupError.self) {
            try ConfigurationFile.settings(in: bytes, called: "m.yaml")
        }
        #expect(error?.description.contains("m.yaml:2: the text is not UTF-8") == true)
    }
}
