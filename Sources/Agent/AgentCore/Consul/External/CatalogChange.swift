import FoundationEssentials
import KVDiscovery
import MartletConfigDocuments
import MartletSettings

/// A request to `catalog/register` or `catalog/deregister`.
struct CatalogChange: Sendable {
    struct Check: Sendable {
        /// Empty for a check of the node.
        let service: String
        let result: ServiceInstance.Check
        let definition: [String: String]
    }

    struct Registration: Sendable {
        /// The node without its checks.
        var record: NodeRecord
        var skipsNodeUpdate: Bool
        var service: ServiceDefinition?
        var checks: [Check]
    }

    enum Action: Sendable {
        case register(Registration)
        case deregisterService(String)
        case deregisterCheck(String)
        case deregisterNode
    }

    private static let durationFields: [String] = [
        "interval", "timeout", "ttl", "deregister_critical_service_after",
    ].map(FileObject.normalized)

    let node: String
    let action: Action

    init(_ bytes: [UInt8], isRegistration: Bool, datacenter: String) throws(ConsulError) {
        var object: FileObject = try RegistrationBody(bytes).decode("request") { $0 }
        do {
            guard let node = try object.string("node") else {
                throw ConsulError(.internalServerError, "Must provide node")
            }
            if let name = try object.string("datacenter"), name.lowercased() != datacenter {
                throw ConsulError(
                    .internalServerError, "No path to datacenter \(name); this is \(datacenter)")
            }
            try Self.discardCommonFields(&object)
            self.node = node
            action =
                try isRegistration
                ? .register(Self.registration(&object, of: node)) : Self.deregistration(&object)
            try object.finish()
        } catch var fault as DefinitionError {
            fault.line = nil
            throw ConsulError(.badRequest, "Request decode failed: \(fault)")
        } catch {
            throw error as? ConsulError ?? ConsulError(.badRequest, "\(error)")
        }
    }

    private static func discardCommonFields(_ object: inout FileObject) throws {
        for scope in ConsulScope.all { try scope.check(object.string(scope.field)) }
        _ = object.discard(["token", "write_request", "locality", "create_index", "modify_index"])
    }

    private static func deregistration(_ object: inout FileObject) throws -> Action {
        _ = object.take("address")
        let service = try object.string("service_id")
        let check = try object.string("check_id")
        return service.map(Action.deregisterService) ?? check.map(Action.deregisterCheck)
            ?? .deregisterNode
    }

    private static func registration(_ object: inout FileObject, of node: String) throws
        -> Registration
    {
        if let fault = InstanceKeys.fault(inName: node) {
            throw DefinitionError(cause: "invalid node name: \(fault)", remedy: "choose another")
        }
        let address = try object.string("address")
        let id = try object.string("id")
        let skipsNodeUpdate: Bool = try object.bool("skip_node_update") ?? false
        guard address != nil || skipsNodeUpdate else {
            throw ConsulError(
                .internalServerError, "Must provide address if SkipNodeUpdate is not set")
        }
        if let id, UUID(uuidString: id) == nil {
            throw ConsulError(.internalServerError, "Bad node ID: it must be a UUID")
        }
        let record = NodeRecord(
            address: address ?? "", metadata: try object.stringMap("node_meta") ?? [:],
            external: .init(
                id: id ?? "", taggedAddresses: try object.stringMap("tagged_addresses") ?? [:]))
        let checks: [DocumentNode] = object.elements("check") + object.elements("checks")
        return Registration(
            record: record, skipsNodeUpdate: skipsNodeUpdate,
            service: try object.take("service").map(RegistrationBody.catalogService),
            checks: try checks.map { try check($0, on: node) })
    }

    private static func check(_ source: DocumentNode, on node: String) throws -> Check {
        var object = try FileObject(source, "a check")
        if let other = try object.string("node"), other != node {
            throw ConsulError(
                .internalServerError, "check node \"\(other)\" does not match node \"\(node)\"")
        }
        let name: String? = try object.string("name")
        guard let id = try object.string("check_id") ?? name else {
            throw ConsulError(.internalServerError, "failed inserting check: set CheckID or Name")
        }
        let text: String = try object.string("status") ?? "critical"
        guard let status = ServiceInstance.Status(rawValue: text), status != .maintenance else {
            throw DefinitionError(
                cause: "unknown status \(text)", remedy: "use passing, warning or critical")
        }
        let definition: [String: String] = try definition(object.take("definition"))
        var result = ServiceInstance.Check(
            name: name ?? "", status: status,
            reason: ServiceHealth.shortened(try object.string("output") ?? ""))
        result.id = id
        result.notes = ServiceHealth.shortened(try object.string("notes") ?? "")
        result.kind =
            try object.string("type")
            ?? ["http", "tcp", "grpc", "udp"].first(
                where: definition.keys.map(FileObject.normalized).contains) ?? ""
        let service: String = try object.string("service_id") ?? ""
        try discardCommonFields(&object)
        _ = object.discard(["service_name", "service_tags", "exposed_port"])
        try object.finish()
        return Check(service: service, result: result, definition: definition)
    }

    private static func definition(_ node: DocumentNode?) throws(ConsulError) -> [String: String] {
        var fields: [String: String] = [:]
        for member in node?.mergedMembers ?? [] where !member.value.isZero {
            guard case .text(let text) = member.value.content else {
                throw .unsupported("\(member.name) in the Definition of an external check")
            }
            let name: String = FileObject.normalized(member.name)
            // Older Go clients send each duration twice, and cannot decode the copy as text.
            if name.hasSuffix("duration") { continue }
            let isDuration: Bool = durationFields.contains(name)
            fields[member.name] = isDuration ? try duration(text, of: member.name) : text
        }
        return fields
    }

    /// Go's clients send nanoseconds, but decode only a duration with a unit.
    private static func duration(_ text: String, of name: String) throws(ConsulError) -> String {
        guard let nanoseconds = Int64(text) ?? GoDuration.signedNanoseconds(text) else {
            throw RequestFields.invalid("\(name) must be a duration, as in 10s")
        }
        return GoDuration.text(nanoseconds: nanoseconds)
    }
}
