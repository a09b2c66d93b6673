import KVDiscovery
import MartletClientCommand
import MartletTextDecoding

/// Finds the instance that `kvctl run --service` means.
///
/// Machines usually share one service file, and so the ID in it. An ID is therefore no evidence that
/// an instance is this machine's, even if only one has it: this machine's agent may be down.
struct InstanceMatcher {
    enum Match {
        /// `ids` are the instance's IDs in the store.
        case found(ServiceCatalog.Service, ids: [String])
        case missing(String)
        case ambiguous(String)
    }

    let target: ServiceTarget
    /// The value of `--node`.
    let node: String?
    let host: String
    /// This machine's IP addresses.
    let addresses: Set<String>
    let options: ServiceCommand.Options

    func match(in catalog: ServiceCatalog) throws(CommandFailure) -> Match {
        let service: ServiceCatalog.Service =
            (try? catalog.service(named: target.service))
            ?? catalog.service(exactly: target.service)
        let name: String = node ?? host
        let named: [ServiceInstance] = service.instances(named: target.id)
        let own: [ServiceInstance] = named.filter { $0.node.exact == name.exact }
        let found: [ServiceInstance] = own.isEmpty && node == nil ? named.filter(isMeant) : own
        let flag: String = "--service \(target.description.shellQuoted)"
        let list: String =
            service.ids.isEmpty
            ? options.suggestion("list") : options.suggestion("show", service.name)
        guard let instance = found.first else {
            return .missing(
                "\(flag) matches no instance on the node \(name). Start its agent, or correct "
                    + "--service or --node; see: \(list)")
        }
        guard found.count == 1 else {
            let cause: String =
                found.allSatisfy { $0.node.exact == instance.node.exact }
                ? "on the node \(instance.node); add the ID, as in NAME/ID"
                : "on several nodes; name this machine's agent with --node"
            return .ambiguous("\(flag) matches \(found.count) instances \(cause). See: \(list)")
        }
        return .found(service, ids: try catalog.storedIDs(instance.id, in: service))
    }

    /// Whether an instance is meant although its node is not named like the host: it has one of this
    /// machine's addresses, or its ID leaves no doubt.
    private func isMeant(_ instance: ServiceInstance) -> Bool {
        if addresses.contains(instance.nodeAddress) { return true }
        guard let id = target.id else { return false }
        let namesNode: Bool =
            id == instance.node || OverrideOwner.plain(id, node: instance.node) != id
        return namesNode || instance.node.isEmpty
    }
}
