import KVDiscovery
import MartletClientCommand
import MartletTextDecoding

/// Finds the instance that `kvctl run --service` means.
///
/// Machines usually share one service file, and so the ID in it. The node therefore decides. Only an
/// ID that no other node has can do without it, as in a container that has its own host name.
struct InstanceMatcher {
    enum Match {
        /// `ids` are the instance's IDs in the store.
        case found(ServiceCatalog.Service, ids: [String], warning: String?)
        case missing(String)
        case ambiguous(String)
    }

    let target: ServiceTarget
    let node: String
    private let options: ServiceCommand.Options
    /// Whether `node` is the agent's, because the user has named it or it has had the instance.
    private var isNodeCertain: Bool
    /// Whether the target has ever matched, so that it is no mistake.
    private(set) var hasMatched: Bool = false

    init(_ target: ServiceTarget, node: String?, host: String, _ options: ServiceCommand.Options) {
        self.target = target
        self.node = node ?? host
        self.options = options
        isNodeCertain = node != nil
    }

    mutating func match(in catalog: ServiceCatalog) throws(CommandFailure) -> Match {
        let service: ServiceCatalog.Service =
            (try? catalog.service(named: target.service))
            ?? catalog.service(exactly: target.service)
        let named: [ServiceInstance] = service.instances(named: target.id)
        let own: [ServiceInstance] = named.filter { $0.node.exact == node.exact }
        let found: [ServiceInstance] =
            own.isEmpty && target.id != nil && !isNodeCertain ? named : own
        let flag: String = "--service \(target.description.shellQuoted)"
        let list: String =
            service.ids.isEmpty
            ? options.suggestion("list") : options.suggestion("show", service.name)
        let advice: String = "name this machine's agent with --node"
        guard let instance = found.first else {
            return .missing(
                "\(flag) matches no instance on the node \(node). Start its agent, or correct "
                    + "--service or --node; see: \(list)")
        }
        guard found.count == 1 else {
            let cause: String =
                own.isEmpty
                ? "instances, and none on the node \(node); \(advice)"
                : "instances on the node \(node); add the ID, as in NAME/ID"
            return .ambiguous("\(flag) matches \(found.count) \(cause). See: \(list)")
        }
        hasMatched = true
        isNodeCertain = isNodeCertain || !own.isEmpty
        let isElsewhere: Bool = own.isEmpty && !instance.node.isEmpty
        return .found(
            service, ids: try catalog.storedIDs(instance.id, in: service),
            warning: isElsewhere
                ? "\(flag) is on the node \(instance.node), but this host is \(node); \(advice)"
                : nil
        )
    }
}
