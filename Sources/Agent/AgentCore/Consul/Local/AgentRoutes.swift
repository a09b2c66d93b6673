import KVDiscovery
import MartletJSONCoding
import MartletTextDecoding

/// The routes below `/v1/agent/`, which read and change this node's services.
struct AgentRoutes: Sendable {
    /// Clients choose features by the version. Nomad requires at least this one.
    private static let version: String = "1.8.0"
    private static let maxReasonBytes: Int = 1_024
    /// Clients read `self` before anything else, so it does not wait long for the store.
    private static let leaderWait: Duration = .seconds(1)

    let machine: ServiceDefinition.Machine
    let services: LocalServices
    let monitor: HealthMonitor
    let registrar: Registrar
    let catalog: ConsulCatalog
    let members: StoreMembers

    // MARK: - Reads

    /// Nil if the path is none of these routes.
    func read(_ path: String, _ request: ConsulRequest) async throws(ConsulError) -> HTTPReply? {
        if let query = try LocalHealthQuery(path, request) {
            try request.require(.GET)
            return query.response(from: await effectiveEntries(of: query.name))
        }
        let id = path.suffix(after: "service/")
        guard id != nil || ["self", "members", "services", "checks"].contains(path) else {
            return nil
        }
        try request.require(.GET)
        let view = await catalog.view
        if path == "self" { return HTTPReply(await describe(view)) }
        if path == "members" {
            guard view.known.source != .nothing else {
                throw ConsulError(.internalServerError, view.known.incompleteReason)
            }
            guard try !request.flag("wan"), ["_all", nil].contains(request["segment"]) else {
                throw .unsupported("WAN members and network segments; remove wan and segment")
            }
            let filter = try Filter(request, example: Self.member(view.ownNode))
            let members = view.nodes(.nodes).filter { $0.record.external == nil }.map(
                Self.member)
            return HTTPReply(.array(members.filter { filter?.accepts($0) ?? true }))
        }
        let (node, entries) = await localState(view.ownNode, of: id)
        let example = CatalogEntry.example
        if let id {
            guard request["hash"] == nil else { throw .unsupported("blocking on a content hash") }
            guard let entry = entries.first(where: { $0.id.exact == id.exact }) else {
                throw ConsulError(.notFound, "unknown service ID: \(id)")
            }
            return HTTPReply(entry.serviceJSON)
        }
        if path == "services" {
            let filter = try Filter(request, example: example.serviceJSON)
            let selected = entries.filter { filter?.accepts($0.serviceJSON) ?? true }
            return HTTPReply(CatalogEntry.byID(selected, \.serviceJSON))
        }
        let filter = try Filter(request, example: example.node.json(.serfHealth, of: example))
        var checks = node.record.checks.map { ($0.id, node.json($0)) }
        checks += entries.flatMap { entry in
            entry.serviceChecks.map { ($0.id, entry.node.json($0, of: entry)) }
        }
        // An alias repeats the checks of its target.
        var seen: Set<ExactText> = []
        checks.removeAll { !seen.insert($0.0.exact).inserted }
        return HTTPReply(.object(checks.filter { filter?.accepts($1) ?? true }))
    }

    /// This node and its entries. They are read from the health monitor, so that they are current
    /// during an outage and have the latest output.
    private func localState(_ node: CatalogNode, of service: String? = nil) async -> (
        CatalogNode, [CatalogEntry]
    ) {
        var node: CatalogNode = node
        node.record.checks = await monitor.nodeChecks
        let entries: [CatalogEntry] = await monitor.health(of: service).compactMap { health in
            guard var instance = health.instance(on: machine, at: .now) else { return nil }
            instance.checks = health.latestResults
            return CatalogEntry(
                instance, node: node.record, datacenter: machine.datacenter)
        }
        return (node, entries)
    }

    /// This node's entries with their last known overrides.
    private func effectiveEntries(of service: String) async -> [CatalogEntry] {
        let view: CatalogView = await catalog.view
        let (node, entries) = await localState(view.ownNode, of: service)
        let directory: ServiceDirectory = view.known.directory
        return entries.map { entry in
            let name: String = entry.instance.service
            let stored: [ServiceInstance] = (directory.overrides.services[name.exact] ?? [:]).keys
                .flatMap { directory.instances(of: name, id: $0.text) }
            let override: InstanceOverride =
                stored.first { $0.node == node.name && $0.localID.exact == entry.id.exact }?
                .override
                ?? InstanceOverride()
            let adopted: InstanceOverride = registrar.adoptedOverride(of: entry.instance)
            guard !override.isEmpty || !adopted.isEmpty else { return entry }
            return CatalogEntry(
                entry.instance.incorporating(adopted).applying(override), node: node.record,
                datacenter: node.datacenter)
        }
    }

    private func stats(_ view: CatalogView) async -> JSON {
        var leader: String?
        if view.known.interruption == nil {
            leader = await withTimeout(Self.leaderWait) { (try? await members.leader()) ?? "" }
        }
        let (node, entries) = await localState(view.ownNode)
        let checks: Int = entries.map(\.serviceChecks.count).reduce(node.record.checks.count, +)
        return .object([
            ("agent", .strings(["services": "\(entries.count)", "checks": "\(checks)"])),
            ("build", .strings(["version": Self.version])),
            (
                "consul",
                .strings(["acl": "disabled", "leader_addr": leader ?? "", "server": "false"])
            ),
        ])
    }

    private func describe(_ view: CatalogView) async -> JSON {
        let node: CatalogNode = view.ownNode
        let config: [(String, JSON)] = [
            ("Datacenter", .string(node.datacenter)), ("NodeName", .string(node.name)),
            ("NodeID", .string(node.id)), ("Server", .bool(false)),
            ("Version", .string(Self.version)),
        ]
        return .object([
            ("Config", .object(config)), ("Member", Self.member(node)),
            ("Stats", await stats(view)),
            ("Meta", .strings(node.record.metadata)),
        ])
    }

    private static func member(_ node: CatalogNode) -> JSON {
        let tags = [
            "dc": node.datacenter, "id": node.id, "role": "node", "build": version + ":martlet",
            "vsn": "2", "segment": "",
        ]
        return .object([
            ("Name", .string(node.name)), ("Addr", .string(node.record.address)),
            ("Port", .integer(0)), ("Tags", .strings(tags)), ("Status", .integer(1)),
        ])
    }

    // MARK: - Changes

    typealias Edit =
        @Sendable (inout Registrations, () -> [ServiceDefinition]) throws(ConsulError) -> Void

    /// The change that a request makes; nil if the path is none of these routes.
    func edit(_ path: String, _ request: ConsulRequest) throws(ConsulError) -> Edit? {
        let routes = ["service/register", "check/register", "maintenance", "reload"]
        let routesWithID = ["service/deregister/", "check/deregister/", "service/maintenance/"]
        guard
            let route = routes.first(where: { $0 == path })
                ?? routesWithID.first(where: path.hasPrefix)
        else { return nil }
        try request.require(.PUT)
        let id = String(path.dropFirst(route.count))
        guard !id.isEmpty || routes.contains(route) else {
            throw ConsulError(.badRequest, "Missing ID after \(route)")
        }
        switch route {
        case "service/register": return try registration(request)
        case "check/register": return try Self.checkRegistration(request)
        // Changed files are reloaded automatically.
        case "reload": return { _, _ in }
        case "service/deregister/": return Self.deregistration(service: id)
        case "check/deregister/": return Self.deregistration(check: id)
        default: return try Self.maintenance(of: id.isEmpty ? nil : id, request)
        }
    }

    private func registration(_ request: ConsulRequest) throws(ConsulError) -> Edit {
        try RegistrationBody.rejectUnsupported(in: request.body)
        let (service, checks) = try RegistrationBody.service(request.body, node: machine.node)
        let replacesChecks = try request.flag("replace-existing-checks")
        return { (registrations, _) throws(ConsulError) in
            try registrations.register(service, checks: checks, replacesChecks: replacesChecks)
        }
    }

    private static func checkRegistration(_ request: ConsulRequest) throws(ConsulError) -> Edit {
        let check = try RegistrationBody.check(request.body)
        return { (registrations, all) throws(ConsulError) in
            guard all().contains(where: { $0.consulID.exact == check.service.exact }) else {
                throw ConsulError(
                    .internalServerError, "ServiceID \"\(check.service)\" does not exist")
            }
            try registrations.register(check)
        }
    }

    private static func deregistration(service id: String) -> Edit {
        { (registrations, all) throws(ConsulError) in
            guard
                registrations.services[id.exact] != nil
                    || !all().contains(where: { $0.consulID.exact == id.exact })
            else {
                throw ConsulError(
                    .conflict,
                    "a file defines the service \(id); remove it there, or drain the service")
            }
            registrations.deregister(service: id)
        }
    }

    private static func deregistration(check id: String) -> Edit {
        { (registrations, all) throws(ConsulError) in
            registrations.deregister(check: id)
            guard
                !registrations.touched.isEmpty
                    || !all().flatMap(\.checks).contains(where: { $0.id.exact == id.exact })
            else { throw ConsulError(.conflict, "a file defines the check \(id); remove it there") }
        }
    }

    /// - Parameter service: nil for the node.
    private static func maintenance(
        of service: String?, _ request: ConsulRequest
    ) throws(ConsulError) -> Edit {
        guard request["enable"] != nil else {
            throw ConsulError(.badRequest, "Missing value for enable; use true or false")
        }
        let text = request["reason"] ?? "Maintenance mode is enabled, but no reason was provided."
        let reason =
            try request.flag("enable")
            ? String(decoding: text.utf8.prefix(maxReasonBytes), as: UTF8.self) : nil
        return { (registrations, all) throws(ConsulError) in
            guard let service else { return registrations.nodeMaintenance = reason }
            guard all().contains(where: { $0.consulID.exact == service.exact }) else {
                throw ConsulError(.notFound, "No service registered with ID \"\(service)\"")
            }
            registrations.maintenance[service.exact] = reason
        }
    }
}
