import KVDiscovery
import MartletTextDecoding

/// Keeps a service's last instances in a rendered file when it has none in service. The rest of the
/// file stays up to date.
package struct EmptyServiceGuard: Sendable {
    /// When the instances are kept.
    package enum Policy: Sendable {
        case never
        /// Only if they vanish soon after an outage of the store, which can expire the leases of
        /// healthy nodes.
        case afterOutage
        case always
    }

    /// The instances of the services that the last rendering read, if one was in service. Names are
    /// in lower case.
    private(set) var serving: [ExactText: [ServiceInstance]]

    init(serving instances: [ServiceInstance] = []) {
        serving = Dictionary(grouping: instances) { $0.service.lowercased().exact }
    }

    /// The catalog to render.
    func apply(_ policy: Policy, to catalog: TemplateCatalog, isAfterOutage: Bool)
        -> TemplateCatalog
    {
        var catalog: TemplateCatalog = catalog
        for (name, earlier) in serving where policy != .never {
            let current: [ServiceInstance] = catalog.instances(matching: name.text)
            guard !current.contains(where: \.status.isInService) else { continue }
            let ids: Set<ExactText> = Set(current.map(\.id.exact))
            let hasVanished = earlier.contains {
                $0.status.isInService && !ids.contains($0.id.exact)
            }
            if isAfterOutage, hasVanished {
                catalog.retained[name] = earlier
                catalog.retainedNames.formUnion(earlier.map(\.service.exact))
            } else if policy == .always {
                catalog.retained[name] = earlier
            }
        }
        return catalog
    }

    /// Records a complete rendering, and returns the services whose instances it kept.
    mutating func record(
        _ dependencies: Set<TemplateDependency>, of catalog: TemplateCatalog
    ) -> [String] {
        serving = [:]
        for case .catalog(.service(let name)) in dependencies {
            let instances: [ServiceInstance] = catalog.instances(matching: name.text)
            if instances.contains(where: \.status.isInService) {
                serving[name] = instances
            }
        }
        return serving.keys.filter { catalog.retained[$0] != nil }.sorted().map(\.text)
    }
}
