import KVDiscovery
import MartletConfigDocuments
import MartletHTTP1Server
import MartletJSONCoding
import MartletTextDecoding
import NIOCore
import NIOHTTP1

/// The agent's HTTP routes.
struct AgentRouter: Sendable {
    typealias Response = HTTPReply

    private static let reportPath = "/v1/agent/check/"
    private static let reportActions: [String] = ["pass", "warn", "fail", "update"]
    private static let monitoringPaths: [String] = ["/health", "/metrics", "/status"]

    let agent: Agent

    func respond(_ request: NIOHTTPServerRequestFull) async -> Response {
        if let reason = request.head.textRefusal {
            return Response(text: reason, .badRequest)
        }
        let (path, query) = Self.split(request.head.uri)
        if Self.isReport(path) {
            guard request.head.method == .PUT else {
                return .error(.methodNotAllowed, "a TTL check update must use PUT")
            }
            do throws(ConsulError) {
                let update: ConsulRequest = ConsulRequest(request.head, body: nil)
                try agent.consul?.access.checkToken(of: update)
                try ConsulScope.check(update)
            } catch {
                return Response(text: error.message, error.status)
            }
            return await report(String(path.dropFirst(Self.reportPath.count)), query, request.body)
        }
        if path.hasPrefix(ConsulRequest.root) {
            // Never 404, which Consul's clients read as "no such key".
            return await agent.consul?.respond(to: request.head, body: request.body)
                ?? Response(
                    text: "the Consul API is disabled; start kvagent with --consul-api",
                    .notImplemented)
        }
        guard request.head.method == .GET || request.head.method == .HEAD else {
            return .error(.methodNotAllowed, "\(path) supports only GET and HEAD")
        }
        switch path {
        case "/status":
            let status = await agent.status()
            var response =
                query["text"] != nil ? Response(text: status.text) : Response(status.json)
            response.headers.add(name: AgentStatus.problemsHeader, value: "\(status.problemCount)")
            return response
        case "/health":
            let trouble = await agent.status().storeError
            return Response(
                .object([
                    ("health", .bool(trouble == nil)), ("reason", .string(trouble ?? "")),
                ]), trouble == nil ? .ok : .serviceUnavailable)
        case "/metrics": return Response(text: await agent.status().metrics)
        case "/services": return await services()
        case "/prometheus": return await targets(of: nil)
        default:
            if let name = Self.part(of: path, after: "/services/") {
                return await instances(of: name)
            }
            if let name = Self.part(of: path, after: "/prometheus/") {
                return await targets(of: name)
            }
            return .error(
                .notFound,
                "unknown path; use /health, /metrics, /prometheus, /prometheus/NAME, /services, /services/NAME or /status"
            )
        }
    }

    /// Responds to the only request of a connection beyond the connection limit. A rejected update
    /// would fail a healthy service's TTL check, and a rejected probe would get the agent
    /// restarted.
    func respondToOverflow(_ request: NIOHTTPServerRequestFull) async -> Response {
        let path: String = Self.split(request.head.uri).path
        if request.head.textRefusal != nil || Self.isReport(path)
            || Self.monitoringPaths.contains(path)
        {
            return await respond(request)
        }
        let reason: String = "too many connections: \(agent.clients.shares.remedy)"
        return path.hasPrefix(ConsulRequest.root)
            ? Response(text: reason, .tooManyRequests) : .error(.tooManyRequests, reason)
    }

    private static func isReport(_ path: String) -> Bool {
        guard let rest = path.suffix(after: reportPath) else { return false }
        return reportActions.contains(String(rest.prefix { $0 != "/" }))
    }

    private static func split(_ uri: String) -> (path: String, query: URLQuery) {
        let mark = uri.firstIndex(of: "?") ?? uri.endIndex
        return (String(uri[..<mark]), URLQuery(uri: uri))
    }

    private static func part(of path: String, after prefix: String) -> String? {
        guard path.hasPrefix(prefix), path.count > prefix.count else { return nil }
        return decoded(path.dropFirst(prefix.count))
    }

    /// Nil if the escapes do not decode to UTF-8.
    private static func decoded(_ text: Substring) -> String? {
        String(validating: PercentEncoding.decode(text.utf8), as: UTF8.self)
    }

    // MARK: - Services

    private func services() async -> Response {
        var services: [JSON] = []
        let known = agent.instances.current
        guard known.source != .nothing, !known.isStarting else { return Self.unknown(known) }
        let directory = known.directory
        for name in directory.names {
            let instances = directory.instances(of: name)
            services.append(
                .object([
                    ("name", .string(name)), ("instances", .integer(Int64(instances.count))),
                    ("inService", .integer(Int64(instances.count { $0.status.isInService }))),
                    ("tags", .array(Set(instances.flatMap(\.tags)).sorted().map(JSON.string))),
                ]))
        }
        return Response(.array(services))
    }

    private func instances(of name: String) async -> Response {
        let known = agent.instances.current
        let instances = known.directory.instances(matching: name)
        guard !instances.isEmpty else {
            guard known.isComplete else { return Self.unknown(known) }
            return .error(.notFound, "the service \(name) has no instances")
        }
        return Response(.array(instances.map(Self.json)))
    }

    /// An empty list or a 404 would make clients drop their servers.
    private static func unknown(_ known: KnownInstances) -> Response {
        .error(.serviceUnavailable, known.incompleteReason)
    }

    private static func json(_ instance: ServiceInstance) -> JSON {
        .object(
            [
                ("id", .string(instance.id)), ("address", .string(instance.address)),
                ("host", .string(instance.host)), ("port", .integer(Int64(instance.port))),
                ("status", .string(instance.status.rawValue)), ("node", .string(instance.node)),
                ("tags", .array(instance.tags.map(JSON.string))),
                ("meta", .strings(instance.metadata)),
                ("weight", .integer(Int64(instance.currentWeight))),
            ] + (instance.zone.isEmpty ? [] : [("zone", .string(instance.zone))]))
    }

    /// The targets for Prometheus' `http_sd_configs`. Unhealthy instances are included, because
    /// their metrics matter most.
    private func targets(of name: String?) async -> Response {
        var groups: [JSON] = []
        let known = agent.instances.current
        let instances = name.map(known.directory.instances(matching:)) ?? known.all
        guard known.isComplete || !instances.isEmpty else { return Self.unknown(known) }
        for instance in instances where instance.port != 0 {
            var labels = [
                "__meta_martlet_service": instance.service, "__meta_martlet_id": instance.id,
                "__meta_martlet_node": instance.node,
                "__meta_martlet_status": instance.status.rawValue,
                // Commas at both ends let a pattern match a whole tag.
                "__meta_martlet_tags": instance.tags.isEmpty
                    ? "" : ",\(instance.tags.joined(separator: ",")),",
            ]
            if !instance.zone.isEmpty { labels["__meta_martlet_zone"] = instance.zone }
            for (key, value) in instance.metadata {
                let label = key.map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_" }
                labels["__meta_martlet_meta_\(String(label))"] = value
            }
            groups.append(
                .object([
                    ("targets", .array([.string(instance.address)])),
                    ("labels", .strings(labels)),
                ]))
        }
        return Response(.array(groups))
    }

    // MARK: - TTL check updates

    /// Handles Consul's routes: `pass/ID`, `warn/ID` and `fail/ID` with a `note` parameter, and
    /// `update/ID` with the status and output in the body.
    private func report(_ rest: String, _ query: URLQuery, _ body: ByteBuffer?) async -> Response {
        let slash = rest.firstIndex(of: "/") ?? rest.endIndex
        guard let id = Self.part(of: String(rest[slash...]), after: "/") else {
            return .error(.badRequest, "the path must end with the check ID")
        }
        let result: CheckResult
        switch rest[..<slash] {
        case "pass": result = CheckResult(.passing, query["note"] ?? "")
        case "warn": result = CheckResult(.warning, query["note"] ?? "")
        case "fail": result = CheckResult(.critical, query["note"] ?? "")
        default:
            do throws(DefinitionError) {
                result = try Self.update(Array((body ?? ByteBuffer()).readableBytesView))
            } catch {
                return .error(.badRequest, "\(error)")
            }
        }
        switch await agent.report(result, check: id) {
        case .accepted: return Response(text: "")
        case .unknown where agent.consul != nil:
            // Clients register again when they see this status or text.
            return Response(
                text: "CheckID \"\(id)\" does not have associated TTL; register the check",
                .internalServerError)
        case .unknown:
            return .error(.notFound, "no TTL check has the ID \(id)")
        case .ambiguous(let ids):
            return .error(
                .conflict,
                "\(id) matches several TTL checks (\(ids.joined(separator: ", "))); report to one "
                    + "of them, or give each check a unique ID")
        }
    }

    private static func update(_ body: [UInt8]) throws(DefinitionError) -> CheckResult {
        var report = try FileObject(try DocumentNode.definitions(body), "a check update")
        let text = try report.string("Status")
        guard let status = text.flatMap(ServiceInstance.Status.init), status != .maintenance else {
            throw DefinitionError(
                line: report.line, cause: "Status is \(text ?? "missing")",
                remedy: "use passing, warning or critical")
        }
        let output = try report.string("Output") ?? ""
        try report.finish()
        return CheckResult(status, output)
    }
}
