import JSONCoding
import KVDiscovery

/// A read of the health or catalog routes, without its blocking options.
struct CatalogQuery: Hashable, Sendable {
    enum Route: String, CaseIterable, Sendable {
        case healthService = "health/service/"
        case healthChecks = "health/checks/"
        case healthNode = "health/node/"
        case healthState = "health/state/"
        case services = "catalog/services"
        case service = "catalog/service/"
        case nodes = "catalog/nodes"
        case node = "catalog/node/"
        case nodeServices = "catalog/node-services/"

        var takesName: Bool { rawValue.hasSuffix("/") }

        /// A sample result, against which filters are validated.
        fileprivate var example: JSON {
            let entry = CatalogEntry.example
            return switch self {
            case .healthService: entry.healthJSON
            case .healthChecks, .healthNode, .healthState: entry.node.json(.serfHealth, of: entry)
            case .services, .service: entry.catalogJSON
            case .nodes: .object(entry.node.fields())
            case .node, .nodeServices: entry.serviceJSON
            }
        }
    }

    private let route: Route
    /// A service, node or state, in lower case.
    private let name: String
    private let tags: [String]
    /// Each is `key:value`.
    private let nodeMetadata: [String]
    private let isPassingOnly: Bool
    /// The node whose instances come first, or `_agent`. There are no coordinates to order the rest.
    private let near: String?
    private let filter: Filter?

    /// Nil if the path is none of these routes.
    init?(_ path: String, _ request: ConsulRequest) throws(ConsulError) {
        let route = Route.allCases.first {
            $0.takesName ? path.hasPrefix($0.rawValue) : path == $0.rawValue
        }
        guard let route else { return nil }
        try request.require(.GET)
        self.route = route
        name = path.dropFirst(route.rawValue.count).lowercased()
        guard !route.takesName || !name.isEmpty else {
            throw ConsulError(.badRequest, "Missing name after \(route.rawValue)")
        }
        tags = request.values("tag").filter { !$0.isEmpty }.map { $0.lowercased() }
        nodeMetadata = request.values("node-meta")
        isPassingOnly = try request.flag("passing")
        near = request["near"]
        filter = try Filter(request, example: route.example)
    }

    var topic: CatalogIndex.Topic {
        switch route {
        case .healthService, .healthChecks, .service: .service(name)
        case .healthNode, .node, .nodeServices: .node(name)
        case .services, .nodes: .registrations
        case .healthState: .everything
        }
    }

    /// Whether a response would imply that the named service or node does not exist, or that
    /// nothing matches the query's filters.
    func findsNothing(in view: CatalogView, body: some Collection<UInt8>) -> Bool {
        let isFiltered = !tags.isEmpty || !nodeMetadata.isEmpty || isPassingOnly || filter != nil
        let isEmpty = ["[]", "{}"].contains { body.elementsEqual($0.utf8) }
        if isEmpty, isFiltered || route == .services { return true }
        return switch topic {
        case .service: view.known.directory.instances(matching: name).isEmpty
        case .node: !view.nodes(with: view.entries()).contains { $0.name.lowercased() == name }
        case .registrations, .everything: false
        }
    }

    func body(in view: CatalogView) -> [UInt8] {
        switch route {
        case .healthService:
            let entries = tagged(view).filter { !isPassingOnly || $0.instance.status == .passing }
            return list(entries.lazy.map(\.healthJSON))
        case .service: return list(tagged(view).lazy.map(\.catalogJSON))
        case .healthChecks:
            return list(
                view.entries(of: name).filter { selects($0.node) }.lazy.flatMap(Self.checks))
        case .healthNode, .healthState: return checks(in: view)
        case .services: return Array(services(in: view).text.utf8)
        case .nodes:
            let nodes = view.nodes(with: view.entries()).filter(selects)
            return list(nodes.lazy.map { .object($0.fields()) })
        case .node, .nodeServices: return Array(node(in: view).text.utf8)
        }
    }

    private func selects(_ node: CatalogNode) -> Bool {
        nodeMetadata.allSatisfy { pair in
            let key = pair.prefix { $0 != ":" }
            return node.record.metadata[String(key)] == String(pair[key.endIndex...].dropFirst())
        }
    }

    private func accepts(_ json: @autoclosure () -> JSON) -> Bool {
        filter?.accepts(json()) ?? true
    }

    private func tagged(_ view: CatalogView) -> [CatalogEntry] {
        let entries = view.entries(of: name).filter { entry in
            selects(entry.node)
                && tags.allSatisfy { tag in entry.instance.tags.contains { $0.lowercased() == tag }
                }
        }
        guard let near = near == "_agent" ? view.ownNode.name : near else { return entries }
        return entries.filter { $0.node.name == near } + entries.filter { $0.node.name != near }
    }

    /// Encodes one element at a time, so that a large response is never in memory as a tree.
    private func list(_ elements: some Sequence<JSON>) -> [UInt8] {
        var bytes: [UInt8] = [UInt8(ascii: "[")]
        for element in elements where accepts(element) {
            if bytes.count > 1 { bytes.append(UInt8(ascii: ",")) }
            element.append(to: &bytes)
        }
        bytes.append(UInt8(ascii: "]"))
        return bytes
    }

    private static func checks(of entry: CatalogEntry) -> [JSON] {
        entry.serviceChecks.map { entry.node.json($0, of: entry) }
    }

    private func checks(in view: CatalogView) -> [UInt8] {
        let entries = view.entries()
        let byNode = Dictionary(grouping: entries, by: \.node.name)
        let nodes = view.nodes(with: entries).filter {
            selects($0) && (route == .healthState || $0.name.lowercased() == name)
        }
        func isWanted(_ check: ServiceInstance.Check) -> Bool {
            route == .healthNode || name == "any" || name == min(check.status, .critical).rawValue
        }
        return list(
            nodes.lazy.flatMap { node -> [JSON] in
                let entries = byNode[node.name] ?? []
                let recorded = node.agentChecks + node.record.checks
                let own =
                    node.record.checks.isEmpty ? entries.first?.nodeChecks ?? recorded : recorded
                return own.filter(isWanted).map { node.json($0) }
                    + entries.flatMap { entry in
                        entry.serviceChecks.filter(isWanted).map { node.json($0, of: entry) }
                    }
            })
    }

    private func services(in view: CatalogView) -> JSON {
        var tags: [String: Set<String>] = [:]
        for entry in view.entries() where selects(entry.node) && accepts(entry.catalogJSON) {
            tags[entry.instance.service, default: []].formUnion(entry.instance.tags)
        }
        return .object(tags.sorted { $0.key < $1.key }.map { ($0, .strings($1.sorted())) })
    }

    private func node(in view: CatalogView) -> JSON {
        let entries = view.entries().filter { $0.node.name.lowercased() == name }
        guard let node = view.nodes(with: entries).first(where: { $0.name.lowercased() == name })
        else { return route == .node ? .null : .object([("Node", .null), ("Services", .null)]) }
        let selected: [CatalogEntry] = entries.filter { accepts($0.serviceJSON) }
        let services: JSON =
            route == .node
            ? CatalogEntry.byID(selected, \.serviceJSON) : .array(selected.map(\.serviceJSON))
        return .object([("Node", .object(node.fields())), ("Services", services)])
    }
}

/// The known instances as Consul's nodes and services.
struct CatalogView: Sendable {
    var known: KnownInstances
    /// The agent's own node, which is listed even before its record is stored.
    let ownNode: CatalogNode

    /// The instances of one service or of all, ordered by node and ID.
    func entries(of service: String? = nil) -> [CatalogEntry] {
        let instances = service.map(known.directory.instances(matching:)) ?? known.all
        let nodes = records
        return instances.map { CatalogEntry($0, nodes: nodes, datacenter: ownNode.datacenter) }
            .sorted { ($0.node.name, $0.id) < ($1.node.name, $1.id) }
    }

    /// The nodes that have a record or one of these entries, ordered by name.
    func nodes(with entries: [CatalogEntry]) -> [CatalogNode] {
        records.merging(entries.lazy.map { ($0.node.name, $0.node.record) }) { first, _ in first }
            .sorted { $0.key < $1.key }
            .map { CatalogNode(name: $0, datacenter: ownNode.datacenter, record: $1) }
    }

    private var records: [String: NodeRecord] {
        guard known.nodes[ownNode.name] == nil else { return known.nodes }
        return known.nodes.merging([ownNode.name: ownNode.record]) { $1 }
    }
}
