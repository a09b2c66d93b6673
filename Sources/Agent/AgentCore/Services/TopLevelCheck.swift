import KVDiscovery
import MartletTextDecoding

/// A check outside a service. It belongs to the service that its `service_id` names, in any file,
/// or else to the node, and thereby to all services.
package struct TopLevelCheck: DefinitionFragment {
    /// Nil for a check of the node.
    let serviceID: String?
    var check: CheckDefinition
    let file: String
    let line: Int?
    /// The service of the same file that `serviceID` names. IDs can repeat across services.
    var place: ServiceDefinition.QualifiedID?

    package var scope: String { serviceID ?? "" }

    /// A placeholder for a check that cannot run. It keeps its services critical, because nothing
    /// shows that they are healthy.
    static func rejected(serviceID: String?, file: String, line: Int?) -> TopLevelCheck {
        let place = file + (line.map { ":\($0)" } ?? "")
        return TopLevelCheck(
            serviceID: serviceID,
            check: CheckDefinition(
                id: "rejected:\(place)", name: "rejected check",
                probe: .unusable("the check in \(place) was rejected; see kvagent status")),
            file: file, line: line)
    }
}

extension ServiceDefinition {
    /// Attaches the top-level checks, and resolves aliases.
    package static func applyFragments(in content: inout ParsedFile<ServiceDefinition>) {
        for fragment in content.fragments {
            guard let id = fragment.serviceID else { continue }
            let own = content.items.firstIndex { $0.qualifiedID == fragment.place }
            guard let index = own ?? index(of: id, in: content.items) else {
                content.errors.append(
                    DefinitionError(
                        file: fragment.file, line: fragment.line,
                        cause: "no file defines a service with the ID \(id)",
                        remedy: "correct service_id, or define the service"))
                continue
            }
            content.items[index].attach(fragment.check)
        }
        let services = content.items
        let nodeChecks = content.fragments.nodeChecks
        for index in content.items.indices {
            let checks = (services[index].checks + nodeChecks).flatMap { check in
                guard let id = check.aliasedService, let target = Self.index(of: id, in: services)
                else { return [check] }
                return services[target].checks.map(\.shared)
            }
            content.items[index].checks = Array(checks.prefix(maxChecks))
            guard checks.count > maxChecks else { continue }
            let cause = "\(services[index].title) has \(checks.count) checks"
            let fault = DefinitionError(
                cause: cause, remedy: "use at most \(maxChecks) per service")
            content.errors.append(fault)
            content.items[index].checks.append(
                CheckDefinition(
                    id: "rejected:\(services[index].localID)", name: "rejected check",
                    probe: .unusable("\(fault)")))
        }
    }

    /// Prefers Consul's ID to the ID in the store and to the name.
    static func index(of id: String, in services: [ServiceDefinition]) -> Int? {
        services.firstIndex { $0.localID.exact == id.exact }
            ?? services.firstIndex { $0.id == id || $0.name == id }
    }

    /// Appends a check. Its default IDs depend on the service and on its position.
    private mutating func attach(_ check: CheckDefinition) {
        var check = check
        if let provisional = check.stableDefaultID {
            let defaultID = CheckDefinition.stableID(service: id, number: checks.count + 1)
            check.stableDefaultID = defaultID
            if check.id == provisional { check.id = defaultID }
        }
        checks.append(check)
    }
}

extension [TopLevelCheck] {
    /// The checks that every service of the node gets.
    var nodeChecks: [CheckDefinition] { filter { $0.serviceID == nil }.map(\.check.ofNode) }
}

extension CheckDefinition {
    /// The check as one of the node. An alias is instead resolved for each service.
    var ofNode: CheckDefinition {
        var check = shared
        check.isOfNode = aliasedService == nil
        return check
    }

    /// A copy for another service.
    fileprivate var shared: CheckDefinition {
        var copy = self
        copy.isShared = true
        copy.stableDefaultID = nil
        return copy
    }
}
