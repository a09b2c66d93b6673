import KVDiscovery
import TemplateFunctions

/// The services and nodes that a template sees.
struct TemplateCatalog {
    let directory: ServiceDirectory
    var nodes: [String: NodeRecord] = [:]
    /// Earlier instances that replace those of a service, by its name in lower case.
    var retained: [String: [KVDiscovery.ServiceInstance]] = [:]
    /// The services that are listed even though the directory may lack them.
    var retainedNames: Set<String> = []

    var names: [String] { retainedNames.union(directory.names).sorted() }

    func instances(matching name: String) -> [KVDiscovery.ServiceInstance] {
        retained[name.lowercased()] ?? directory.instances(matching: name)
    }

    /// The instances of the service with exactly this name.
    func instances(of name: String) -> [KVDiscovery.ServiceInstance] {
        retained[name.lowercased()]?.filter { $0.service == name } ?? directory.instances(of: name)
    }

    func node(of instance: KVDiscovery.ServiceInstance) -> ServiceNode {
        ServiceNode(CatalogEntry(instance, nodes: nodes, datacenter: "").node)
    }

    /// The nodes that have a record or an instance, by name.
    var allNodes: [ServiceNode] {
        var all: [String: ServiceNode] = [:]
        for (name, record) in nodes {
            all[name] = ServiceNode(CatalogNode(name: name, datacenter: "", record: record))
        }
        // Only some writers record the node's own address.
        for instance in names.flatMap(instances(of:))
        where all[instance.nodeName] == nil || !instance.nodeAddress.isEmpty {
            all[instance.nodeName] = node(of: instance)
        }
        return all.values.sorted { $0.name < $1.name }
    }
}

extension TemplateCatalog {
    /// - Parameter labels: the metadata of the agent's own node, whose record may not be stored.
    init(_ known: KnownInstances, on machine: ServiceDefinition.Machine, labels: [String: String]) {
        self.init(directory: known.directory, nodes: known.nodes.mapValues(\.withoutHealth))
        guard !labels.isEmpty else { return }
        nodes[machine.node, default: NodeRecord(address: machine.address)].metadata = labels
    }
}

extension ServiceNode {
    fileprivate init(_ node: CatalogNode) {
        self.init(
            name: node.name, id: node.id, address: node.record.address,
            taggedAddresses: node.taggedAddresses, metadata: node.record.metadata)
    }
}
