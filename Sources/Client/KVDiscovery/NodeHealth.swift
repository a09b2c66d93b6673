import MartletTextDecoding

/// The health in a node's record, which is the source of that fact.
struct NodeHealth: Sendable {
    let address: String
    let checks: [ServiceInstance.Check]
}

/// Tells which part of an instance's health is a copy of its node's.
///
/// The copy serves readers that do not see the node's record. It is written later than the record,
/// so the others replace it.
package struct NodeShare: Hashable, Sendable {
    var checkIDs: [String]
    /// The instance's status without those checks.
    var ownStatus: ServiceInstance.Status
}

extension ServiceInstance.Check {
    package static let nodeMaintenanceID: String = "_node_maintenance"
}

extension ServiceInstance {
    /// The instance with these checks of its node instead of any earlier copies. It must have no
    /// override.
    package func applying(nodeChecks: [Check]) -> ServiceInstance {
        guard nodeShare != nil || !nodeChecks.isEmpty else { return self }
        var instance: ServiceInstance = self
        let ids: [String] = nodeChecks.map(\.id)
        let copies: Set<ExactText> = Set((nodeShare?.checkIDs ?? ids).map(\.exact))
        instance.checks.removeAll { copies.contains($0.id.exact) }
        let own: Status = nodeShare?.ownStatus ?? status
        instance.checks += nodeChecks
        instance.nodeShare = ids.isEmpty ? nil : NodeShare(checkIDs: ids, ownStatus: own)
        instance.status = nodeChecks.reduce(own) {
            max(
                $0,
                $1.id == Check.nodeMaintenanceID && $1.kind == "maintenance"
                    ? .maintenance : $1.status)
        }
        return instance
    }
}
