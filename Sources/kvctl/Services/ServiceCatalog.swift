import FoundationEssentials
import KVClient
import KVDiscovery
import MartletChanges
import MartletClientCommand
import MartletTextDecoding

/// The services and overrides in the store at one revision.
struct ServiceCatalog {
    /// One service. It may consist of overrides alone.
    struct Service {
        let name: String
        /// The effective instances, by ID.
        let instances: [ServiceInstance]
        /// The overrides of instances that are not registered, by ID.
        let unregistered: [(id: String, override: InstanceOverride)]

        var ids: [String] { instances.map(\.id) + unregistered.map(\.id) }

        func count(_ status: ServiceInstance.Status) -> Int {
            instances.count { $0.status == status }
        }

        /// The instances that have this ID in their definition, as `ID@NODE` or for Consul; all for
        /// nil. Of the registrations of a node that was recreated or copied, only one is listed.
        func instances(named id: String?) -> [ServiceInstance] {
            var seen: Set<[ExactText]> = []
            return instances.filter { instance in
                let plain: ExactText = OverrideOwner.plain(instance.id, node: instance.node).exact
                let isNamed: Bool =
                    id.map {
                        instance.localID.exact == $0.exact
                            || plain == OverrideOwner.plain($0, node: instance.node).exact
                    } ?? true
                return isNamed && seen.insert([plain, instance.node.exact]).inserted
            }
        }
    }

    private let directory: ServiceDirectory
    private let options: ServiceCommand.Options
    /// The values of the `OverrideOwner` keys.
    private var owners: [[UInt8]: [UInt8]] = [:]
    private var leasedKeys: Set<Data> = []

    init(_ directory: ServiceDirectory, _ options: ServiceCommand.Options) {
        self.directory = directory
        self.options = options
    }

    init(_ client: KVClient, _ options: ServiceCommand.Options) async throws(KVClientError) {
        let (pairs, revision) = try await client.state(of: .prefix(options.keys.prefix))
        if pairs.isEmpty { await SlashHint.note(for: Array(options.keys.prefix.utf8), client) }
        var directory = ServiceDirectory(keys: options.keys)
        _ = directory.take(.state(pairs, revision: revision))
        self.init(directory, options)
        leasedKeys = Set(pairs.filter { $0.lease != 0 }.map(\.key))
        let ownersPrefix: String = OverrideOwner.prefix(options.keys)
        for pair in pairs where pair.key.starts(with: ownersPrefix.utf8) {
            owners[Array(pair.key)] = Array(pair.value)
        }
    }

    private var names: [String] {
        Set(directory.names.map(\.exact)).union(directory.overrides.services.keys).sorted().map(
            \.text)
    }

    /// All services, by name.
    var services: [Service] { names.map(service(exactly:)) }

    /// The service with exactly this name, which may be empty.
    func service(exactly name: String) -> Service {
        let instances: [ServiceInstance] = directory.instances(of: name)
        let ids: Set<ExactText> = Set(instances.map(\.id.exact))
        let unregistered = (directory.overrides.services[name.exact] ?? [:])
            .filter { !ids.contains($0.key) }.sorted { $0.key < $1.key }
        return Service(
            name: name, instances: instances,
            unregistered: unregistered.map { ($0.key.text, $0.value) })
    }

    /// The service with this name. Case is ignored, as in DNS, if that is unambiguous.
    func service(named name: String) throws(CommandFailure) -> Service {
        let matches: [String] = names.filter { $0.lowercased() == name.lowercased() }
        if matches.map(\.exact).contains(name.exact) { return service(exactly: name) }
        guard matches.count == 1 else {
            throw CommandFailure(
                "there is no service \"\(name)\" under \(options.keys.prefix); list the services "
                    + "with: \(options.suggestion("list"))")
        }
        return service(exactly: matches[0])
    }

    /// The IDs in the store of the instance that `id` names, which may be its Consul service ID.
    /// A node that was recreated or copied has several.
    func storedIDs(_ id: String, in service: Service) throws(CommandFailure) -> [String] {
        if service.ids.contains(where: { $0.exact == id.exact }) {
            return aliases(of: id, in: service).map(\.text)
        }
        let matches: [ServiceInstance] = service.instances(named: id)
        // `ID@NODE` also names the plain ID of a node that is down.
        if matches.isEmpty, let node = id.split(separator: "@").last.map(String.init) {
            let plain: ExactText = OverrideOwner.plain(id, node: node).exact
            let owned: [String] = storedIDs(ofNode: node, in: service).filter { $0.exact == plain }
            if !owned.isEmpty { return owned }
        }
        guard matches.count == 1 else {
            let cause: String =
                matches.isEmpty
                ? "\(service.name) has no instance \"\(id)\""
                : "\(matches.count) instances of \(service.name) have the Consul ID \"\(id)\""
            throw CommandFailure(
                "\(cause); list the IDs with: \(options.suggestion("show", service.name))")
        }
        return aliases(of: matches[0].id, in: service).map(\.text)
    }

    /// A node's registered or overridden IDs.
    func storedIDs(ofNode node: String, in service: Service) -> [String] {
        let own: [String] = service.ids.filter { belongs($0, of: service.name, to: node) }
        return Set(own.map(\.exact)).sorted().map(\.text)
    }

    /// Only agents record their node's address. An external node's instances have it too, but no lease.
    func hasAgent(_ instance: ServiceInstance) -> Bool {
        let keys: [String] = [true, false].map {
            options.keys.key(service: instance.service, id: instance.id, isInService: $0)
        }
        return !instance.nodeAddress.isEmpty && keys.contains { leasedKeys.contains(Data($0.utf8)) }
    }

    /// Whether an ID's drain is one of `kvctl run`, which ends by itself.
    func hasTemporaryDrain(_ id: String, in service: Service) -> Bool {
        leasedKeys.contains(
            Data(options.keys.overrideKey(.drain, service: service.name, id: id).utf8))
    }

    func hasOwner(_ id: String, in service: Service) -> Bool {
        owners[Array(OverrideOwner.key(service: service.name, id: id, options.keys).utf8)] != nil
    }

    /// The registered or overridden IDs that have the same plain ID and node as this one.
    private func aliases(of id: String, in service: Service) -> [ExactText] {
        // A node that is down appears only in its qualified IDs.
        let nodes: [String] =
            service.instances.map(\.node)
            + service.unregistered.compactMap { $0.id.split(separator: "@").last.map(String.init) }
        guard
            let node = nodes.first(where: { !$0.isEmpty && belongs(id, of: service.name, to: $0) })
        else { return [id.exact] }
        let plain: ExactText = OverrideOwner.plain(id, node: node).exact
        let same: [String] = service.ids.filter {
            OverrideOwner.plain($0, node: node).exact == plain
                && belongs($0, of: service.name, to: node)
        }
        return Set(same.map(\.exact)).sorted()
    }

    private func belongs(_ id: String, of service: String, to node: String) -> Bool {
        if let instance = directory.records(of: service, id: id).first {
            return instance.node.exact == node.exact
        }
        if let owner = owners[Array(OverrideOwner.key(service: service, id: id, options.keys).utf8)]
        {
            return owner == OverrideOwner.value(node)
        }
        return id.exact == node.exact || OverrideOwner.plain(id, node: node) != id
    }

    /// Names the keys that were skipped, on stderr.
    func reportFaults() {
        let printer: Printer = options.globals.printer
        for (key, reason) in directory.faults.sorted(by: { $0.key < $1.key }) {
            Output.note("kvctl: skipped \(printer.cell(Data("\(key): \(reason)".utf8)))")
        }
    }
}
