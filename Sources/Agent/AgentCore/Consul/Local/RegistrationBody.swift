import KVDiscovery
import MartletConfigDocuments
import MartletIPAddresses
import MartletJSONCoding

/// The body of a registration request: a definition as in a file, with stricter validation.
struct RegistrationBody {
    /// A service and all its checks have to fit into one record in the store.
    static let maxBytes: Int = 64 << 10
    private static let maxDepth: Int = 16
    private static let durations: [String] = [
        "ttl", "interval", "timeout", "deregistercriticalserviceafter",
    ]

    private var members: [DocumentNode.Member]

    /// Parses a body, and drops null, "" and {}, which Go clients send for absent values.
    init(_ bytes: [UInt8]) throws(ConsulError) {
        guard bytes.count <= Self.maxBytes else {
            throw ConsulError(
                .payloadTooLarge, "the registration exceeds the limit of \(Self.maxBytes) bytes")
        }
        let root: DocumentNode
        do {
            _ = try JSONNode.parse(bytes, maxDepth: Self.maxDepth)
            root = try DocumentNode.definitions(bytes)
        } catch {
            throw ConsulError(.badRequest, "Request decode failed: \(error)")
        }
        guard case .map = root.content else {
            throw ConsulError(.badRequest, "Request decode failed: the body must be a JSON object")
        }
        members = Self.members(of: Self.pruned(root))
    }

    /// Rejects the settings of a new registration that would have no effect. Saved registrations of
    /// released versions can have them, so `service` accepts them.
    static func rejectUnsupported(in bytes: [UInt8]) throws(ConsulError) {
        var body = try RegistrationBody(bytes)
        for scope in ConsulScope.all { try scope.check(body.takeText(scope.field)) }
        guard !body.has("socketpath") else {
            throw .unsupported("SocketPath; register Address and Port")
        }
    }

    private init(members: [DocumentNode.Member]) { self.members = members }

    private static func members(of node: DocumentNode?) -> [DocumentNode.Member] {
        if case .map(let members) = node?.content { members } else { [] }
    }

    private static func pruned(_ node: DocumentNode) -> DocumentNode? {
        switch node.content {
        case .null, .text(""): return nil
        case .text: return node
        case .list(let elements):
            let kept = elements.compactMap(pruned)
            return kept.isEmpty ? nil : DocumentNode(content: .list(kept), line: node.line)
        case .map(let members):
            let kept = members.compactMap { member in
                // Empty values in `Meta` are significant.
                if normalized(member.name) == "meta", case .map = member.value.content {
                    return member
                }
                // An empty object asks for a sidecar with default settings.
                if normalized(member.name) == "sidecarservice", case .map = member.value.content {
                    return DocumentNode.Member(
                        name: member.name,
                        value: DocumentNode(content: .text("true"), line: node.line))
                }
                return pruned(member.value).map {
                    DocumentNode.Member(name: member.name, value: $0)
                }
            }
            return kept.isEmpty ? nil : DocumentNode(content: .map(kept), line: node.line)
        }
    }

    /// Normalizes a name as `FileObject` does. Otherwise a check under another spelling would
    /// bypass the validation here.
    private static func normalized(_ name: String) -> String { FileObject.normalized(name) }

    private mutating func take(_ name: String) -> DocumentNode? {
        defer { members.removeAll { Self.normalized($0.name) == name } }
        return members.last { Self.normalized($0.name) == name }?.value
    }

    private func has(_ name: String) -> Bool {
        members.contains { Self.normalized($0.name) == name }
    }

    private mutating func takeText(_ name: String) throws(ConsulError) -> String? {
        guard let node = take(name) else { return nil }
        guard case .text(let text) = node.content else {
            throw ConsulError(.badRequest, "Request decode failed: \(name) must be a string")
        }
        return text
    }

    private mutating func set(_ name: String, _ text: String) {
        members.append(
            DocumentNode.Member(name: name, value: DocumentNode(content: .text(text), line: 1)))
    }

    private static func json(_ node: DocumentNode) -> JSON {
        switch node.content {
        case .null: .null
        case .text(let text): .string(text)
        case .list(let elements): .array(elements.map(json))
        case .map(let members): .object(members.map { ($0.name, json($0.value)) })
        }
    }

    private var node: DocumentNode { DocumentNode(content: .map(members), line: 1) }

    /// One line of JSON that reads back as the same definition.
    private var source: [UInt8] { Array(Self.json(node).text.utf8) }

    func decode<Value>(
        _ what: String, _ read: (inout FileObject) throws -> Value
    ) throws(ConsulError) -> Value {
        do {
            var object = try FileObject(node, what)
            return try read(&object)
        } catch {
            var fault = error as? DefinitionError ?? DefinitionError(cause: "\(error)")
            fault.line = nil
            throw ConsulError(.badRequest, "Invalid \(what): \(fault)")
        }
    }

    // MARK: - Services

    /// - Parameter node: the ID in the store of a service without one.
    static func service(
        _ bytes: [UInt8], node: String
    ) throws(ConsulError) -> (Registrations.Service, [Registrations.Check]) {
        var body = try RegistrationBody(bytes)
        let mesh = ["kind", "proxy", "connect"].compactMap { body.take($0) }
        guard mesh.allSatisfy({ $0.isZero || $0.content == .text("typical") }) else {
            throw .unsupported("Connect, the service mesh; remove Kind, Proxy and Connect")
        }
        guard body.has("name") else { throw ConsulError(.badRequest, "Missing service name") }
        _ = body.take("token")
        let checkNodes = [body.take("check"), body.take("checks")].flatMap { $0?.elements ?? [] }
            .filter { !$0.isZero }
        let definition = try body.decode("service") {
            try ServiceDefinition(&$0, defaultID: node)
        }
        try validate(definition)
        var checks: [Registrations.Check] = []
        for (number, node) in zip(1..., checkNodes) {
            var check = RegistrationBody(members: members(of: node))
            let id = "service:\(definition.localID)" + (checkNodes.count > 1 ? ":\(number)" : "")
            checks.append(try check.check(of: definition.localID, defaultID: id))
        }
        return (Registrations.Service(definition: definition, source: body.source), checks)
    }

    /// The `Service` of a catalog registration, which names it differently and has no checks.
    static func catalogService(_ node: DocumentNode) throws(ConsulError) -> ServiceDefinition {
        var body = RegistrationBody(
            members: members(of: node).filter {
                normalized($0.name) != "weights" || !$0.value.isZero
            })
        guard let name = try body.takeText("service") else {
            throw ConsulError(.internalServerError, "Must provide service name with ID")
        }
        guard !body.has("check"), !body.has("checks") else {
            throw ConsulError(.badRequest, "Invalid service: move its checks next to Service")
        }
        body.set("Name", name)
        if !body.has("id") { body.set("ID", name) }
        for name in ["createindex", "modifyindex", "contenthash", "datacenter"] {
            _ = body.take(name)
        }
        try rejectUnsupported(in: body.source)
        return try service(body.source, node: "").0.definition
    }

    private static func validate(_ service: ServiceDefinition) throws(ConsulError) {
        guard service.weight > 0 else {
            throw ConsulError(.badRequest, "Invalid Weights: Passing must be greater than 0")
        }
        if let address = service.address.flatMap({ IPAddress($0) }),
            address.bytes.allSatisfy({ $0 == 0 })
        {
            throw ConsulError(.badRequest, "Invalid service address; omit it to use the node's")
        }
        for key in service.metadata.keys where key.wholeMatch(of: /[A-Za-z0-9_-]{1,128}/) == nil {
            throw ConsulError(
                .badRequest,
                "Invalid Service Meta: use letters, digits, - and _ in the key \"\(key)\"")
        }
    }

    // MARK: - Checks

    static func check(_ bytes: [UInt8]) throws(ConsulError) -> Registrations.Check {
        var body = try RegistrationBody(bytes)
        var copy = body
        let name = try copy.takeText("name")
        let id = try copy.takeText("id")
        guard let defaultID = name ?? id else {
            throw ConsulError(.badRequest, "Missing check name")
        }
        return try body.check(of: body.takeText("serviceid") ?? "", defaultID: defaultID)
    }

    /// A permanently critical stand-in for a saved check that is invalid. Without it, the service
    /// would count as healthy.
    static func placeholder(forCheck bytes: [UInt8]) -> Registrations.Check? {
        guard var body = try? RegistrationBody(bytes), let id = try? body.takeText("id")
        else { return nil }
        let service: String = (try? body.takeText("serviceid")) ?? ""
        let definition = CheckDefinition(
            id: id, name: id, probe: .unusable("the saved check is invalid; register it again"))
        return Registrations.Check(
            service: service, definition: service.isEmpty ? definition.ofNode : definition,
            source: bytes)
    }

    private mutating func check(
        of service: String, defaultID: String
    ) throws(ConsulError) -> Registrations.Check {
        let checkID = try takeText("checkid")
        let plainID = try takeText("id")
        let id = checkID ?? plainID ?? defaultID
        guard id != "serfHealth", !id.hasPrefix("_service_maintenance:"),
            id != ServiceInstance.Check.nodeMaintenanceID
        else { throw ConsulError(.badRequest, "Invalid check: the ID \(id) is reserved") }
        if has("scriptargs") { throw Self.scriptRefusal }
        _ = take("token")
        _ = take("serviceid")
        for scope in ConsulScope.all { try scope.check(takeText(scope.field)) }
        // Go encodes a duration as a number of nanoseconds. A small number is a missing unit.
        for name in Self.durations {
            guard let text = try takeText(name) else { continue }
            let isNanoseconds: Bool = (UInt64(text) ?? 0) >= 1_000_000
            set(name, isNanoseconds ? text + "ns" : text)
        }
        set("ID", id)
        var definition = try decode("check") {
            try CheckDefinition(&$0, of: ServiceDefinition(name: service, id: service), number: 1)
        }
        switch definition.probe {
        case .command: throw Self.scriptRefusal
        case .unusable: throw .unsupported("alias checks; define the check in a file")
        case .http, .tcp, .grpc, .udp, .h2ping:
            guard has("interval") else {
                throw ConsulError(
                    .badRequest, "Invalid check: all but TTL checks need an Interval")
            }
        case .report: break
        }
        set("ServiceID", service)
        if service.isEmpty {
            // As in Consul, a check of the node deregisters nothing.
            definition.deregisterAfter = nil
            definition = definition.ofNode
        }
        return Registrations.Check(service: service, definition: definition, source: source)
    }

    private static var scriptRefusal: ConsulError {
        ConsulError(
            .internalServerError,
            "Scripts are disabled on this agent from remote calls; define the check in a file")
    }
}
