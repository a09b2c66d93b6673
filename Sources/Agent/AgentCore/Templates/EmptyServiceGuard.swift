import KVDiscovery
import MartletTextDecoding

/// Keeps a service's last instances in a rendered file when it has no healthy one. The rest of the
/// file stays up to date.
package struct EmptyServiceGuard: Equatable, Sendable {
    /// When the instances are kept.
    package enum Policy: Sendable {
        case never
        /// Only if they vanish soon after an outage of the store, which can expire the leases of
        /// healthy nodes.
        case afterOutage
        /// Whenever the service has no healthy instance, or a `service` call, with its tag and
        /// states, finds none. This outlasts a restart, and applies to `--once` too.
        case eachCall
    }

    /// The instances of the services that the last rendering read, if one was healthy. Names are
    /// in lower case.
    private(set) var serving: [ExactText: [ServiceInstance]]
    /// What the `service` calls of the last rendering returned. A call that the template no longer
    /// makes is forgotten, so a switch to another tag takes effect.
    private(set) var results: [ServiceCall: [ServiceInstance]]

    init(
        serving instances: [ServiceInstance] = [], results: [ServiceCall: [ServiceInstance]] = [:]
    ) {
        self.results = results
        serving = Dictionary(grouping: instances) { $0.service.lowercased().exact }
    }

    /// Renders a template, with the earlier instances of the services that have no healthy one.
    func render(
        _ template: LoadedTemplate, _ policy: Policy, _ current: TemplateCatalog?,
        isAfterOutage: Bool, revealsValues: Bool = false,
        makeView: (TemplateCatalog?) -> TemplateView
    ) -> (view: TemplateView, outcome: LoadedTemplate.Outcome) {
        func catalog(after view: TemplateView?) -> TemplateCatalog? {
            current.map { apply(policy, to: $0, isAfterOutage: isAfterOutage, after: view) }
        }
        let first: TemplateView = makeView(catalog(after: nil))
        let outcome: LoadedTemplate.Outcome = template.render(first, revealsValues: revealsValues)
        if first.areServicesPassing { return (first, outcome) }
        // Only a rendering shows whether the template makes do with instances in the warning state.
        let second: TemplateView = makeView(catalog(after: first))
        guard second.catalog?.retained.keys != first.catalog?.retained.keys else {
            return (first, outcome)
        }
        return (second, template.render(second, revealsValues: revealsValues))
    }

    /// Records a complete rendering, and returns the services and calls whose instances it kept.
    mutating func record(_ view: TemplateView) -> [String] {
        guard let catalog = view.catalog else { return [] }
        serving = [:]
        for case .catalog(.service(let name)) in view.dependencies {
            let instances: [ServiceInstance] = catalog.instances(matching: name.text)
            if instances.contains(where: Self.healthTest(for: name, in: view)) {
                serving[name] = instances
            }
        }
        results = view.results
        return view.kept.sorted()
    }

    private func apply(
        _ policy: Policy, to catalog: TemplateCatalog, isAfterOutage: Bool,
        after view: TemplateView?
    ) -> TemplateCatalog {
        var catalog: TemplateCatalog = catalog
        catalog.lastResults = results
        catalog.guardsEachCall = policy == .eachCall
        for (name, earlier) in serving where policy != .never {
            let isHealthy: (ServiceInstance) -> Bool = Self.healthTest(for: name, in: view)
            let current: [ServiceInstance] = catalog.instances(matching: name.text)
            guard !current.contains(where: isHealthy) else { continue }
            let ids: Set<ExactText> = Set(current.map(\.id.exact))
            let hasVanished: Bool = earlier.contains { isHealthy($0) && !ids.contains($0.id.exact) }
            if isAfterOutage, hasVanished {
                catalog.retained[name] = earlier
                catalog.retainedNames.formUnion(earlier.map(\.service.exact))
            } else if policy != .afterOutage {
                catalog.retained[name] = earlier
            }
        }
        return catalog
    }

    /// An instance in the warning state is healthy unless the template leaves it out of the file.
    private static func healthTest(for name: ExactText, in view: TemplateView?)
        -> (ServiceInstance) -> Bool
    {
        let needsPassing: Bool = view?.omitsWarnings(of: name) == true
        return { needsPassing ? $0.status == .passing : $0.status.isInService }
    }
}
