import EtcdMessages
import EtcdWire
import Foundation
import MartletHTTP2
import MartletProcessSupport
import MartletTestSupport
import Testing

@testable import KVServer

/// A real Prometheus scrapes real members and evaluates the dashboard's queries and the alert
/// rules.
@Suite("Monitoring", .serialized)
struct MonitoringTests {
    private static let monitoring = Repository.url("monitoring")

    private static func program(_ name: String) -> String {
        ForeignTool.prometheusDirectory + "/" + name
    }

    private func metrics(of port: Int) throws -> String {
        let response = try run("curl", ["-sSf", "http://127.0.0.1:\(port)/metrics"])
        try #require(response.code == 0, "\(response.errors)")
        return response.output
    }

    /// The value of a series in the exposition text, or nil if it is absent.
    private func value(_ series: String, in text: String) -> Double? {
        text.split(separator: "\n").first { $0.hasPrefix(series + " ") }
            .flatMap { $0.split(separator: " ").last }.flatMap { Double($0) }
    }

    @Test(
        "the alert rules fire when they should", .needs(.prometheus),
        arguments: ["alerts_test.yml", "alerts_days_test.yml"])
    func rules(name: String) throws {
        let file = Self.monitoring.appendingPathComponent(name).path
        let result = try run(
            Self.program("promtool"), ["test", "rules", file], limitSeconds: scriptLimitSeconds)
        #expect(result.code == 0, "\(result.output)\(result.errors)")
    }

    @Test("help texts and labels are escaped, and metrics without a value are omitted")
    func text() {
        let metric = Metric(.gauge, "a_bytes", "Two\nlines, a \\ and a \"word\".")
        var text = MetricsText()
        text.add(metric, [(["b": "1\n\\\"", "c": "2"], 3)])
        text.add(Metric(.gauge, "d", "Nobody knows."), nil)
        text.add(Metric(.histogram, "e", "Times."), Histogram(bounds: [1], counts: [2, 1], sum: 4))
        #expect(
            String(decoding: text.bytes, as: UTF8.self) == #"""
                # HELP a_bytes Two\nlines, a \\ and a "word".
                # TYPE a_bytes gauge
                a_bytes{b="1\n\\\"",c="2"} 3
                # HELP e Times.
                # TYPE e histogram
                e_bucket{le="1.0"} 2
                e_bucket{le="+Inf"} 3
                e_sum 4.0
                e_count 3

                """#)
    }

    @Test("a request's tag preserves its stream and method, and measures its latency")
    func callTag() {
        let began: UInt64 = 0xffff_ffff_f000_0000
        let call = UnaryRequestTag(StreamID(.max), .healthWatch, began: began)
        #expect(call.stream == StreamID(.max))
        #expect(call.methodNumber == Int(RPCMethod.healthWatch.rawValue))
        #expect(call.ticks(until: began) == 0)
        // The low bits of the clock have wrapped around.
        #expect(call.ticks(until: began &+ 10 * UnaryRequestTag.tickNanoseconds) == 10)
        let later = began &+ 60_000_000_000
        #expect(call.ticks(until: later) == 60_000_000_000 / UnaryRequestTag.tickNanoseconds)
    }

    @Test("promtool reports no problems in the metrics", .needs(.curl, .prometheus))
    func lint() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let text = try metrics(of: cluster.clientPorts[0])
        let result = try run(Self.program("promtool"), ["check", "metrics"], input: text)
        // etcd's names for its gauges of keys and watches end in `_total`, and one counter's does not.
        let problems = (result.output + result.errors).split(separator: "\n").filter {
            !($0.hasPrefix("etcd_debugging_mvcc_") && $0.hasSuffix(#""_total" suffix"#))
                && !$0.hasPrefix("etcd_server_health_failures counter")
        }
        #expect(problems == [])
    }

    @Test("peers, ranges, requests and failed health checks have etcd's metrics", .needs(.curl))
    func etcdCounts() async throws {
        let cluster: ProcessCluster = try await ProcessCluster.started(size: 2)
        let port: Int = cluster.clientPorts[0]
        let client: RawClient = try await cluster.connect()
        let before: String = try metrics(of: port)
        func activePeers() throws -> [Character?] {
            try metrics(of: port).split(separator: "\n")
                .filter { $0.hasPrefix("etcd_network_active_peers{Local=") }.map(\.last)
        }
        #expect(try activePeers() == ["1"])
        #expect(try await client.count(prefix: "k") == 0)
        cluster.kill9(1)
        try await eventually("the peer is inactive") { try activePeers() == ["0"] }
        #expect(try ProcessCluster.probe(port, "/health").body.contains("DOWN"))
        let after: String = try metrics(of: port)
        for series in [
            "etcd_mvcc_range_total", "etcd_server_health_failures",
            #"etcd_server_client_requests_total{client_api_version="unknown",type="unary"}"#,
        ] {
            let earlier: Double = try #require(value(series, in: before))
            #expect(value(series, in: after) == earlier + 1, "\(series)")
        }
        await client.connection.close()
    }

    @Test("each request is counted once, whatever its outcome", .needs(.curl))
    func calls() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let port = cluster.clientPorts[0]
        let client = try await RawClient.connect(port: port)
        for number in 0..<5 { _ = try await client.put("k\(number)", "v") }
        // One invalid request, one with a failed precondition, and one through the JSON gateway.
        _ = try? await client.call(.put, [])
        _ = try? await client.call(.authEnable, [])
        let json = try run(
            "curl", ["-sS", "http://127.0.0.1:\(port)/v3/kv/put", "-d", "{\"key\":\"YQ==\"}"])
        #expect(json.code == 0)

        let put = #"{grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put""#
        let text = try metrics(of: port)
        #expect(value("grpc_server_started_total\(put)}", in: text) == 7)
        #expect(value("grpc_server_handled_total\(put),grpc_code=\"OK\"}", in: text) == 6)
        #expect(
            value("grpc_server_handled_total\(put),grpc_code=\"InvalidArgument\"}", in: text) == 1)
        #expect(value("grpc_server_handling_seconds_count\(put)}", in: text) == 7)
        let took = try #require(value("grpc_server_handling_seconds_sum\(put)}", in: text))
        #expect(took > 0 && took < 60)
        let users =
            #"{grpc_type="unary",grpc_service="etcdserverpb.Auth",grpc_method="AuthEnable""#
        #expect(
            value("grpc_server_handled_total\(users),grpc_code=\"FailedPrecondition\"}", in: text)
                == 1)
        await client.connection.close()
    }

    @Test(
        "a member reports when it last sent a snapshot, which is no backup yet",
        .needs(.curl, .etcdctl))
    func lastBackup() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let (port, series) = (cluster.clientPorts[0], "martlet_snapshot_sent_timestamp_seconds")
        #expect(value(series, in: try metrics(of: port)) == 0)
        let start = Date().timeIntervalSince1970.rounded(.down)
        let file = cluster.directory.appendingPathComponent("backup.snap").path
        let save = ["etcdctl", "--endpoints", "127.0.0.1:\(port)", "snapshot", "save", file]
        try #require(try run("env", ["ETCDCTL_API=3"] + save).code == 0)
        let sent = try #require(value(series, in: try metrics(of: port)))
        #expect((start...Date().timeIntervalSince1970).contains(sent))
        let backup: Double? = value("martlet_backup_timestamp_seconds", in: try metrics(of: port))
        #expect(backup == 0)
    }

    @Test(
        "a backup by kvctl counts only once it is on disk", .needs(.curl),
        arguments: ["backup.snap", "--dir backups"])
    func confirmedBackup(destination: String) async throws {
        let harness = try await KvctlHarness()
        func time(of event: String) throws -> Double {
            let text: String = try metrics(of: harness.cluster.clientPorts[0])
            return try #require(value("martlet_\(event)_timestamp_seconds", in: text))
        }
        let save: String = #"cd "$DIR"; "$KVCTL" snapshot save"#
        let failure: String = try harness.script(
            "(trap '' XFSZ; ulimit -f 0; \(save) \(destination)) 2>&1 | cat")
        #expect(failure.contains("File too large"))
        _ = try harness.script("\(save) - | cat >/dev/null")
        #expect(try time(of: "snapshot_sent") > 0)
        #expect(try time(of: "backup") == 0)
        _ = try harness.script("\(save) \(destination)")
        #expect(try time(of: "backup") >= time(of: "snapshot_sent"))
    }

    @Test("a watch stream counts as open until its client disconnects", .needs(.curl, .etcdctl))
    func openStreams() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let port = cluster.clientPorts[0]
        func openWatches() throws -> Double {
            let labels =
                #"{grpc_type="bidi_stream",grpc_service="etcdserverpb.Watch",grpc_method="Watch""#
            let lines = try metrics(of: port).split(separator: "\n")
            func sum(_ name: String) -> Double {
                lines.filter { $0.hasPrefix(name + labels) }
                    .compactMap { $0.split(separator: " ").last.flatMap { Double($0) } }
                    .reduce(0, +)
            }
            return sum("grpc_server_started_total") - sum("grpc_server_handled_total")
        }
        #expect(try openWatches() == 0)
        let watch = Process()
        watch.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        watch.arguments = ["etcdctl", "--endpoints", "127.0.0.1:\(port)", "watch", "k"]
        watch.environment = ProcessInfo.processInfo.environment.merging(["ETCDCTL_API": "3"]) { $1 }
        watch.standardOutput = FileHandle.nullDevice
        try watch.run()
        try await eventually("the watch is open") { try openWatches() == 1 }
        watch.terminate()
        watch.waitUntilExit()
        try await eventually("the watch has ended") { try openWatches() == 0 }
    }

    // MARK: - Prometheus

    /// Every query of the dashboard must return data, and no alert may fire except for latency,
    /// which depends on the machine.
    @Test(
        "Prometheus scrapes three members and has data for every dashboard query",
        .needs(.curl, .prometheus))
    func dashboard() async throws {
        let cluster = try await ProcessCluster.started(
            size: 3, extraArguments: [ProcessCluster.slowElections])
        let prometheus = try Prometheus(scraping: cluster, program: Self.program("prometheus"))
        let port = cluster.clientPorts[0]
        let load = Task {
            let client = try await RawClient.connect(port: port)
            var number = 0
            while !Task.isCancelled {
                number += 1
                _ = try await client.put("k\(number % 100)", "v")
                // A few requests per scrape are enough, and leave CPU time for other tests.
                try await Task.sleep(for: .milliseconds(20))
            }
            await client.connection.close()
        }
        defer { load.cancel() }
        let file = Self.monitoring.appendingPathComponent("grafana-dashboard.json")
        let dashboard = try #require(
            try JSONSerialization.jsonObject(with: Data(contentsOf: file)) as? [String: Any])
        let panels = try #require(dashboard["panels"] as? [[String: Any]])
        let expressions = panels.flatMap { $0["targets"] as? [[String: Any]] ?? [] }
            .compactMap { $0["expr"] as? String }
        try #require(expressions.count > 20)
        for expression in expressions {
            let query = expression.replacing("$job", with: Prometheus.job)
                .replacing("$__rate_interval", with: "20s")
            try await eventually("data for \(expression)") {
                try prometheus.hasAnswer(query)
            }
        }
        #expect(try prometheus.numbers("count(up == 1)") == [3])
        #expect(try prometheus.numbers("sum(etcd_server_is_leader)") == [1])
        // Each member measures its links to two peers.
        try await eventually("six measured links") {
            try prometheus.numbers(
                "count(etcd_network_peer_round_trip_time_seconds_count > 0)") == [6]
        }
        #expect(try prometheus.numbers(#"count(ALERTS{alertname!~".*Slow"})"#) == [])
    }
}

/// A Prometheus process with the project's alert rules. It is killed on deinitialization.
private final class Prometheus {
    static let job = "martlet-test"

    private let process = Process()
    private let port: Int

    init(scraping cluster: ProcessCluster, program: String) throws {
        port = try Ports.free(1)[0]
        let rules = Repository.url("monitoring/alerts.yml").path
        let targets = cluster.clientPorts.map { "'127.0.0.1:\($0)'" }.joined(separator: ", ")
        let file = cluster.directory.appendingPathComponent("prometheus.yml")
        try """
        global: {scrape_interval: 1s, evaluation_interval: 1s}
        rule_files: ['\(rules)']
        scrape_configs:
          - job_name: \(Self.job)
            static_configs: [{targets: [\(targets)]}]
        """.write(to: file, atomically: true, encoding: .utf8)
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = [
            program, "--config.file", file.path,
            "--storage.tsdb.path", cluster.directory.appendingPathComponent("prometheus").path,
            "--web.listen-address", "127.0.0.1:\(port)", "--log.level", "error",
        ]
        try process.run()
    }

    deinit {
        // Its data is not needed, so skip the graceful shutdown.
        if process.isRunning { kill(process.processIdentifier, SIGKILL) }
        process.waitUntilExit()
    }

    /// The current values of an expression. Empty while Prometheus is still starting.
    func numbers(_ expression: String) throws -> [Double] {
        let response = try run(
            "curl",
            [
                "-sS", "http://127.0.0.1:\(port)/api/v1/query", "--data-urlencode",
                "query=\(expression)",
            ])
        guard response.code == 0,
            let object = try? JSONSerialization.jsonObject(with: Data(response.output.utf8)),
            let data = (object as? [String: Any])?["data"] as? [String: Any]
        else { return [] }
        let samples = data["result"] as? [[String: Any]] ?? []
        return samples.compactMap { ($0["value"] as? [Any])?.last as? String }
            .compactMap { Double($0) }
    }

    /// Whether the expression has a value other than NaN.
    func hasAnswer(_ expression: String) throws -> Bool {
        try numbers(expression).contains { !$0.isNaN }
    }
}
