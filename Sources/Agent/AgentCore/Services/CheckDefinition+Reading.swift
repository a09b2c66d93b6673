import KVDiscovery
import MartletSettings

extension CheckDefinition {
    private static let defaultScriptTimeout = Duration.seconds(30)
    /// More frequent checks would only add load to the service.
    private static let minInterval = Duration.seconds(1)
    private static let minDeregistrationDelay = Duration.seconds(60)
    private static let maxThreshold = 1_000
    /// Consul's settings that have no effect here, and those that it ignores on other check types.
    private static let ignored: [String] = [
        "token", "output_max_size", "service_id", "shell", "method", "header", "body",
        "disable_redirects", "tcp_use_tls", "grpc_use_tls", "h2ping_use_tls",
    ]

    /// Decodes the `number`th check of a service.
    ///
    /// - Parameter defaultID: nil for a top-level check, which Consul identifies by its name.
    init(
        _ object: inout FileObject, of service: ServiceDefinition, number: Int,
        defaultID: String? = nil
    ) throws(DefinitionError) {
        let alias = try Self.aliasedService(&object)
        let (probe, kind) = try Self.probe(&object, alias: alias)
        let stableDefault = Self.stableID(service: service.id, number: number)
        let id = try object.nonEmptyString("id", "check_id")
        let name = try object.nonEmptyString("name")
        self.init(id: id ?? defaultID ?? name ?? stableDefault, name: name ?? kind, probe: probe)
        if id == nil { stableDefaultID = stableDefault }
        aliasedService = alias
        notes = try object.string("notes") ?? ""
        if case .command = probe { timeout = Self.defaultScriptTimeout }
        let interval = try duration("interval", in: &object, raisedTo: Self.minInterval)
        switch probe {
        case .report, .unusable: break
        case .http, .tcp, .grpc, .command, .udp, .h2ping:
            if let interval { self.interval = interval }
        }
        if let timeout = try object.duration("timeout"), timeout > .zero { self.timeout = timeout }
        if let text = try object.nonEmptyString("status") {
            guard let status = ServiceInstance.Status(rawValue: text), status != .maintenance else {
                throw DefinitionError(
                    line: object.line, cause: "unknown status \(text)",
                    remedy: "use passing, warning or critical")
            }
            initialStatus = status
        }
        if case .unusable = probe { initialStatus = .critical }
        thresholds = try Self.thresholds(&object)
        deregisterAfter = try duration(
            "deregister_critical_service_after", in: &object, raisedTo: Self.minDeregistrationDelay)
        _ = object.discard(Self.ignored)
        try object.finish()
    }

    /// As in Consul, zero means absent, and a duration that is too short is raised with a warning.
    private mutating func duration(
        _ name: String, in object: inout FileObject, raisedTo minimum: Duration
    ) throws(DefinitionError) -> Duration? {
        guard let duration = try object.duration(name), duration > .zero else { return nil }
        if duration < minimum {
            warnings.append("\(name) is raised to the minimum, \(minimum.components.seconds)s")
        }
        return max(duration, minimum)
    }

    private static func thresholds(_ object: inout FileObject) throws(DefinitionError) -> Thresholds
    {
        var rows = Thresholds()
        let range = 0...maxThreshold
        rows.successes = max(try object.integer("success_before_passing", range) ?? 1, 1)
        rows.failuresBeforeCritical = max(
            try object.integer("failures_before_critical", range) ?? 1, 1)
        let beforeWarning = try object.integer("failures_before_warning", range) ?? 0
        rows.failuresBeforeWarning = beforeWarning > 0 ? beforeWarning : rows.failuresBeforeCritical
        guard rows.failuresBeforeWarning <= rows.failuresBeforeCritical else {
            throw DefinitionError(
                line: object.line,
                cause: "failures_before_warning is larger than failures_before_critical",
                remedy: "set it to at most failures_before_critical")
        }
        return rows
    }

    // MARK: - Probes

    private static func aliasedService(_ object: inout FileObject) throws(DefinitionError)
        -> String?
    {
        guard try object.nonEmptyString("alias_node") == nil else {
            throw DefinitionError(
                line: object.line, cause: "alias_node is not supported",
                remedy:
                    "remove it to alias a local service, or check the other node with tcp or http")
        }
        return try object.nonEmptyString("alias_service")
    }

    private static func probe(
        _ object: inout FileObject, alias: String?
    ) throws(DefinitionError) -> (Probe, String) {
        var probes: [(Probe, String)] = []
        let security = try security(&object)
        if let url = try object.nonEmptyString("http") {
            probes.append((.http(try request(url, &object), security), "http"))
        }
        if let text = try object.nonEmptyString("tcp") {
            let (host, port) = try address(text, "tcp", object)
            let isSecure = try object.bool("tcp_use_tls") ?? false
            probes.append((.tcp(host: host, port: port, isSecure ? security : nil), "tcp"))
        }
        if let text = try object.nonEmptyString("grpc") {
            let slash = text.firstIndex(of: "/") ?? text.endIndex
            let (host, port) = try address(String(text[..<slash]), "grpc", object)
            let isSecure = try object.bool("grpc_use_tls") ?? false
            probes.append(
                (
                    .grpc(
                        host: host, port: port, service: String(text[slash...].dropFirst()),
                        isSecure ? security : nil), "grpc"
                ))
        }
        if let text = try object.nonEmptyString("udp") {
            let (host, port) = try address(text, "udp", object)
            probes.append((.udp(host: host, port: port), "udp"))
        }
        if let text = try object.nonEmptyString("h2ping") {
            let (host, port) = try address(text, "h2ping", object)
            let isSecure = try object.bool("h2ping_use_tls") ?? true
            probes.append((.h2ping(host: host, port: port, isSecure ? security : nil), "h2ping"))
        }
        probes += try commands(&object).map { (.command($0), "command") }
        if let time = try object.duration("ttl"), time > .zero {
            probes.append((.report(within: time), "ttl"))
        }
        if let alias {
            let reason =
                "alias_service must name a service in this node's files, other than an alias"
            probes.append((.unusable("\(reason); it is \(alias)"), "alias"))
        }
        guard let probe = probes.first else {
            throw DefinitionError(
                line: object.line, cause: "the check has no type",
                remedy: "add http, tcp, udp, grpc, h2ping, args or ttl")
        }
        guard probes.count == 1 else {
            throw DefinitionError(
                line: object.line, cause: "the check is both \(probes[0].1) and \(probes[1].1)",
                remedy: "split it into two checks")
        }
        return probe
    }

    /// Script, Docker and `os_service` checks all run a program.
    private static func commands(_ object: inout FileObject) throws(DefinitionError) -> [[String]] {
        let container = try object.nonEmptyString("docker_container_id")
        let shell = container == nil ? nil : try object.nonEmptyString("shell")
        var commands: [[String]] = []
        for name in ["args", "script_args", "script", "command"] {
            guard let words = try object.strings(name), !words.joined().isEmpty else { continue }
            // A single string is a shell command; a list is a program with its arguments.
            let isLine = words.count == 1 && !name.hasSuffix("args")
            let command = isLine ? [shell ?? "/bin/sh", "-c", words[0]] : words
            guard let container else {
                commands.append(command)
                continue
            }
            // docker exits with 1 if the container is not running, which would be only a warning.
            let script = """
                [ "$(docker inspect -f '{{.State.Running}}' -- "$1")" = true ] ||
                    { echo "the container $1 is not running"; exit 2; }
                exec docker exec -- "$@"
                """
            commands.append(["/bin/sh", "-c", script, "docker-check", container] + command)
        }
        if let unit = try object.nonEmptyString("os_service") {
            let script = #"systemctl is-active -- "$1" || exit 2"#
            commands.append(["/bin/sh", "-c", script, "os-service-check", unit])
        }
        return commands
    }

    private static func security(_ object: inout FileObject) throws(DefinitionError) -> TLSSettings
    {
        TLSSettings(
            skipsVerification: try object.bool("tls_skip_verify") ?? false,
            serverName: try object.nonEmptyString("tls_server_name"))
    }

    private static func request(
        _ url: String, _ object: inout FileObject
    ) throws(DefinitionError) -> Request {
        var request = Request(url: url)
        request.method = try object.nonEmptyString("method")?.uppercased() ?? request.method
        request.body = try object.string("body") ?? ""
        request.followsRedirects = try !(object.bool("disable_redirects") ?? false)
        for field in try object.listsByName("header") ?? [] {
            request.header += field.values.map { Request.Field(name: field.name, value: $0) }
        }
        do {
            _ = try ProbeRequest(request)
        } catch {
            throw DefinitionError(line: object.line, cause: error.cause, remedy: error.remedy)
        }
        return request
    }

    private static func address(
        _ text: String, _ name: String, _ object: FileObject
    ) throws(DefinitionError) -> (String, Int) {
        // Go connects to the local machine if the host is empty.
        guard text.utf8.allSatisfy({ $0 != UInt8(ascii: "@") && $0 != 0 }),
            let address = try? ServerAddress(
                text.hasPrefix(":") && !text.hasPrefix("::") ? "127.0.0.1" + text : text),
            let port = address.port, port > 0
        else {
            throw DefinitionError(
                line: object.line, cause: "\(name) has the invalid address \(quoted(text))",
                remedy: "write it as HOST:PORT")
        }
        return (address.host, port)
    }

    /// Quotes an invalid address for a message, redacting a possible password.
    private static func quoted(_ address: String) -> String {
        "\"\(address.lastIndex(of: "@").map { "<redacted>" + address[$0...] } ?? address)\""
    }
}
