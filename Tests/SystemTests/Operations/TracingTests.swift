import EtcdMessages
import EtcdWire
import Foundation
import MartletHTTP2
import MartletProcessSupport
import Testing

/// Real members export spans to a collector and log slow and failed requests. The collector decodes
/// with OpenTelemetry's own protobuf messages.
@Suite("Tracing", .needs(.curl), .serialized) struct TracingTests {
    private static let callersTrace = "0af7651916cd43dd8448eb211c80319c"
    private static let callersSpan = "b7ad6b7169203331"

    /// Parses JSON Lines.
    private static func objects(_ text: String) -> [[String: Any]] {
        text.split(separator: "\n").compactMap {
            (try? JSONSerialization.jsonObject(with: Data($0.utf8))) as? [String: Any]
        }
    }

    private static func collector(
        port: Int = 0, refusals: Int = 0, tls: [String] = [], in folder: URL
    ) async throws -> (BackgroundCommand, port: Int) {
        let command = try BackgroundCommand(
            URL(fileURLWithPath: "/usr/bin/env"),
            [
                PythonScript.interpreter, PythonScript.path("collector.py"), "\(port)",
                "\(refusals)",
            ] + tls, in: folder)
        try await eventually("the collector listens: \(command.errors)") {
            objects(command.output).first?["port"] != nil
        }
        return (command, try #require(objects(command.output)[0]["port"] as? Int))
    }

    private static func put(_ port: Int, parent flags: String) throws {
        let result = try run(
            "curl",
            [
                "-sSf", "http://127.0.0.1:\(port)/v3/kv/put", "-d", #"{"key":"YQ=="}"#, "-H",
                "traceparent: 00-\(callersTrace)-\(callersSpan)-\(flags)",
            ])
        try #require(result.code == 0, "\(result.errors)")
    }

    @Test(
        "a request has a span in the client's trace, with a child span per step",
        .needs(.pythonClients),
        arguments: ["http/protobuf", "http/json"])
    func spans(encoding: String) async throws {
        let cluster = try ProcessCluster(size: 1)
        // The collector rejects the first export, so that the batch must be retried.
        let (collector, port) = try await Self.collector(
            refusals: encoding == "http/json" ? 1 : 0, in: cluster.directory)
        cluster.environment = [
            "OTEL_EXPORTER_OTLP_ENDPOINT": "http://127.0.0.1:\(port)",
            "OTEL_EXPORTER_OTLP_PROTOCOL": encoding, "OTEL_EXPORTER_OTLP_HEADERS": "x-key=1",
            "OTEL_TRACES_SAMPLER": "parentbased_always_off", "OTEL_BSP_SCHEDULE_DELAY": "100",
        ]
        let started: Double = Date().timeIntervalSince1970
        try await cluster.startAllAndWait()
        try Self.put(cluster.clientPorts[0], parent: "00")
        try Self.put(cluster.clientPorts[0], parent: "01")
        let client = try await cluster.connect()
        _ = try await client.put("untraced", "v")
        await client.connection.close()
        try await eventually("spans arrive") { Self.objects(collector.output).count >= 6 }

        let spans = Self.objects(collector.output).dropFirst()
        #expect(spans.count == 5)
        let call = try #require(spans.first { $0["name"] as? String == "etcdserverpb.KV/Put" })
        #expect(call["trace"] as? String == Self.callersTrace)
        #expect(call["parent"] as? String == Self.callersSpan)
        #expect(call["kind"] as? Int == 2)
        #expect(call["path"] as? String == "/v1/traces")
        #expect(call["key"] as? String == "1")
        let attributes = try #require(call["attributes"] as? [String: Any])
        #expect(attributes["rpc.grpc.status_code"] as? Int == 0)
        #expect(attributes["martlet.request"] as? String == #""a""#)
        let begin = try #require(call["begin"] as? Int)
        let end = try #require(call["end"] as? Int)
        let ended: Double = Double(end) / 1e9
        #expect(ended > started - 1)
        #expect(ended < Date().timeIntervalSince1970 + 1)
        let steps = spans.filter { $0["kind"] as? Int == 1 }
        #expect(steps.compactMap { $0["name"] as? String } == ["queue", "sync", "quorum", "apply"])
        for step in steps {
            #expect(step["parent"] as? String == call["id"] as? String)
            let stepBegin = try #require(step["begin"] as? Int)
            let stepEnd = try #require(step["end"] as? Int)
            #expect(begin <= stepBegin && stepBegin <= stepEnd && stepEnd <= end)
        }
    }

    @Test(
        "an HTTPS collector and the member authenticate each other with the configured files",
        .needs(.openssl, .pythonClients))
    func secured() async throws {
        let ca = try TestCA()
        let own = try ca.issue("collector")
        let member = try ca.issue("member", hosts: "")
        let cluster = try ProcessCluster(size: 1)
        let (collector, port) = try await Self.collector(
            tls: [own.certificate, own.key, ca.certificate], in: cluster.directory)
        cluster.environment = [
            "OTEL_EXPORTER_OTLP_ENDPOINT": "https://127.0.0.1:\(port)",
            "OTEL_BSP_SCHEDULE_DELAY": "50",
        ]
        func call() async throws {
            try await cluster.startAllAndWait()
            try Self.put(cluster.clientPorts[0], parent: "01")
        }
        // Nothing is sent to a collector whose certificate cannot be verified.
        try await call()
        try await eventually("the log has the reason: \(cluster.log(0))") {
            cluster.log(0).contains("is not in the system's CA list")
        }
        #expect(Self.objects(collector.output).count == 1)
        #expect(cluster.terminate(0) == 0)

        cluster.environment.merge([
            "OTEL_EXPORTER_OTLP_CERTIFICATE": ca.certificate,
            "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE": member.certificate,
            "OTEL_EXPORTER_OTLP_CLIENT_KEY": member.key,
        ]) { $1 }
        try await call()
        try await eventually("spans arrive: \(collector.errors)") {
            Self.objects(collector.output).contains { $0["trace"] as? String == Self.callersTrace }
        }
    }

    @Test("an unreachable collector only causes dropped spans, which are counted")
    func deadCollector() async throws {
        let cluster = try ProcessCluster(size: 1)
        let port = try Ports.free(1)[0]
        cluster.environment = [
            "OTEL_EXPORTER_OTLP_ENDPOINT": "http://127.0.0.1:\(port)",
            "OTEL_BSP_SCHEDULE_DELAY": "50", "OTEL_BSP_MAX_QUEUE_SIZE": "20",
        ]
        try await cluster.startAllAndWait()
        let client = try await cluster.connect()
        for number in 0..<100 { _ = try await client.put("k\(number)", "v") }
        await client.connection.close()
        let metrics = try run(
            "curl", ["-sSf", "http://127.0.0.1:\(cluster.clientPorts[0])/metrics"]
        ).output
        let dropped = metrics.split(separator: "\n")
            .first { $0.hasPrefix("martlet_trace_spans_dropped_total ") }
            .flatMap { $0.split(separator: " ").last }.flatMap { Int($0) }
        #expect((dropped ?? 0) > 300)
        try await eventually("the log has a warning") {
            cluster.log(0).contains("cannot export spans to the trace collector")
        }
        #expect(cluster.log(0).components(separatedBy: "cannot export spans").count == 2)
    }

    @Test("the warning about a collector that does not respond gives the timeout")
    func silentCollector() async throws {
        // The kernel accepts connections for a stopped process.
        let collector = try await ProcessCluster.started(size: 1)
        let process = try collector.processIdentifier(0)
        try await freeze(process)
        defer { withExtendedLifetime(collector) { _ = kill(process, SIGCONT) } }
        let cluster = try ProcessCluster(size: 1)
        cluster.environment = [
            "OTEL_EXPORTER_OTLP_ENDPOINT": "http://127.0.0.1:\(collector.clientPorts[0])",
            "OTEL_BSP_SCHEDULE_DELAY": "50", "OTEL_EXPORTER_OTLP_TIMEOUT": "1000",
        ]
        try await cluster.startAllAndWait()
        try Self.put(cluster.clientPorts[0], parent: "01")
        try await eventually("the log has the cause") {
            cluster.log(0).contains("no response within 1s")
        }
    }

    @Test("the log line of a slow request has its client, key, latency and slowest step")
    func slowCall() async throws {
        let cluster = try await ProcessCluster.started(
            size: 3, extraArguments: ["--log-format=json", ProcessCluster.slowElections])
        let client = try await cluster.connect()
        _ = try await client.put("quick", "v")
        let others = try [1, 2].map { try cluster.processIdentifier($0) }
        for other in others { try await freeze(other) }
        let put = client.connection.openStream(GRPCRequest(path: RPCMethod.put.path))
        var request = Etcdserverpb_PutRequest()
        (request.key, request.value) = (Data("slow".utf8), Data("secret".utf8))
        try await put.send(try request.serializedBytes())
        put.finishSending()
        // A connection is read in order, so the member has now received the put.
        _ = try await client.status()
        // Longer than the slow-request threshold of 300 ms, and shorter than the election timeout.
        try await Task.sleep(for: .seconds(1))
        for other in others { kill(other, SIGCONT) }
        _ = try await put.receive()
        await client.connection.close()

        func slow() -> [String: Any]? {
            // Other requests may be slow too.
            Self.objects(cluster.log(0)).first {
                $0["msg"] as? String == "slow request"
                    && $0["request"] as? String == #""slow""#
            }
        }
        try await eventually("the request is logged") { slow() != nil }
        let line = try #require(slow())
        #expect(line["method"] as? String == "etcdserverpb.KV/Put")
        #expect((line["from"] as? String)?.hasPrefix("127.0.0.1:") == true)
        #expect(line["level"] as? String == "warning")
        #expect(try #require(line["tookMs"] as? Double) > 300)
        #expect(["quorum", "queue"].contains(line["step"] as? String))
        #expect(!cluster.log(0).contains("secret"))
        for other in Self.objects(cluster.log(0)) where other["request"] as? String == #""quick""# {
            #expect(try #require(other["tookMs"] as? Double) >= 300)
        }
    }

    @Test("the log line of a failed request has the error") func failedCall() async throws {
        let cluster = try await ProcessCluster.started(
            size: 1, extraArguments: ["--log-format=json"])
        let client = try await cluster.connect()
        _ = try? await client.call(.leaseRevoke, [0x08, 0x1f])
        await client.connection.close()
        func failed() -> [String: Any]? {
            Self.objects(cluster.log(0)).first { $0["code"] as? String == "NotFound" }
        }
        try await eventually("the request is logged") { failed() != nil }
        let line = try #require(failed())
        #expect(line["msg"] as? String == "request failed: etcdserver: requested lease not found")
        #expect(line["request"] as? String == "lease 1f")
        #expect(line["level"] as? String == "info")
    }
}
