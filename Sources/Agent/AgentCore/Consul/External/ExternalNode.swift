import KVDiscovery
import MartletTextDecoding

/// A node without an agent, whose services and checks a client maintains through the catalog.
struct ExternalNode {
    private static let maxServices: Int = 1_000
    /// Every agent keeps the record in memory, and every change rewrites it.
    private static let maxRecordBytes: Int = 256 << 10

    private let name: String
    /// Nil if the node is not registered.
    private(set) var record: NodeRecord?
    /// The instances by their ID on the node, without their copies of the node's checks.
    private var services: [ExactText: ServiceInstance] = [:]

    init(name: String, record: NodeRecord?, instances: [ServiceInstance]) {
        self.name = name
        self.record = record
        let nodeChecks: Set<String> = Set(record?.checks.map(\.id) ?? [])
        for var instance in instances {
            instance = instance.applying(nodeChecks: [])
            instance.checks.removeAll { nodeChecks.contains($0.id) }
            services[instance.consulID.exact] = instance
        }
    }

    /// The instances to store, ordered by their ID on the node.
    var instances: [ServiceInstance] {
        guard let record else { return [] }
        return services.sorted { $0.key < $1.key }.map { _, instance in
            var instance: ServiceInstance = instance
            instance.nodeAddress = record.address
            if instance.usesNodeAddress { instance.host = record.address }
            instance.status = instance.checks.map(\.status).max() ?? .passing
            return instance.applying(nodeChecks: record.checks)
        }
    }

    mutating func apply(_ action: CatalogChange.Action) throws(ConsulError) {
        switch action {
        case .register(let registration): try register(registration)
        case .deregisterService(let id):
            for check in services.removeValue(forKey: id.exact)?.checks ?? [] {
                remove(check: check.id)
            }
        case .deregisterCheck(let id): remove(check: id)
        case .deregisterNode:
            record = nil
            services = [:]
        }
    }

    private mutating func remove(check id: String) {
        record?.checks.removeAll { $0.id == id }
        record?.external?.definitions[id] = nil
        for key in services.keys { services[key]?.checks.removeAll { $0.id == id } }
    }

    /// As in Consul, the checks and services that a registration does not name stay.
    private mutating func register(_ registration: CatalogChange.Registration) throws(ConsulError) {
        if record == nil || !registration.skipsNodeUpdate {
            var next: NodeRecord = registration.record
            next.checks = record?.checks ?? []
            next.external?.definitions = record?.external?.definitions ?? [:]
            record = next
        }
        if let service = registration.service {
            var instance = service.instance(on: .init(node: name, address: ""), [])
            // No agent would restore the key if another node took it.
            instance.id = OverrideOwner.qualified(service.id, node: name)
            instance.checks = services[service.localID.exact]?.checks ?? []
            services[service.localID.exact] = instance
        }
        for check in registration.checks { try register(check) }
        try validate()
    }

    private mutating func register(_ check: CatalogChange.Check) throws(ConsulError) {
        guard check.service.isEmpty || services[check.service.exact] != nil else {
            throw ConsulError(
                .internalServerError,
                "failed inserting check: Missing service registration on node \"\(name)\"")
        }
        remove(check: check.result.id)
        if !check.definition.isEmpty {
            record?.external?.definitions[check.result.id] = check.definition
        }
        // A fixed order keeps a repeated registration from changing the records.
        func adding(to checks: [ServiceInstance.Check]?) -> [ServiceInstance.Check] {
            ((checks ?? []) + [check.result]).sorted { $0.id < $1.id }
        }
        let checks = adding(
            to: check.service.isEmpty ? record?.checks : services[check.service.exact]?.checks)
        guard checks.count <= ServiceDefinition.maxChecks else {
            throw ConsulError(
                .badRequest,
                "a service or node can have at most \(ServiceDefinition.maxChecks) checks; deregister some"
            )
        }
        if check.service.isEmpty {
            record?.checks = checks
        } else {
            services[check.service.exact]?.checks = checks
        }
    }

    private func validate() throws(ConsulError) {
        guard services.count <= Self.maxServices else {
            throw ConsulError(
                .tooManyRequests,
                "a node can have at most \(Self.maxServices) services; deregister some")
        }
        let recordBytes: Int = record?.bytes.count ?? 0
        guard recordBytes <= Self.maxRecordBytes else {
            throw ConsulError(
                .payloadTooLarge,
                "the node's metadata and check definitions exceed \(Self.maxRecordBytes) bytes; "
                    + "use several nodes")
        }
        guard !instances.contains(where: \.host.isEmpty) else {
            throw ConsulError(.internalServerError, "Must provide an address for node or service")
        }
    }
}
