import EtcdWire
import Foundation
import KVCore
import MartletReplica
import NIOCore
import Testing

@testable import KVServer

/// Tests request logging and tracing: latency steps, request summaries and trace settings.
@Suite("Request logs and traces") struct TelemetryTests {
    // MARK: - Steps

    @Test("the times of recent entries are exact, and those of older ones approximate")
    func entryTimes() throws {
        var times = EntryTimes()
        let count: UInt64 = 100_000
        for index in 1...count {
            times.record(
                LogProgress(last: index, durable: index - 1, committed: index - 1, applied: 0),
                at: index * 1_000)
        }
        #expect(times.time(count, \.last) == count * 1_000)
        #expect(times.time(count, \.durable) == nil)
        #expect(times.time(count - 1, \.durable) == count * 1_000)
        // The precision decreases with age.
        for age: UInt64 in [10, 100, 1_000, 10_000, 90_000] {
            let time = try #require(times.time(count - age, \.last)) / 1_000
            #expect(time >= count - age && time <= count - age + age / 8 + 1, "\(age) ago")
        }
        #expect(times.time(1, \.last) == nil)
    }

    private static func steps(
        logged: UInt64, durable: UInt64, committed: UInt64, from begin: UInt64, to end: UInt64
    ) -> [RequestStep] {
        var times = EntryTimes()
        times.record(LogProgress(last: 0, durable: 0, committed: 0, applied: 0), at: 0)
        for time in 1...end {
            times.record(
                LogProgress(
                    last: time >= logged ? 1 : 0, durable: time >= durable ? 1 : 0,
                    committed: time >= committed ? 1 : 0, applied: 0), at: time)
        }
        return times.steps(of: .entry(1), from: begin, to: end, loopBegan: 0)
    }

    @Test("the longest step is the one that delayed the response most")
    func longestStep() {
        func longest(_ logged: UInt64, _ durable: UInt64, _ committed: UInt64) -> RequestStep.Kind?
        {
            Self.steps(
                logged: logged, durable: durable, committed: committed, from: 100, to: 200
            ).longest
        }
        #expect(longest(180, 185, 190) == .queue)
        #expect(longest(101, 170, 171) == .sync)
        #expect(longest(101, 102, 171) == .quorum)
        // The other members committed the entry first, so the local sync delayed nothing.
        #expect(longest(101, 199, 171) == .quorum)
        #expect(longest(101, 102, 103) == .apply)
    }

    @Test("steps are clamped to the duration of their request") func stepsWithinCall() {
        let steps = Self.steps(logged: 50, durable: 250, committed: 60, from: 100, to: 200)
        #expect(steps.allSatisfy { $0.begin >= 100 && $0.begin <= $0.end && $0.end <= 200 })
        #expect(steps.map(\.kind) == [.queue, .sync, .quorum, .apply])
        let read = EntryTimes().steps(
            of: .round(endedAt: 5), from: 1_000, to: 9_000, loopBegan: 1_000)
        #expect(read.map(\.nanoseconds) == [5_000, 3_000])
    }

    // MARK: - Request summaries and trace context

    @Test("a request summary includes keys but never values")
    func requestTexts() throws {
        var put: [UInt8] = []
        WireWriter.appendString(1, "a \"b\"", to: &put)
        WireWriter.appendString(2, "secret", to: &put)
        #expect(RequestSummary.text(of: .put, put) == #""a \"b\"""#)
        func range(_ key: String, _ end: String) -> String {
            var message: [UInt8] = []
            WireWriter.appendString(1, key, to: &message)
            WireWriter.appendString(2, end, to: &message)
            return RequestSummary.text(of: .range, message)
        }
        #expect(range("a", "") == #""a""#)
        #expect(range("a", "b") == #""a" to "b""#)
        #expect(range("a", "\0") == #""a" and all later keys"#)
        #expect(range("\0", "\0") == "all keys")
        #expect(RequestSummary.text(of: .leaseRevoke, [0x08, 0x1f]) == "lease 1f")
        // A truncated transaction is summarized as far as it goes.
        var txn: [UInt8] = []
        for key in ["x", "y"] {
            let operation = WireWriter.beginMessage(2, to: &txn)
            let request = WireWriter.beginMessage(2, to: &txn)
            WireWriter.appendString(1, key, to: &txn)
            WireWriter.appendString(2, String(repeating: "secret", count: 30), to: &txn)
            WireWriter.endMessage(request, to: &txn)
            WireWriter.endMessage(operation, to: &txn)
        }
        #expect(RequestSummary.text(of: .txn, txn) == #""x", "y""#)
        #expect(RequestSummary.text(of: .txn, Array(txn.dropLast(100))) == #""x", "y""#)
        #expect(RequestSummary.text(of: .txn, Array(txn.prefix(100))) == #""x""#)
        for length in 0..<txn.count {
            #expect(!RequestSummary.text(of: .txn, Array(txn.prefix(length))).contains("secret"))
        }
    }

    @Test(
        "a valid traceparent header is parsed, and its sampling decision is followed",
        arguments: [
            ("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", true),
            ("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00", false),
            ("cc-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01-more", true),
        ])
    func traceParent(_ text: String, isSampled: Bool) throws {
        let parent = try #require(TraceParent(text))
        #expect("\(parent.traceID)" == "0af7651916cd43dd8448eb211c80319c")
        #expect(parent.spanID == 0xb7ad_6b71_6920_3331)
        #expect(parent.isSampled == isSampled)
        #expect(
            TraceSampler(ratio: 0, isParentBased: true).samples(parent.traceID, parent) == isSampled
        )
    }

    @Test(
        "an invalid traceparent header is ignored",
        arguments: [
            "", "00", "00-00000000000000000000000000000000-b7ad6b7169203331-01",
            "00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01",
            "ff-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
            "00-0AF7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
            "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01-more",
            "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-0ü",
            "cc-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01x",
        ]) func noTraceParent(_ text: String)
    { #expect(TraceParent(text) == nil) }

    @Test("traces without a parent are sampled at the configured ratio") func share() {
        let sampler = TraceSampler(ratio: 0.25, isParentBased: true)
        let step = UInt64.max / 1_000
        let count = (0..<1_000).count {
            sampler.samples(TraceID(high: 1, low: UInt64($0) * step), nil)
        }
        #expect(count == 250)
    }

    // MARK: - Settings

    private static func read(
        _ variables: [String: String], _ arguments: [String] = []
    ) throws -> TraceSettingsReader {
        let given = try RawSettings(ServerCommandLine(arguments), environment: variables)
        return TraceSettingsReader(given, memberName: "n1")
    }

    @Test(
        "tracing is off unless it is configured and not disabled",
        arguments: [
            [:], ["OTEL_SERVICE_NAME": "x"], ["OTEL_EXPORTER_OTLP_ENDPOINT": ""],
            ["OTEL_EXPORTER_OTLP_ENDPOINT": "http://c:1", "OTEL_SDK_DISABLED": "true"],
            ["OTEL_EXPORTER_OTLP_ENDPOINT": "http://c:1", "OTEL_TRACES_EXPORTER": "none"],
        ]) func untraced(_ variables: [String: String]) throws
    {
        let reader = try Self.read(variables)
        #expect(reader.settings == nil)
        #expect(reader.warnings == [])
    }

    @Test("OpenTelemetry's environment variables have their standard meaning") func variables()
        throws
    {
        var settings = try #require(try Self.read(["OTEL_TRACES_EXPORTER": "otlp"]).settings)
        #expect((settings.host, settings.port, settings.path) == ("localhost", 4_318, "/v1/traces"))
        #expect(settings.sampler == TraceSampler(ratio: 1, isParentBased: true))
        let reader = try Self.read([
            "OTEL_EXPORTER_OTLP_ENDPOINT": "'http://collector:4318/base/'",
            "OTEL_EXPORTER_OTLP_HEADERS": "x-key=a%20b, y = 2",
            "OTEL_EXPORTER_OTLP_PROTOCOL": "http/json", "OTEL_EXPORTER_OTLP_TIMEOUT": "1500",
            "OTEL_RESOURCE_ATTRIBUTES": "service.name=overruled,zone=eu",
            "OTEL_SERVICE_NAME": "config", "OTEL_TRACES_SAMPLER": "traceidratio",
            "OTEL_TRACES_SAMPLER_ARG": "0.5", "OTEL_BSP_SCHEDULE_DELAY": "100",
            "OTEL_BSP_MAX_QUEUE_SIZE": "10",
        ])
        settings = try #require(reader.settings)
        #expect(reader.warnings == [])
        #expect((settings.host, settings.port) == ("collector", 4_318))
        #expect(settings.path == "/base/v1/traces")
        #expect(settings.encoding == .json)
        #expect(
            settings.headers == [
                NamedText(name: "x-key", text: "a b"), NamedText(name: "y", text: "2"),
            ])
        #expect(settings.timeout == .milliseconds(1_500))
        #expect(settings.sampler == TraceSampler(ratio: 0.5, isParentBased: false))
        #expect(settings.batchDelay == .milliseconds(100))
        #expect((settings.maxQueuedSpans, settings.batchSpans) == (10, 10))
        let resource = settings.resource.map { "\($0.name)=\($0.text)" }
        #expect(resource.contains("service.name=config") && resource.contains("zone=eu"))
        #expect(resource.contains("service.instance.id=n1"))
        #expect(!resource.contains { $0.hasSuffix("overruled") || $0.hasSuffix("martlet") })
    }

    @Test("the traces endpoint overrides the general one and is used verbatim")
    func tracesEndpoint() throws {
        let settings = try #require(
            try Self.read([
                "OTEL_EXPORTER_OTLP_ENDPOINT": "http://a:1",
                "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "http://[::1]:2/in",
            ]).settings)
        #expect((settings.host, settings.port, settings.path) == ("::1", 2, "/in"))
    }

    @Test("an https:// endpoint defaults to port 443 and uses the OTLP certificate variables")
    func secured() throws {
        let read = try Self.read([
            "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "https://a/in",
            "OTEL_EXPORTER_OTLP_CERTIFICATE": "ca.pem", "OTEL_EXPORTER_OTLP_CLIENT_KEY": "me.key",
        ])
        let settings = try #require(read.settings)
        #expect((settings.host, settings.port, settings.path) == ("a", 443, "/in"))
        #expect(settings.tls?.caFile?.path == "ca.pem" && settings.tls?.verifiesPeer == true)
        #expect(
            read.warnings.count == 1 && read.warnings[0].contains("set both the client certificate")
        )
    }

    @Test("etcd's flags enable tracing, and the gRPC port 4317 becomes 4318") func flags() throws {
        let settings = try #require(
            try Self.read(
                [:],
                [
                    "--experimental-enable-distributed-tracing",
                    "--distributed-tracing-address=c:4317",
                    "--distributed-tracing-sampling-rate=1000",
                ]
            ).settings)
        #expect((settings.host, settings.port, settings.path) == ("c", 4_318, "/v1/traces"))
        #expect(settings.sampler == TraceSampler(ratio: 0.001, isParentBased: true))
    }

    @Test(
        "an invalid trace setting produces a warning and does not prevent the startup",
        arguments: [
            ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c:x", "the port must be a number"),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc", "http/protobuf and http/json"),
            ("OTEL_EXPORTER_OTLP_HEADERS", "secret", "is not of the form name=value"),
            ("OTEL_TRACES_SAMPLER", "jaeger_remote", "unknown"),
            ("OTEL_BSP_MAX_QUEUE_SIZE", "0", "from 1 to 1000000"),
            ("OTEL_EXPORTER_OTLP_TIMEOUT", "10s", "milliseconds"),
            ("OTEL_TRACES_EXPORTER", "zipkin", "only otlp is supported"),
        ]) func notes(_ name: String, _ value: String, _ reason: String) throws
    {
        let variables = ["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "http://c:1", name: value]
        let notes = try Self.read(
            name.hasSuffix("ENDPOINT") ? [name: value] : variables
        ).warnings
        #expect(notes.count == 1 && notes[0].contains(reason), "\(notes)")
        #expect(!notes.joined().contains("secret"))
    }

    @Test("the number of rejected spans is read from the collector's response") func rejected() {
        func count(_ text: String) -> UInt64 {
            CollectorResponse.rejectedSpans(Array(text.utf8), .json)
        }
        #expect(count(#"{"partialSuccess":{"errorMessage":"no","rejectedSpans":"3"}}"#) == 3)
        #expect(count(#"{"partialSuccess":{"rejectedSpans":4}}"#) == 4)
        #expect(count("{}") == 0)
        #expect(count("nonsense") == 0)
        #expect(CollectorResponse.rejectedSpans([0x0a, 0x02, 0x08, 0x05], .protobuf) == 5)
        #expect(CollectorResponse.rejectedSpans([0x0a, 0x02, 0x08], .protobuf) == 0)
    }
}
