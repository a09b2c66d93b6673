import MartletHTTP2
import MartletRelease
import MartletSecureTransport
import MartletSettings
import NIOCore

/// A name and value of a header or attribute.
struct NamedText: Equatable, Sendable {
    var name: String
    var text: String
}

/// The collector and sampling settings, from OpenTelemetry's environment variables and etcd's
/// flags.
struct TraceSettings: Equatable, Sendable {
    enum Encoding: String, Sendable {
        case protobuf = "http/protobuf"
        case json = "http/json"
    }

    /// The collector's endpoint, `http://HOST:PORT/PATH`.
    var host = "localhost"
    var port = 4_318
    var path = "/v1/traces"
    /// The TLS options for an `https://` collector; nil for `http://`.
    var tls: TLSOptions?
    var encoding = Encoding.protobuf
    /// Headers added to every export request.
    var headers: [NamedText] = []
    /// The timeout for the collector's response.
    var timeout = TimeAmount.seconds(10)
    /// The resource attributes that describe this member.
    var resource: [NamedText] = []
    var sampler = TraceSampler(ratio: 1, isParentBased: true)
    /// How long spans are batched before they are exported.
    var batchDelay = TimeAmount.seconds(5)
    var batchSpans = 512
    var maxQueuedSpans = 2_048
}

/// Reads the trace settings. As OpenTelemetry requires, an invalid value produces a warning and is
/// ignored, so tracing never prevents a member from starting.
struct TraceSettingsReader {
    private let variables: [String: String]
    private(set) var warnings: [String] = []
    /// Nil if tracing is disabled.
    private(set) var settings: TraceSettings?

    init(_ given: RawSettings, memberName: String) {
        variables = given.openTelemetry.compactMapValues { text in
            let value = SettingText.value(text)
            return value.isEmpty ? nil : value
        }
        guard isEnabled(given) else { return }
        var settings = TraceSettings()
        settings.resource = resource(given, memberName: memberName)
        settings.sampler = sampler(given)
        readLimits(&settings)
        settings.headers = headers()
        settings.encoding = encoding()
        guard readEndpoint(given, &settings) else { return }
        self.settings = settings
    }

    private subscript(name: String) -> String? { variables["OTEL_" + name] }

    /// Returns the exporter variable for traces, or else the one for all signals.
    private func exporter(_ name: String) -> (name: String, text: String)? {
        for name in ["OTEL_EXPORTER_OTLP_TRACES_\(name)", "OTEL_EXPORTER_OTLP_\(name)"] {
            if let text = variables[name] { return (name, text) }
        }
        return nil
    }

    /// Returns whether tracing is enabled. OpenTelemetry defaults to a collector on localhost, but
    /// a member traces only when it is configured to.
    private mutating func isEnabled(_ given: RawSettings) -> Bool {
        guard self["SDK_DISABLED"]?.lowercased() != "true" else { return false }
        switch self["TRACES_EXPORTER"]?.lowercased() {
        case "none": return false
        case "otlp": return true
        case let other?:
            warnings.append(
                "tracing is disabled: OTEL_TRACES_EXPORTER is \"\(other)\"; only otlp is supported")
            return false
        case nil:
            return exporter("ENDPOINT") != nil || given.bool("enable-distributed-tracing")
        }
    }

    private mutating func readEndpoint(
        _ given: RawSettings, _ settings: inout TraceSettings
    ) -> Bool {
        var source = "--distributed-tracing-address"
        var text: String
        if let endpoint = exporter("ENDPOINT") {
            (source, text) = endpoint
            // The specification treats the endpoint for all signals as a base URL.
            if !source.contains("_TRACES_") {
                while text.last == "/" { text.removeLast() }
                text += settings.path
            }
        } else if let address = given.explicitValue("distributed-tracing-address") {
            // etcd exports over gRPC, for which collectors use port 4317. HTTP uses 4318.
            let isGRPC = address.text.hasSuffix(":4317")
            text = (isGRPC ? address.text.dropLast(4) + "4318" : address.text) + settings.path
        } else {
            return true
        }
        let scheme = text.contains("://") ? "" : "http://"
        let parts = (scheme + text).split(
            separator: "/", maxSplits: 3, omittingEmptySubsequences: false)
        let base = parts.prefix(3).joined(separator: "/")
        do throws(ServerAddress.Failure) {
            let address = try ServerAddress(base)
            settings.host = address.host
            settings.port = address.port ?? (address.isSecure == true ? 443 : 80)
            settings.path = "/" + (parts.count > 3 ? parts[3] : "")
            settings.tls = address.isSecure == true ? security() : nil
            return true
        } catch {
            warnings.append(
                "tracing is disabled because \(source) is \"\(text)\": \(error.reason)")
            return false
        }
    }

    private mutating func security() -> TLSOptions {
        func file(_ name: String) -> TLSFile? {
            exporter(name).map { TLSFile($0.text, setting: $0.name) }
        }
        var options = TLSOptions()
        options.protocols = ["http/1.1"]
        options.caFile = file("CERTIFICATE")
        switch (file("CLIENT_CERTIFICATE"), file("CLIENT_KEY")) {
        case (let certificate?, let key?):
            options.identity = .files(certificate: certificate, key: key)
        case (nil, nil): break
        case (let one, let other):
            warnings.append(
                "\((one ?? other)!.setting) has no effect; set both the client certificate and key"
            )
        }
        return options
    }

    private mutating func encoding() -> TraceSettings.Encoding {
        guard let (name, text) = exporter("PROTOCOL") else { return .protobuf }
        if let encoding = TraceSettings.Encoding(rawValue: text.lowercased()) { return encoding }
        warnings.append("\(name) is \"\(text)\"; only http/protobuf and http/json are supported")
        return .protobuf
    }

    private mutating func headers() -> [NamedText] {
        guard let (name, text) = exporter("HEADERS") else { return [] }
        return pairs(text, of: name)
    }

    /// Parses `name=value,name=value`, with percent escapes.
    private mutating func pairs(_ text: String, of name: String) -> [NamedText] {
        var pairs: [NamedText] = []
        for part in text.split(separator: ",") where !part.allSatisfy(\.isWhitespace) {
            let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                .map { PercentCoding.decode(SettingText.value(String($0))) }
            guard pair.count == 2, !pair[0].isEmpty,
                pair.allSatisfy({ $0.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7f } })
            else {
                // Do not log the entry, because headers may contain secrets.
                warnings.append("ignoring an entry of \(name) that is not of the form name=value")
                continue
            }
            pairs.append(NamedText(name: pair[0], text: pair[1]))
        }
        return pairs
    }

    private mutating func resource(_ given: RawSettings, memberName: String) -> [NamedText] {
        var attributes = [
            NamedText(
                name: "service.name",
                text: given.explicitValue("distributed-tracing-service-name")?.text ?? "martlet"),
            NamedText(name: "service.version", text: Release.version),
            NamedText(
                name: "service.instance.id",
                text: given.explicitValue("distributed-tracing-instance-id")?.text ?? memberName),
        ]
        var configured = pairs(self["RESOURCE_ATTRIBUTES"] ?? "", of: "OTEL_RESOURCE_ATTRIBUTES")
        if let name = self["SERVICE_NAME"] {
            configured.append(NamedText(name: "service.name", text: name))
        }
        for attribute in configured {
            attributes.removeAll { $0.name == attribute.name }
            attributes.append(attribute)
        }
        return attributes
    }

    private mutating func sampler(_ given: RawSettings) -> TraceSampler {
        guard let text = self["TRACES_SAMPLER"] else {
            guard given.bool("enable-distributed-tracing") else {
                return TraceSampler(ratio: 1, isParentBased: true)
            }
            let share = Double(given.number("distributed-tracing-sampling-rate")) / 1e6
            return TraceSampler(ratio: min(max(share, 0), 1), isParentBased: true)
        }
        let prefix = "parentbased_"
        let isParentBased = text.lowercased().hasPrefix(prefix)
        switch isParentBased ? String(text.lowercased().dropFirst(prefix.count)) : text.lowercased()
        {
        case "always_on": return TraceSampler(ratio: 1, isParentBased: isParentBased)
        case "always_off": return TraceSampler(ratio: 0, isParentBased: isParentBased)
        case "traceidratio": return TraceSampler(ratio: ratio(), isParentBased: isParentBased)
        default:
            warnings.append(
                "OTEL_TRACES_SAMPLER has the unknown value \"\(text)\"; using parentbased_always_on"
            )
            return TraceSampler(ratio: 1, isParentBased: true)
        }
    }

    private mutating func ratio() -> Double {
        guard let text = self["TRACES_SAMPLER_ARG"] else { return 1 }
        if let share = Double(text), (0...1).contains(share) { return share }
        warnings.append("OTEL_TRACES_SAMPLER_ARG is \"\(text)\"; use a ratio from 0 to 1")
        return 1
    }

    private mutating func readLimits(_ settings: inout TraceSettings) {
        if let (name, text) = exporter("TIMEOUT") {
            settings.timeout = milliseconds(text, of: name) ?? settings.timeout
        }
        if let text = self["BSP_SCHEDULE_DELAY"] {
            settings.batchDelay =
                milliseconds(text, of: "OTEL_BSP_SCHEDULE_DELAY") ?? settings.batchDelay
        }
        settings.maxQueuedSpans = count("BSP_MAX_QUEUE_SIZE") ?? settings.maxQueuedSpans
        settings.batchSpans = min(
            count("BSP_MAX_EXPORT_BATCH_SIZE") ?? settings.batchSpans, settings.maxQueuedSpans)
    }

    private mutating func milliseconds(_ text: String, of name: String) -> TimeAmount? {
        if let number = Int64(text), (1...86_400_000).contains(number) {
            return .milliseconds(number)
        }
        warnings.append("\(name) is \"\(text)\"; use a number of milliseconds, such as 5000")
        return nil
    }

    /// Parses a span count, which is capped at a million because queued spans use memory.
    private mutating func count(_ name: String) -> Int? {
        guard let text = self[name] else { return nil }
        if let number = Int(text), (1...1_000_000).contains(number) { return number }
        warnings.append("OTEL_\(name) is \"\(text)\"; use a number from 1 to 1000000")
        return nil
    }
}
