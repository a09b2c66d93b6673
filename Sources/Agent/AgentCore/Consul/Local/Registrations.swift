import KVDiscovery
import MartletFileAccess
import MartletJSONCoding
import MartletTextDecoding

/// The services and checks that applications have registered through the Consul API. Services are
/// identified by their local ID.
struct Registrations: Sendable {
    struct Service: Sendable {
        /// The definition without its checks.
        let definition: ServiceDefinition
        let source: [UInt8]
    }

    /// A check of a registered service, of one that a file defines, or of the node.
    struct Check: Sendable {
        /// Empty for a check of the node.
        let service: String
        let definition: CheckDefinition
        let source: [UInt8]
    }

    private static let maxServices: Int = 1_000

    private(set) var services: [ExactText: Service] = [:]
    /// The local ID of the service that has each key in the store.
    private var owners: [ServiceDefinition.QualifiedID: ExactText] = [:]
    private var checks: [Check] = []
    /// The reasons for maintenance mode, by service.
    var maintenance: [ExactText: String] = [:] { didSet { touched.insert("") } }
    var nodeMaintenance: String? { didSet { touched.insert("") } }
    /// The IDs of the checks that the current change has registered, even if they are unchanged.
    var registeredChecks: Set<String> = []
    /// The services that the current change has touched. The empty ID stands for all.
    var touched: Set<ExactText> = []

    /// All services of this node. A registration replaces a file's service with the same ID, but
    /// keeps its checks.
    ///
    /// - Parameter ids: leaves out the other registered services.
    func merged(
        with defined: [ServiceDefinition], nodeChecks: [CheckDefinition],
        only ids: Set<ExactText>? = nil
    )
        -> [ServiceDefinition]
    {
        let definedChecks = Dictionary(defined.map { ($0.consulID.exact, $0.checks) }) { first, _ in
            first
        }
        let selected: [Service] = ids?.compactMap { services[$0] } ?? Array(services.values)
        let registered = selected.map(\.definition).sorted {
            $0.qualifiedID < $1.qualifiedID
        }.map {
            var service = $0
            service.checks = definedChecks[service.localID.exact] ?? nodeChecks
            return service
        }
        let relevant: [Check] = checks.filter { check in
            let id: ExactText = check.service.exact
            return ids?.contains(id) ?? true || check.service.isEmpty || definedChecks[id] != nil
        }
        let added = Dictionary(grouping: relevant, by: \.service.exact)
        let kept = defined.filter {
            services[$0.consulID.exact] == nil && owners[$0.qualifiedID] == nil
        }
        return (kept + registered).map { service in
            var service = service
            let id = service.consulID
            let own = ((added[id.exact] ?? []) + (added[""] ?? [])).map(\.definition)
            service.checks = service.checks.filter { !own.map(\.id).contains($0.id) } + own
            service.maintenanceChecks = [
                nodeMaintenance.map { .nodeMaintenance(reason: $0) },
                maintenance[id.exact].map { .serviceMaintenance(id, reason: $0) },
            ].compactMap { $0 }
            return service
        }
    }

    /// The node's checks and maintenance mode, as a service without a name.
    func node(with defined: [CheckDefinition]) -> ServiceDefinition {
        var node = ServiceDefinition(name: "", id: "")
        let own: [CheckDefinition] = checks.filter(\.service.isEmpty).map(\.definition)
        node.checks = defined.filter { $0.isOfNode && !own.map(\.id).contains($0.id) } + own
        node.maintenanceChecks = nodeMaintenance.map { [.nodeMaintenance(reason: $0)] } ?? []
        return node
    }

    // MARK: - Changes

    mutating func register(
        _ service: Service, checks new: [Check], replacesChecks: Bool
    ) throws(ConsulError) {
        let id = service.definition.localID
        let place = service.definition.qualifiedID
        if let other = owners[place], other != id.exact {
            throw ConsulError(
                .conflict,
                "the instance \(other.text) has the same key in the store; use another ID"
            )
        }
        guard services[id.exact] != nil || services.count < Self.maxServices else {
            throw ConsulError(
                .tooManyRequests,
                "a node can register at most \(Self.maxServices) services; deregister some")
        }
        set(service, id: id.exact)
        if replacesChecks { checks.removeAll { $0.service.exact == id.exact } }
        for check in new { try register(check) }
    }

    mutating func register(_ check: Check) throws(ConsulError) {
        registeredChecks.insert(check.definition.id)
        touched.insert(check.service.exact)
        if let index = checks.firstIndex(where: {
            $0.definition.id.exact == check.definition.id.exact
        }) {
            touched.insert(checks[index].service.exact)
            checks[index] = check
        } else {
            checks.append(check)
        }
        let own = checks.filter { $0.service.exact == check.service.exact }
        guard own.count <= ServiceDefinition.maxChecks,
            own.map(\.source.count).reduce(0, +) <= RegistrationBody.maxBytes
        else {
            throw ConsulError(
                .badRequest,
                "a service or node can have at most \(ServiceDefinition.maxChecks) checks of "
                    + "\(RegistrationBody.maxBytes) bytes in total; deregister some")
        }
    }

    mutating func deregister(service id: String) {
        set(nil, id: id.exact)
        if maintenance[id.exact] != nil { maintenance[id.exact] = nil }
        checks.removeAll { $0.service.exact == id.exact }
    }

    mutating func deregister(check id: String) {
        guard let index = checks.firstIndex(where: { $0.definition.id.exact == id.exact }) else {
            return
        }
        touched.insert(checks.remove(at: index).service.exact)
    }

    private mutating func set(_ service: Service?, id: ExactText) {
        if let old = services[id] { owners[old.definition.qualifiedID] = nil }
        if let service { owners[service.definition.qualifiedID] = id }
        services[id] = service
        touched.insert(id)
    }

    // MARK: - The state file

    private enum Kind: String {
        case service, check, maintenance, nodeMaintenance
    }

    var records: [LocalCacheFile.Record] {
        func record(_ kind: Kind, _ id: String, _ payload: [UInt8]) -> LocalCacheFile.Record {
            ("\(kind.rawValue):\(id)", payload)
        }
        func quoted(_ text: String) -> [UInt8] { Array(JSON.quoted(text).utf8) }
        var records = services.map { record(.service, $0.text, $1.source) }
        records += checks.map { record(.check, $0.definition.id, $0.source) }
        records += maintenance.sorted { $0.key < $1.key }.map {
            record(.maintenance, $0.text, quoted($1))
        }
        return records + (nodeMaintenance.map { [record(.nodeMaintenance, "", quoted($0))] } ?? [])
    }

    /// Whether the current change has left everything as it was.
    func hasSameRecords(as old: Registrations) -> Bool {
        touched.allSatisfy { services[$0]?.source == old.services[$0]?.source }
            && checks.elementsEqual(old.checks) { $0.source == $1.source }
            && maintenance == old.maintenance && nodeMaintenance == old.nodeMaintenance
    }

    mutating func restore(_ record: LocalCacheFile.Record, node: String) throws {
        let kind = record.key.prefix { $0 != ":" }
        func reason() throws -> String {
            var reader = JSONReader(record.payload, maxDepth: 1)
            return String(decoding: try reader.readString(), as: UTF8.self)
        }
        switch Kind(rawValue: String(kind)) {
        case .service:
            let (service, _) = try RegistrationBody.service(record.payload, node: node)
            set(service, id: service.definition.localID.exact)
        case .check:
            do {
                checks.append(try RegistrationBody.check(record.payload))
            } catch {
                if let check = RegistrationBody.placeholder(forCheck: record.payload) {
                    checks.append(check)
                }
                throw error
            }
        case .maintenance:
            maintenance[String(record.key.dropFirst(kind.count + 1)).exact] = try reason()
        case .nodeMaintenance: nodeMaintenance = try reason()
        case nil: throw DefinitionError(cause: "unknown kind of record")
        }
    }
}

extension ServiceDefinition {
    /// The ID that Consul's clients use.
    var consulID: String { localID.isEmpty ? id : localID }
}
