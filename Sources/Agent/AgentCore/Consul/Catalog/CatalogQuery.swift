import HashTreeCollections
import KVDiscovery
import MartletJSONCoding
import MartletTextDecoding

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
    @ExactText private var name: String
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
        let name: String = path.dropFirst(route.rawValue.count).lowercased()
        _name = name.exact
        guard !route.takesName || !name.isEmpty else {
            throw ConsulError(.badRequest, "Missing name after \(route.rawValue)")
        }
        tags = request.values("tag").filter { !$0.isEmpty }.map { $0.lowercased() }
        nodeMetadata = request.values("node-meta")
        isPassingOnly = try request.flag("passing")
        near = request["near"]
        filter = try Filter(request, example: route.example)
    }

    /// The topic whose index the response has. As in Consul, every registration wakes the clients
    /// that wait for the list of services.
    var indexTopic: CatalogIndex.Topic { route == .services ? .registrations : topic }

    /// The topic that the response depends on.
    var topic: CatalogIndex.Topic {
        switch route {
        case .healthService, .healthChecks, .service: .service(_name)
        case .healthNode, .node, .nodeServices: .node(_name)
        case .services: nodeMetadata.isEmpty && filter == nil ? .services : .registrations
        case .nodes: .nodes
        case .healthState where name == "warning": .state(.warning)
        case .healthState: name == "critical" ? .state(.critical) : .everything
        }
    }

    /// Whether a response would imply that the named service or node does not exist, or that
    /// nothing matches the query's filters.
    func findsNothing(in view: CatalogView, body: some Collection<UInt8>) -> Bool {
        let isFiltered = !tags.isEmpty || !nodeMetadata.isEmpty || isPassingOnly || filter != nil
        let isEmpty = ["[]", "{}"].contains { body.elementsEqual($0.utf8) }
        if isEmpty, isFiltered || route == .services { return true }
        return switch topic {
        case .service: view.known.directory.names(matching: name).isEmpty
        case .node: !view.catalog.names.contains(.spellings(node: _name))
        case .services, .nodes, .registrations, .state, .everything: false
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
            let nodes = view.nodes(.nodes).filter(selects)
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
        var term: InstanceCatalog.Term = route == .healthNode ? .spellings(node: _name) : .nodes
        if case .state(let status) = topic { term = .nodesIn(status) }
        let nodes: [CatalogNode] = view.nodes(term).filter(selects)
        func isWanted(_ check: ServiceInstance.Check) -> Bool {
            route == .healthNode || name == "any" || name == min(check.status, .critical).rawValue
        }
        return list(
            nodes.lazy.flatMap { node -> [JSON] in
                let entries = view.entries(on: node)
                // Without a record, only copies tell of maintenance.
                var seen: Set<String> = []
                let own: [ServiceInstance.Check] =
                    (node.agentChecks + node.record.checks + entries.flatMap(\.nodeChecks)).filter {
                        seen.insert($0.id).inserted
                    }
                return own.filter(isWanted).map { node.json($0) }
                    + entries.flatMap { entry in
                        entry.serviceChecks.filter(isWanted).map { node.json($0, of: entry) }
                    }
            })
    }

    private func services(in view: CatalogView) -> JSON {
        .object(
            view.catalog.names[.services].compactMap { service -> (String, JSON)? in
                guard topic != .services else {
                    return (service, .strings(view.catalog.names[.tags(service: service.exact)]))
                }
                let entries: [CatalogEntry] = view.known.directory.instances(of: service)
                    .map(view.entry).filter { selects($0.node) && accepts($0.catalogJSON) }
                let tags: Set<String> = Set(entries.flatMap(\.instance.tags))
                return entries.isEmpty ? nil : (service, .strings(tags.sorted()))
            })
    }

    private func node(in view: CatalogView) -> JSON {
        let nodes: [CatalogNode] = view.nodes(.spellings(node: _name))
        let entries: [CatalogEntry] = nodes.flatMap(view.entries(on:))
        guard let node = nodes.first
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
    let known: KnownInstances
    let ownNode: CatalogNode
    /// Has the agent's own node even before its record is stored.
    private(set) var catalog: InstanceCatalog

    init(known: KnownInstances, ownNode: CatalogNode) {
        self.known = known
        self.ownNode = ownNode
        catalog = known.catalog
        guard catalog.records[ownNode.name.exact] == nil else { return }
        catalog.setRecord(ownNode.record, ofNode: ownNode.name)
    }

    func entry(_ instance: ServiceInstance) -> CatalogEntry {
        CatalogEntry(
            instance, node: catalog.records[instance.nodeName.exact], datacenter: ownNode.datacenter
        )
    }

    /// The instances of a service, ordered by node and ID.
    func entries(of service: String) -> [CatalogEntry] {
        known.directory.instances(matching: service).map(entry)
            .sorted { ($0.node.name, $0.id) < ($1.node.name, $1.id) }
    }

    func entries(on node: CatalogNode) -> [CatalogEntry] {
        catalog.instances(onNode: node.name).map(entry)
    }

    /// The nodes that an index lists, ordered by name.
    func nodes(_ term: InstanceCatalog.Term) -> [CatalogNode] {
        catalog.names[term].compactMap { name in
            catalog.record(ofNode: name).map {
                CatalogNode(name: name, datacenter: ownNode.datacenter, record: $0)
            }
        }
    }
}
