import KVDiscovery
import MartletTextDecoding

/// The definition of a service instance on this node.
package struct ServiceDefinition: Definition {
    package typealias Fragment = TopLevelCheck

    /// The service's name.
    package var name: String
    /// The instance ID, which is unique within the service.
    package var id: String
    /// The advertised address; nil for the node's address.
    package var address: String?
    /// The advertised port; 0 for none.
    package var port = 0
    /// The instance's zone; nil for the node's zone.
    package var zone: String?
    /// Tags for filtering.
    package var tags: [String] = []
    /// Key-value metadata.
    package var metadata: [String: String] = [:]
    /// The load-balancing weight while the instance is passing.
    package var weight = 1
    /// The load-balancing weight while the instance is in the warning state.
    package var warningWeight = 1
    /// Whether maintenance mode takes the instance out of service.
    package var isInMaintenance = false
    /// Maintenance modes that were enabled through the Consul API, as the checks that report them.
    package var maintenanceChecks: [ServiceInstance.Check] = []
    /// The health checks. An instance without checks is always healthy.
    package var checks: [CheckDefinition] = []
    /// The ID that Consul's clients see; empty means `id`.
    package var localID = ""
    /// Consul's `EnableTagOverride`.
    package var enablesTagOverride = false
    /// Additional endpoints by tag.
    package var taggedAddresses: [String: ServiceInstance.TaggedAddress] = [:]

    /// A service without checks.
    package init(name: String, id: String, port: Int = 0) {
        self.name = name
        self.id = id
        self.port = port
    }

    /// The service name and instance ID, which together identify an instance.
    package struct QualifiedID: Hashable, Comparable, Sendable {
        @ExactText package var service: String
        @ExactText package var id: String

        package init(service: String, id: String) {
            _service = service.exact
            _id = id.exact
        }

        /// Orders by service name, then by ID.
        package static func < (left: QualifiedID, right: QualifiedID) -> Bool {
            (left._service, left._id) < (right._service, right._id)
        }
    }

    package var qualifiedID: QualifiedID { QualifiedID(service: name, id: id) }

    package var identity: QualifiedID { qualifiedID }
    package var title: String { "the instance \(id) of \(name)" }

    /// The identity and location of this node.
    package struct Machine: Hashable, Sendable {
        /// The node name.
        package var node: String
        /// The node's advertised address.
        package var address: String
        /// The datacenter name in HTTP, DNS and templates.
        package var datacenter = "dc1"
        /// The zone of its instances; nil if it has none.
        package var zone: ZonePreference?
        /// Whether DNS and, by default, the proxies prefer instances in `zone`.
        package var prefersZone: Bool = false

        package init(node: String, address: String) {
            self.node = node
            self.address = address
        }
    }

    /// The instance to register, given the state of its checks.
    package func instance(
        on machine: Machine, _ checks: [ServiceInstance.Check]
    ) -> ServiceInstance {
        var instance = ServiceInstance(
            service: name, id: id, host: address ?? machine.address, port: port)
        instance.tags = tags
        instance.metadata = metadata
        instance.weight = weight
        instance.warningWeight = warningWeight
        instance.node = machine.node
        instance.zone = zone ?? machine.zone?.zone ?? ""
        let nodeIDs: [String] =
            self.checks.filter(\.isOfNode).map(\.id) + [ServiceInstance.Check.nodeMaintenanceID]
        let all: [ServiceInstance.Check] = checks + maintenanceChecks
        instance.checks = all.filter { !nodeIDs.contains($0.id) }
        instance.nodeAddress = machine.address
        instance.usesNodeAddress = address == nil
        instance.localID = localID.isEmpty ? id : localID
        instance.enablesTagOverride = enablesTagOverride
        instance.taggedAddresses = taggedAddresses
        let worst = instance.checks.map(\.status).max() ?? .passing
        let hasOwnMode: Bool = maintenanceChecks.contains { !nodeIDs.contains($0.id) }
        instance.status = isInMaintenance || hasOwnMode ? .maintenance : worst
        return instance.applying(nodeChecks: all.filter { nodeIDs.contains($0.id) })
    }
}
