import Crypto
import FoundationEssentials
import KVDiscovery
import MartletJSONCoding
import MartletTextDecoding

/// A node as Consul's clients see it.
struct CatalogNode: Sendable {
    let name: String
    let datacenter: String
    var record: NodeRecord

    /// Derived from the name, so that all agents agree on it.
    var id: String {
        if let external = record.external { return external.id }
        return SHA256.hash(data: Array(name.utf8)).withUnsafeBytes {
            UUID(uuid: $0.loadUnaligned(as: uuid_t.self)).uuidString.lowercased()
        }
    }

    var taggedAddresses: [String: String] {
        record.external?.taggedAddresses ?? ["lan": record.address, "wan": record.address]
    }

    /// `serfHealth`, unless the node has no agent.
    var agentChecks: [ServiceInstance.Check] { record.external == nil ? [.serfHealth] : [] }

    func fields(metadataName: String = "Meta") -> [(String, JSON)] {
        [
            ("ID", .string(id)), ("Node", .string(name)), ("Address", .string(record.address)),
            ("Datacenter", .string(datacenter)),
            ("TaggedAddresses", .strings(taggedAddresses)),
            (metadataName, .strings(record.metadata)),
        ]
    }

    /// A check of the node, or of one of its services.
    func json(_ check: ServiceInstance.Check, of entry: CatalogEntry? = nil) -> JSON {
        let definition = (record.external?.definitions[check.id] ?? [:]).sorted { $0.key < $1.key }
        return .object([
            ("Node", .string(name)), ("CheckID", .string(check.id)), ("Name", .string(check.name)),
            ("Status", .string(min(check.status, .critical).rawValue)),
            ("Notes", .string(check.notes)), ("Output", .string(check.reason)),
            ("ServiceID", .string(entry?.id ?? "")),
            ("ServiceName", .string(entry?.instance.service ?? "")),
            ("ServiceTags", .strings(entry?.instance.tags ?? [])), ("Type", .string(check.kind)),
            (
                "Definition",
                .object(definition.map { ($0, $1 == "true" ? .bool(true) : .string($1)) })
            ),
        ])
    }
}

/// An instance as Consul's clients see it, whichever client registered it.
struct CatalogEntry: Sendable {
    let instance: ServiceInstance
    let node: CatalogNode
    /// The instance ID, which is unique on its node only if the registering client ensured that.
    let id: String

    init(_ instance: ServiceInstance, node stored: NodeRecord?, datacenter: String) {
        self.instance = instance
        var record: NodeRecord = stored ?? NodeRecord(address: "")
        record.address = instance.nodeHost
        node = CatalogNode(name: instance.nodeName, datacenter: datacenter, record: record)
        id = instance.consulID
    }

    /// An entry in which no list is empty, against which filters are validated.
    static var example: CatalogEntry {
        var instance = ServiceInstance(service: "", id: "", host: "", port: 0)
        instance.tags = [""]
        return CatalogEntry(instance, node: nil, datacenter: "")
    }

    /// Builds an object of entries by ID. Clients that bypass the Consul API can use one ID for two
    /// services.
    static func byID(_ entries: [CatalogEntry], _ json: (CatalogEntry) -> JSON) -> JSON {
        var seen: Set<ExactText> = []
        return .object(
            entries.map {
                (
                    seen.insert($0.id.exact).inserted ? $0.id : "\($0.instance.service):\($0.id)",
                    json($0)
                )
            })
    }

    // MARK: - Checks

    /// The node's checks, as the directory has applied them to the instance.
    var nodeChecks: [ServiceInstance.Check] { node.agentChecks + instance.checks.filter(isOfNode) }

    /// Whether an instance's check is a copy of one of its node's.
    private func isOfNode(_ check: ServiceInstance.Check) -> Bool {
        check.id == ServiceInstance.Check.nodeMaintenanceID
            || node.record.checks.contains { $0.id == check.id }
    }

    /// Clients derive an instance's health from its checks, so a status that no check explains
    /// gets a check of its own.
    var serviceChecks: [ServiceInstance.Check] {
        var checks = instance.checks.filter { !isOfNode($0) }
        let isInMaintenance = instance.checks.contains { $0.kind == "maintenance" }
        let worstCheck = instance.checks.map(\.status).max() ?? .passing
        if instance.status == .maintenance, !isInMaintenance {
            checks.append(.serviceMaintenance(id, reason: ""))
        } else if min(instance.status, .critical) > worstCheck {
            checks.append(ServiceInstance.Check(name: "", status: instance.status))
        }
        for index in checks.indices {
            if checks[index].id.isEmpty {
                checks[index].id = "service:\(id)" + (checks.count > 1 ? ":\(index + 1)" : "")
            }
            // A check without a name is stored under the name of its kind.
            if node.record.external == nil,
                ["", checks[index].kind, "command"].contains(checks[index].name)
            {
                checks[index].name = "Service '\(instance.service)' check"
            }
        }
        return checks
    }

    // MARK: - JSON

    private var address: JSON { .string(instance.usesNodeAddress ? "" : instance.host) }

    private var weights: JSON {
        .object([
            ("Passing", .integer(Int64(instance.weight))),
            ("Warning", .integer(Int64(instance.warningWeight))),
        ])
    }

    private var taggedAddresses: JSON {
        .object(
            instance.taggedAddresses.sorted { $0.key < $1.key }.map {
                ($0, .object([("Address", .string($1.host)), ("Port", .integer(Int64($1.port)))]))
            })
    }

    /// The fields that `catalog/service` returns with the prefix `Service`.
    private var serviceFields: [(String, JSON)] {
        [
            ("Kind", .string("")), ("ID", .string(id)), ("Tags", .strings(instance.tags)),
            ("Address", address), ("TaggedAddresses", taggedAddresses),
            ("Meta", .strings(instance.metadata)), ("Port", .integer(Int64(instance.port))),
            ("Weights", weights), ("EnableTagOverride", .bool(instance.enablesTagOverride)),
        ]
    }

    var serviceJSON: JSON { .object([("Service", .string(instance.service))] + serviceFields) }

    var catalogJSON: JSON {
        .object(
            node.fields(metadataName: "NodeMeta") + [("ServiceName", .string(instance.service))]
                + serviceFields.map { ("Service" + $0, $1) })
    }

    var healthJSON: JSON {
        let checks =
            nodeChecks.map { node.json($0) } + serviceChecks.map { node.json($0, of: self) }
        return .object([
            ("Node", .object(node.fields())), ("Service", serviceJSON), ("Checks", .array(checks)),
        ])
    }
}

extension ServiceInstance.Check {

    /// A node is listed only while its lease lasts, so this check always passes.
    static var serfHealth: Self {
        var check = Self(
            name: "Serf Health Status", status: .passing, reason: "Agent alive and reachable")
        check.id = "serfHealth"
        return check
    }

    static func nodeMaintenance(reason: String) -> Self {
        maintenance(id: nodeMaintenanceID, name: "Node Maintenance Mode", reason: reason)
    }

    static func serviceMaintenance(_ service: String, reason: String) -> Self {
        maintenance(
            id: "_service_maintenance:" + service, name: "Service Maintenance Mode", reason: reason)
    }

    private static func maintenance(id: String, name: String, reason: String) -> Self {
        var check = Self(name: name, status: .critical)
        check.id = id
        check.notes = reason
        check.kind = "maintenance"
        return check
    }
}
