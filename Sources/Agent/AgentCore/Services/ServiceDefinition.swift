import KVDiscovery

/// A service that runs on this machine, as its file describes it.
package struct ServiceDefinition: Described {
    package typealias Fragment = TopLevelCheck

    /// The service's name.
    package var name: String
    /// What tells this instance from the service's others.
    package var id: String
    /// Nil for this machine's address.
    package var address: String?
    /// 0 if it has none.
    package var port = 0
    /// Nil for this machine's zone.
    package var zone: String?
    /// Words to choose by.
    package var tags: [String] = []
    /// What its owner says of it.
    package var metadata: [String: String] = [:]
    /// How much of the load it takes while it passes its checks.
    package var weight = 1
    /// The same while it has a warning.
    package var warningWeight = 1
    /// Taken out of service by hand.
    package var isInMaintenance = false
    /// Maintenance modes that were enabled through the Consul API, as the checks that report them.
    package var maintenanceChecks: [ServiceInstance.Check] = []
    /// What proves that it is well; without any it always is.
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

    /// A service's name and its instance's id: what tells one instance from all others.
    package struct Place: Hashable, Comparable, Sendable {
        /// The service's name.
        package let service: String
        /// The instance's id.
        package let id: String

        /// A place.
        package init(service: String, id: String) {
            self.service = service
            self.id = id
        }

        /// By name, then by id.
        package static func < (left: Place, right: Place) -> Bool {
            (left.service, left.id) < (right.service, right.id)
        }
    }

    /// What tells this instance from all others.
    package var place: Place { Place(service: name, id: id) }

    package var identity: Place { place }
    package var title: String { "\(name) with the id \(id)" }

    /// What there is to be known of this machine.
    package struct Machine: Hashable, Sendable {
        /// Its name.
        package var node: String
        /// Where others reach it.
        package var address: String
        /// The datacenter name in HTTP, DNS and templates.
        package var datacenter = "dc1"
        /// The zone of its instances; nil if it has none.
        package var zone: ZonePreference?
        /// Whether DNS and, by default, the proxies prefer instances in `zone`.
        package var prefersZone: Bool = false

        /// A machine.
        package init(node: String, address: String) {
            self.node = node
            self.address = address
        }
    }

    /// The instance that others find, while its checks say this.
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
        instance.checks = checks + maintenanceChecks
        instance.nodeAddress = machine.address
        instance.usesNodeAddress = address == nil
        instance.localID = localID.isEmpty ? id : localID
        instance.enablesTagOverride = enablesTagOverride
        instance.taggedAddresses = taggedAddresses
        let worst = checks.map(\.status).max() ?? .passing
        instance.status = isInMaintenance || !maintenanceChecks.isEmpty ? .maintenance : worst
        return instance
    }
}
