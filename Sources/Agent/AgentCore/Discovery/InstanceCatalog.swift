import HashTreeCollections
import KVClient
import KVDiscovery
import MartletIPAddresses
import MartletTextDecoding

/// All instances and nodes, with the indexes that DNS, templates and Consul's API read.
///
/// Its collections are persistent: a reader keeps a copy for as long as it likes, and a change
/// copies only the paths to what it touches.
package struct InstanceCatalog: Sendable {
    /// A part of the catalog that a reader can depend on. Names are in lower case.
    enum Topic: Hashable, Sendable {
        case service(ExactText)
        case node(ExactText)
        /// The names and tags of all services.
        case services
        /// All nodes, regardless of their health.
        case nodes
        /// All instances and nodes, regardless of their health.
        case registrations
        /// The nodes that have a check in this state, which is warning or critical.
        case state(ServiceInstance.Status)
        case everything
    }

    /// What `names` can list.
    enum Term: Hashable, Sendable {
        case services
        case tags(service: ExactText)
        case nodes
        /// The nodes that have this name in lower case.
        case spellings(node: ExactText)
        /// Each is `SERVICE/ID`.
        case instances(node: ExactText)
        case nodesIn(ServiceInstance.Status)
        case nodesAt([UInt8])
        case servicesAt([UInt8])
        /// The nodes whose names in lower case end in these labels.
        case nodesBelow(ExactText)
        /// Likewise the services that have an instance in service. All are below the empty name.
        case servicesBelow(ExactText, tag: ExactText?)
    }

    /// Selects instances that are in service. Names are in lower case.
    struct Selection: Hashable, Sendable {
        /// All but `servers` have each host once, without its ports.
        enum Kind: Sendable { case servers, ipv4, ipv6, hostNames }

        let service: ExactText
        let tag: ExactText?
        var kind: Kind = .servers
        /// Whether the instances are those of the preferred zone, or the others.
        var isPreferred: Bool = false
    }

    struct Target: Hashable, Sendable {
        let host: String
        var port: UInt16 = 0
        var weight: UInt16 = 0
    }

    private(set) var directory: ServiceDirectory
    private(set) var records: TreeDictionary<ExactText, NodeRecord> = [:]
    private(set) var names = NameIndex<Term>()
    private(set) var targets: CountedIndex<Selection, Target> = CountedIndex()
    let preference: ZonePreference?
    private var changed: Set<Topic> = []

    /// A catalog of these instances, without node records.
    package init(
        _ instances: [ServiceInstance] = [], keys: InstanceKeys = InstanceKeys(),
        preferring preference: ZonePreference? = nil
    ) {
        directory = ServiceDirectory(instances, keys: keys)
        self.preference = preference
        for instance in directory.names.lazy.flatMap(directory.instances(of:)) {
            count(instance, 1)
        }
    }

    // MARK: - Nodes

    /// The instances of the node with exactly this name, ordered by their ID on it.
    func instances(onNode name: String) -> [ServiceInstance] {
        names[.instances(node: name.exact)].flatMap { path -> [ServiceInstance] in
            let service: Substring.UTF8View = path.utf8.prefix { $0 != UInt8(ascii: "/") }
            return directory.instances(
                of: String(untrusted: service),
                id: String(untrusted: path.utf8[service.endIndex...].dropFirst()))
        }
        .filter { $0.nodeName.exact == name.exact }
        .sorted { ($0.consulID, $0.service) < ($1.consulID, $1.service) }
    }

    /// A node's record, or else what its instances say about it.
    func record(ofNode name: String) -> NodeRecord? {
        if let record = records[name.exact] { return record }
        // Only some writers record the node's own address.
        let instances: [ServiceInstance] = instances(onNode: name)
        return (instances.first { !$0.nodeAddress.isEmpty } ?? instances.first).map {
            NodeRecord(address: $0.nodeHost)
        }
    }

    // MARK: - Changes

    /// The topics that have changed since the last call.
    mutating func takeChanges() -> Set<Topic> {
        defer { changed = [] }
        return changed
    }

    /// Applies an update to the instances.
    mutating func apply(_ update: RangeUpdate) {
        var next: ServiceDirectory = directory
        next.take(update) { replace($0, with: $1) }
        directory = next
    }

    mutating func setRecord(_ new: NodeRecord?, ofNode name: String) {
        let old: NodeRecord? = records[name.exact]
        guard old != new else { return }
        records[name.exact] = new
        if let new { count(node: name, new, isInDNS: true, 1) }
        touch(node: name)
        if let old { count(node: name, old, isInDNS: true, -1) }
        // A change of health reaches a service through the directory, which applies it.
        guard old?.withoutHealth != new?.withoutHealth else { return }
        changed.formUnion([.nodes, .registrations])
        changed.formUnion(instances(onNode: name).map { .service($0.service.lowercased().exact) })
    }

    /// Adds before it removes, so that what both versions have never leaves an index.
    private mutating func replace(_ old: [ServiceInstance], with new: [ServiceInstance]) {
        for instance in new { count(instance, 1) }
        for instance in old + new {
            changed.insert(.service(instance.service.lowercased().exact))
            touch(node: instance.nodeName)
        }
        for instance in old { count(instance, -1) }
        guard old.map(\.withoutHealth) != new.map(\.withoutHealth) else { return }
        changed.insert(.registrations)
        let unrecorded: [[[ExactText]]] = [old, new].map { instances in
            instances.filter { records[$0.nodeName.exact] == nil }
                .map { [$0.nodeName, $0.nodeHost, $0.nodeAddress, $0.consulID].map(\.exact) }
        }
        if unrecorded[0] != unrecorded[1] { changed.insert(.nodes) }
    }

    private mutating func touch(node name: String) {
        changed.formUnion([.node(name.lowercased().exact), .everything])
        for status: ServiceInstance.Status in [.warning, .critical]
        where names.contains(name, under: .nodesIn(status)) {
            changed.insert(.state(status))
        }
    }

    private mutating func count(
        node name: String, _ record: NodeRecord, isInDNS: Bool, _ delta: Int32
    ) {
        if names.count(name, under: .nodes, delta) {
            names.count(name, under: .spellings(node: name.lowercased().exact), delta)
        }
        for check in record.checks where check.status != .passing {
            names.count(name, under: .nodesIn(min(check.status, .critical)), delta)
        }
        guard isInDNS else { return }
        if let address = IPAddress(record.address) {
            names.count(name, under: .nodesAt(address.bytes), delta)
        }
        for parent in Self.parents(of: name) {
            names.count(name, under: .nodesBelow(parent), delta)
        }
    }

    private mutating func count(_ instance: ServiceInstance, _ delta: Int32) {
        let service: String = instance.service
        let node: String = instance.nodeName
        let implied = NodeRecord(
            address: instance.nodeAddress,
            checks: instance.checks + [.init(name: "", status: instance.status)])
        count(node: node, implied, isInDNS: !instance.node.isEmpty, delta)
        names.count(service + "/" + instance.id, under: .instances(node: node.exact), delta)
        if names.count(service, under: .services, delta) { changed.insert(.services) }
        for tag in instance.tags where names.count(tag, under: .tags(service: service.exact), delta)
        {
            changed.insert(.services)
        }
        let address: [UInt8]? = IPAddress(instance.host)?.bytes
        if let address { names.count(service, under: .servicesAt(address), delta) }
        guard instance.status.isInService else { return }
        let server = Target(
            host: instance.host, port: UInt16(clamping: instance.port),
            weight: UInt16(clamping: instance.currentWeight))
        for tag: ExactText? in [nil] + instance.tags.map({ $0.lowercased().exact }) {
            var selection = Selection(
                service: service.lowercased().exact, tag: tag,
                isPreferred: preference?.prefers(instance) ?? false)
            targets.count(server, under: selection, delta)
            selection.kind = address.map { $0.count == 4 ? .ipv4 : .ipv6 } ?? .hostNames
            targets.count(Target(host: instance.host), under: selection, delta)
            for parent in [""] + Self.parents(of: service) {
                names.count(service, under: .servicesBelow(parent, tag: tag), delta)
            }
        }
    }

    /// What follows each dot of a name, in lower case, as far as DNS can ask for it.
    private static func parents(of name: String) -> [ExactText] {
        let bytes: [UInt8] = Array(name.lowercased().utf8.suffix(DNSName.maxNameBytes))
        return bytes.indices.filter { bytes[$0] == UInt8(ascii: ".") }
            .map { String(decoding: bytes[($0 + 1)...], as: UTF8.self).exact }
    }
}

extension ServiceInstance {
    /// An instance that an etcd client registered has a node named after its host.
    var nodeName: String { node.isEmpty ? host : node }
    var nodeHost: String { nodeAddress.isEmpty ? host : nodeAddress }
    /// The ID that Consul's clients see.
    var consulID: String { localID.isEmpty ? id : localID }

    fileprivate var withoutHealth: ServiceInstance {
        var instance: ServiceInstance = self
        instance.status = .passing
        instance.checks = []
        instance.nodeShare = nil
        return instance
    }
}
