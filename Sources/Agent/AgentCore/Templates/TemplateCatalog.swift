import HashTreeCollections
import KVDiscovery
import MartletTemplateFunctions
import MartletTextDecoding

/// The services and nodes that a template sees.
struct TemplateCatalog {
    var current: InstanceCatalog
    /// Earlier instances that replace those of a service, by its name in lower case.
    var retained: [ExactText: [KVDiscovery.ServiceInstance]] = [:]
    /// The services that are listed even though the directory may lack them.
    var retainedNames: Set<ExactText> = []
    /// What the `service` calls of the last rendering returned.
    var lastResults: [ServiceCall: [KVDiscovery.ServiceInstance]] = [:]
    /// Whether a call keeps its last result also while its service has other healthy instances.
    var guardsEachCall: Bool = false

    var services: [ServiceSummary] {
        retainedNames.union(current.names[.services].map(\.exact)).sorted().map(\.text).map {
            name in
            let kept: [String]? = retained[name.lowercased().exact]?.filter { $0.service == name }
                .flatMap(\.tags)
            return ServiceSummary(
                name: name, tags: Set(kept ?? current.names[.tags(service: name.exact)]).sorted())
        }
    }

    func instances(matching name: String) -> [KVDiscovery.ServiceInstance] {
        retained[name.lowercased().exact] ?? current.directory.instances(matching: name)
    }

    /// The instances from which a `service` call selects, and the name under which the status
    /// reports them if they are earlier ones. A call that finds current instances shows only those.
    func candidates(for query: ServiceQuery) -> (
        instances: [KVDiscovery.ServiceInstance], keptAs: String?
    ) {
        let present: [KVDiscovery.ServiceInstance] = current.directory.instances(
            matching: query.name)
        guard !present.contains(where: query.matches) else { return (present, nil) }
        let call = ServiceCall(query)
        let ofService: [KVDiscovery.ServiceInstance]? = retained[query.name.lowercased().exact]
        if guardsEachCall || ofService != nil, let last = lastResults[call] {
            return (last, ofService == nil ? call.title : query.name.lowercased())
        }
        guard let ofService, ofService.contains(where: query.matches) else { return (present, nil) }
        return (ofService, query.name.lowercased())
    }

    func node(of instance: KVDiscovery.ServiceInstance) -> ServiceNode {
        ServiceNode(
            CatalogEntry(instance, node: current.records[instance.nodeName.exact], datacenter: "")
                .node)
    }

    /// A node, and the services that it has instances of.
    func node(named name: String) -> (node: ServiceNode?, services: Set<String>) {
        let kept: [KVDiscovery.ServiceInstance] = listedRetained.filter { $0.nodeName == name }
        return (
            currentNode(name) ?? kept.first.map(node(of:)),
            Set((current.instances(onNode: name) + kept).map(\.service))
        )
    }

    /// The nodes that have a record or an instance.
    var allNodes: [ServiceNode] {
        var seen: Set<ExactText> = []
        return (current.names[.nodes].compactMap(currentNode) + listedRetained.map(node(of:)))
            .filter { seen.insert($0.name.exact).inserted }
    }

    private func currentNode(_ name: String) -> ServiceNode? {
        current.record(ofNode: name).map {
            ServiceNode(CatalogNode(name: name, datacenter: "", record: $0))
        }
    }

    private var listedRetained: [KVDiscovery.ServiceInstance] {
        retained.values.joined().filter {
            retainedNames.contains($0.service.exact)
                || current.names.contains($0.service, under: .services)
        }
    }
}

extension TemplateCatalog {
    /// - Parameter labels: the metadata of the agent's own node, whose record may not be stored.
    init(_ known: KnownInstances, on machine: ServiceDefinition.Machine, labels: [String: String]) {
        self.init(current: known.catalog)
        guard !labels.isEmpty else { return }
        var record: NodeRecord =
            current.records[machine.node.exact] ?? NodeRecord(address: machine.address)
        record.metadata = labels
        current.setRecord(record, ofNode: machine.node)
    }
}

extension ServiceNode {
    fileprivate init(_ node: CatalogNode) {
        self.init(
            name: node.name, id: node.id, address: node.record.address,
            taggedAddresses: node.taggedAddresses, metadata: node.record.metadata)
    }
}
