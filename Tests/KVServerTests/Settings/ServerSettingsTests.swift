import Foundation
import MartletTestSupport
import Testing

@testable import KVServer

/// Parses arguments and environment variables as kvserver does.
private func given(
    _ arguments: [String], _ environment: [String: String] = [:]
) throws -> RawSettings {
    try RawSettings(ServerCommandLine(arguments), environment: environment)
}

private func configuration(
    _ arguments: [String], _ environment: [String: String] = [:]
) throws -> ServerConfiguration {
    try ServerConfiguration(try given(arguments, environment))
}

/// Returns the error message for settings that must be rejected.
private func rejection(
    _ arguments: [String], _ environment: [String: String] = [:]
) throws -> String {
    let error = #expect(throws: StartupError.self) { try configuration(arguments, environment) }
    #expect(error?.exitStatus == .invalidSettings)
    return error?.description ?? ""
}

@Suite("A server's flags and variables")
struct ServerSettingsTests {
    @Test("docs/reference/settings.md matches the flag table")
    func page() throws {
        let root = Repository.root
        let file = root.appendingPathComponent("docs/reference/settings.md")
        let page = try String(contentsOf: file, encoding: .utf8)
        let beginning = try #require(page.range(of: "## Supported settings\n"))
        if ProcessInfo.processInfo.environment["MARTLET_UPDATE_SETTINGS"] != nil {
            let text = page[..<beginning.lowerBound] + SettingsPage.text
            try text.write(to: file, atomically: true, encoding: .utf8)
        } else {
            #expect(
                page[beginning.lowerBound...] == SettingsPage.text,
                "to regenerate it, run this test with MARTLET_UPDATE_SETTINGS=1")
        }
    }

    @Test("flag names are unique, and every default is valid for its type")
    func table() throws {
        #expect(Set(FlagTable.names).count == FlagTable.names.count)
        for flag in FlagTable.all {
            var settings = RawSettings()
            try settings.set(flag, flag.defaultValue, source: flag.name)
            #expect(settings.warnings == [])
            try settings.checkRejected()
            #expect(SettingsHelp.text.contains("  --\(flag.name) ") == flag.isSupported)
        }
    }

    @Test("a flag overrides MARTLET_…, which overrides ETCD_…, and an empty variable is ignored")
    func order() throws {
        let environment = [
            "ETCD_NAME": "etcd", "MARTLET_NAME": "martlet", "ETCD_DATA_DIR": " \"/data\"\r",
            "MARTLET_DATA_DIR": "", "ETCD_MAX_TXN_OPS": "7",
            "ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL": "",
            "ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL": "5s",
        ]
        let byVariables = try configuration([], environment)
        #expect(byVariables.name == "martlet" && byVariables.dataDirectory == "/data")
        #expect(byVariables.replica.maxTxnOperations == 7)
        #expect(byVariables.replica.watchProgressMicroseconds == 5_000_000)
        #expect(try configuration(["--name=flag"], environment).name == "flag")
        #expect(
            try configuration(["--max-txn-ops", "9"], environment).replica.maxTxnOperations == 9)
        #expect(try configuration([]).replica.watchProgressMicroseconds == 600_000_000)
    }

    @Test(
        "flags are parsed with Go's syntax",
        arguments: [
            ["--name", "a"], ["-name", "a"], ["--name=a"], ["-name=a"], ["--name=b", "--name=a"],
            ["--pre-vote", "--name", "a"], ["--pre-vote=false", "--name=a"],
            ["--enable-v2=T", "--name=a"], ["--max-txn-ops=0x2710", "-name", "a"],
        ])
    func spellings(arguments: [String]) throws {
        let configuration = try configuration(arguments)
        #expect(configuration.name == "a" && configuration.replica.maxTxnOperations == 10_000)
    }

    @Test("an unknown or malformed flag is rejected with a suggestion")
    func slips() throws {
        #expect(try rejection(["--datadir", "/x"]).contains("try --data-dir"))
        #expect(try rejection(["--listen-cleint-urls=x"]).contains("try --listen-client-urls"))
        #expect(try rejection(["--name"]).contains("--name has no value"))
        #expect(try rejection(["--name", "--data-dir", "/x"]).contains("--name has no value"))
        #expect(try rejection(["--pre-vote", "false"]).contains("write --pre-vote=false"))
        #expect(try rejection(["serve"]).contains("is neither a command"))
        #expect(try rejection(["--initial-cluster", ""]).contains("is empty"))
        #expect(try rejection(["--max-cluster-version", ""]).contains("is empty"))
        #expect(try rejection(["--max-cluster-version", "7"]).contains("is below 8"))
        #expect(try rejection(["--kept-changes-days", "0"]).contains("change-history-days"))
        #expect(try rejection(["--quota-backend-bytes=8GiB"]).contains("a unit: 8589934592"))
    }

    @Test("unknown environment variables are reported, with the closest known name")
    func unknown() throws {
        let environment = [
            "ETCD_NAME": "a", "ETCD_DATADIR": "/x", "ETCD_OPTIONS": "",
            "ETCD_UNSUPPORTED_ARCH": "arm",
            "etcd_wal_dir": "/x", "ETCDCTL_API": "3", "MARTLET_ENDPOINTS": "a",
            "MARTLET_NAMES": "b",
            "PATH": "/",
        ]
        #expect(
            try given([], environment).unknownVariables == [
                "ETCD_DATADIR (try ETCD_DATA_DIR)", "ETCD_UNSUPPORTED_ARCH",
                "MARTLET_NAMES (try MARTLET_NAME)", "etcd_wal_dir (try ETCD_WAL_DIR)",
            ])
    }

    @Test("the error for an invalid value names its environment variable")
    func complaints() throws {
        #expect(
            try rejection([], ["ETCD_HEARTBEAT_INTERVAL": "fast"]).hasPrefix(
                "ETCD_HEARTBEAT_INTERVAL"))
        #expect(
            try rejection([], ["ETCD_LISTEN_CLIENT_URLS": "unix://a:1"])
                .hasPrefix("ETCD_LISTEN_CLIENT_URLS has"))
    }

    @Test(
        "an unsupported security setting is rejected rather than ignored",
        arguments: ["--host-whitelist=a"])
    func protection(flag: String) throws {
        #expect(try rejection([flag]).contains("is not supported"))
        let name = String(flag.dropFirst(2).prefix { $0 != "=" })
        let value = flag.split(separator: "=").dropFirst().first.map(String.init) ?? "true"
        let variable = "ETCD_" + name.uppercased().replacing("-", with: "_")
        #expect(try rejection([], [variable: value]).contains(variable))
        // An empty value is the same as the default, so it is accepted.
        _ = try configuration(["--\(name)="])
    }

    @Test("an ignored setting produces a warning unless it has its default value")
    func notes() throws {
        let notes = try given(["--enable-v2", "--max-wals=5", "--backend-batch-limit=10"]).warnings
        #expect(notes.count == 2)
        #expect(try given(["--log-outputs=stderr", "--logger=zap"]).warnings == [])
        #expect(notes.contains { $0.hasPrefix("--backend-batch-limit has no effect: there is no") })
    }

    @Test("advertising a wildcard address produces a warning")
    func everywhere() throws {
        let listen = "--listen-client-urls=http://0.0.0.0:1"
        #expect(try configuration([listen]).warnings.first?.contains("http://0.0.0.0:1") == true)
        #expect(try configuration([listen, "--advertise-client-urls=http://a:1"]).warnings == [])
    }

    @Test(
        "auto-compaction retention is a duration or a number of revisions",
        arguments: [
            (nil, "0", nil), ("periodic", "0h", nil),
            (nil, "1", .periodic(microseconds: 3_600_000_000)),
            (nil, "30m", .periodic(microseconds: 1_800_000_000)),
            ("periodic", "1h30m", .periodic(microseconds: 5_400_000_000)),
            ("revision", "1000", .revisions(1_000)), ("revision", "0", nil),
        ] as [(String?, String, AutoCompaction?)])
    func autoCompaction(mode: String?, retention: String, expected: AutoCompaction?) throws {
        let flags = ["--auto-compaction-retention", retention]
        let all = flags + (mode.map { ["--auto-compaction-mode", $0] } ?? [])
        let configuration = try configuration(all)
        #expect(configuration.autoCompaction == expected)
        #expect(configuration.replica.history.retention == expected?.retention ?? .everything)
    }

    @Test(
        "an invalid auto-compaction retention is rejected",
        arguments: [["1.5"], ["-1"], ["-1h"], ["soon"], ["1h", "--auto-compaction-mode=revision"]])
    func badRetention(arguments: [String]) throws {
        let text = try rejection(["--auto-compaction-retention"] + arguments)
        #expect(text.contains("--auto-compaction-retention is"))
    }

    @Test("zero and negative values of the quota and snapshot count have etcd's meaning")
    func numbers() throws {
        let usual = try configuration(["--quota-backend-bytes=0", "--snapshot-count=0"]).replica
        #expect(usual.store.quotaBytes == 2 << 30 && usual.snapshotEntries == .max)
        #expect(usual.announcedQuotaBytes == min(2 << 30, usual.history.memoryBudgetBytes))
        var explicit = try configuration(["--quota-backend-bytes=2147483648"]).replica
        explicit.history.memoryBudgetBytes = 1
        #expect(explicit.profile.quotaBytes == 2 << 30)
        #expect(
            try configuration(["--quota-backend-bytes=-1"]).replica.store.quotaBytes
                == UInt64(Int64.max))
        #expect(try configuration(["--snapshot-count=100"]).replica.snapshotEntries == 100)
    }

    @Test(
        "the canonical form of a URL is stable, because member IDs are derived from it",
        arguments: [
            ("http://Node1:2380", "http://Node1:2380"), ("http://a:2380/", "http://a:2380"),
            ("http://a:+2380", "http://a:2380"), ("http://::1:2380", "http://[::1]:2380"),
            ("http://[::1]:2380", "http://[::1]:2380"), ("http://[a]:02380", "http://a:2380"),
        ])
    func stableText(text: String, normal: String) throws {
        #expect(try Endpoint(text, flag: "--x").description == normal)
    }

    @Test("spacing, quotes and scheme case in --initial-cluster do not change the IDs")
    func members() throws {
        let plain = try configuration([
            "--name", "n1", "--initial-cluster", "n1=http://Node1:2380,n2=http://b:2380",
            "--initial-advertise-peer-urls", "http://Node1:2380",
        ])
        let typed = try configuration([
            "--name", "n1", "--initial-cluster", "\"n1=HTTP://Node1:2380/, n2 = http://b:2380,\"",
            "--initial-advertise-peer-urls", "node1:2380 ",
        ])
        #expect(typed.initialClusterID == plain.initialClusterID)
        // The member ID must match the one that earlier releases computed.
        #expect(plain.initialMemberID == Self.releasedMemberID)
    }

    /// The first eight bytes of the SHA-1 of "http://Node1:2380martlet-cluster".
    private static let releasedMemberID: UInt64 = 0x6f28_7e4f_0a43_e8df
}

/// Released flags must keep working, because systemd units and containers use them. `kvctl` has the
/// same rule.
@Suite("Released server flags")
struct ReleasedServerFlagsTests {
    @Test(
        "every released flag is still accepted",
        arguments: [
            "--name=a", "--data-dir=/x", "--listen-client-urls=http://a:1",
            "--advertise-client-urls=http://a:1", "--listen-peer-urls=http://a:1",
            "--initial-advertise-peer-urls=http://a:1", "--initial-cluster=default=http://a:1",
            "--initial-cluster-token=a", "--initial-cluster-state=existing",
            "--heartbeat-interval=50", "--election-timeout=2000", "--snapshot-count=5",
            "--max-request-bytes=5", "--max-txn-ops=5", "--quota-backend-bytes=5",
            "--idle-poll=0", "--log-level=warn", "--log-format=json", "--change-history-days=7",
        ])
    func parse(flag: String) throws {
        let parts = flag.split(separator: "=", maxSplits: 1).map(String.init)
        #expect(try given([flag]).values.values.map(\.text) == [parts[1]])
        #expect(try given(parts).values.values.map(\.text) == [parts[1]])
        #expect(throws: StartupError.self) { try given(["--no" + flag]) }
    }
}
