import Glibc
import KVDiscovery
import MartletTemplateFunctions
import MartletTextDecoding

/// The data of one rendering: a consistent state of the keys and services. It records the
/// template's dependencies.
final class TemplateView: TemplateData {
    private static let slash = UInt8(ascii: "/")

    private let keys: KeyCache
    /// Nil until the instances have been read from the store.
    let catalog: TemplateCatalog?
    private let machine: ServiceDefinition.Machine
    private let hosts: HostAddresses
    private let files: SettledFiles
    /// The prefix that is prepended to the template's keys.
    private let base: [UInt8]
    private let scope: KeyScope
    /// confd normalizes the slashes in the keys that it reads.
    private let normalizesKeys: Bool
    private let sandbox: String?
    private(set) var dependencies: Set<TemplateDependency> = []
    /// The prefix that the template has listed last.
    private var lastListing: [UInt8]?
    /// Collects the values that the template has read.
    private(set) var redactor = ValueRedactor()
    private(set) var inputs = InputDigest()
    /// Whether each service that the template has read has a passing instance.
    private(set) var areServicesPassing: Bool = true
    /// In lower case.
    private var servicesWithWarningsUsed: Set<ExactText> = []
    /// The results of the `service` calls that a later rendering may keep. None is empty.
    private(set) var results: [ServiceCall: [KVDiscovery.ServiceInstance]] = [:]
    /// The services and calls whose earlier instances the template has received.
    private(set) var kept: Set<String> = []

    init(
        _ definition: TemplateDefinition, _ keys: KeyCache, _ catalog: TemplateCatalog?,
        _ hosts: HostAddresses, on machine: ServiceDefinition.Machine,
        files: SettledFiles = SettledFiles(.immediate)
    ) {
        self.files = files
        self.hosts = hosts
        self.keys = keys
        self.catalog = catalog
        self.machine = machine
        scope = KeyScope(definition.keys)
        normalizesKeys = definition.dialect == .confd
        sandbox = definition.sandbox
        base = Array(Self.base(definition).utf8)
    }

    /// confd's keys always begin with a slash. consul-template's keys are used as written, unless
    /// the definition's prefix begins with one.
    private static func base(_ definition: TemplateDefinition) -> String {
        let parts = definition.prefix.split(separator: "/")
        let isRooted = definition.dialect == .confd || definition.prefix.hasPrefix("/")
        return (isRooted ? "/" : "") + parts.map { $0 + "/" }.joined()
    }

    private func record(_ pair: StoredPair) {
        redactor.add(pair.value)
        // Without the revisions, because the watches ignore a write of an equal value.
        inputs.add(bytes: pair.key)
        inputs.add(bytes: pair.value)
    }

    private func recorded<Value: Hashable>(_ value: Value) -> LookupResult<Value> {
        inputs.add(value)
        return .known(value)
    }

    // MARK: - Keys

    func pair(under key: [UInt8]) -> LookupResult<StoredPair?> {
        guard scope.contains(key) else { return .known(nil) }
        let response = pair(at: base + key, shownAs: key)
        guard normalizesKeys, !key.isEmpty else { return response }
        guard isMissing(response, at: base + key) else { return response }
        var doubledSlash = base + key
        doubledSlash.insert(Self.slash, at: doubledSlash.lastIndex(of: Self.slash) ?? 0)
        let rooted =
            keys.isDenied(.key(base + key)) ? [] : [base + key + [Self.slash], doubledSlash]
        for spelling in rooted + [unrootedBase + key] {
            let other = pair(at: spelling, shownAs: key, isOptional: true)
            guard case .known(nil) = other else { return other }
        }
        return response
    }

    /// Where confd's Consul backend has the template's keys: Consul's keys have no leading slash.
    private var unrootedBase: [UInt8] { Array(base.dropFirst()) }

    private func isMissing(_ response: LookupResult<StoredPair?>, at stored: [UInt8]) -> Bool {
        if case .known(let pair) = response { pair == nil } else { keys.isDenied(.key(stored)) }
    }

    func rootedPair(under key: [UInt8]) -> LookupResult<StoredPair?> {
        guard base.isEmpty, scope.contains(key) else { return .known(nil) }
        return pair(at: [Self.slash] + key, shownAs: [Self.slash] + key, isOptional: true)
    }

    func isDenied(key: [UInt8]) -> Bool { keys.isDenied(.key(base + key)) }

    func isDenied(prefix: [UInt8]) -> Bool {
        scope.prefixes(under: prefix).contains { keys.isDenied(.prefix(base + $0)) }
    }

    /// - Parameter isOptional: whether a key that the agent has no permission to read is treated as
    ///   missing.
    private func pair(
        at stored: [UInt8], shownAs key: [UInt8], isOptional: Bool = false
    ) -> LookupResult<StoredPair?> {
        // A loop over a listing reads many keys, which that dependency covers already.
        if lastListing.map({ stored.starts(with: $0) }) != true {
            dependencies.insert(.key(stored))
        }
        switch keys.pair(under: stored) {
        case .known(var pair):
            if let pair { record(pair) }
            pair?.key = key
            return .known(pair)
        case .notYet: return isOptional && keys.isDenied(.key(stored)) ? .known(nil) : .notYet
        case .refused(let reason): return .refused(reason)
        }
    }

    func pairs(startingWith prefix: [UInt8]) -> LookupResult<[StoredPair]> {
        guard normalizesKeys else { return pairs(startingWith: prefix, under: base) }
        var visible: [StoredPair] = []
        for prefix in scope.prefixes(under: prefix) {
            let response = confdPairs(startingWith: prefix)
            guard case .known(let pairs) = response else { return response }
            visible += pairs
        }
        return .known(Self.normalized(visible))
    }

    /// The keys with a leading slash or, if there are none, those without.
    private func confdPairs(startingWith prefix: [UInt8]) -> LookupResult<[StoredPair]> {
        let response = pairs(startingWith: prefix, under: base)
        let isWholeStore: Bool = (unrootedBase + prefix).isEmpty
        var rooted: [StoredPair] = []
        if case .known(let pairs) = response {
            // Agents register their instances in every store, so those show nothing about its keys.
            let instances = (catalog?.current.directory.keys ?? InstanceKeys()).prefix.utf8
                .dropFirst()
            guard pairs.allSatisfy({ isWholeStore && $0.key.starts(with: instances) }) else {
                return response
            }
            rooted = pairs
        } else if !keys.isDenied(.prefix(base + prefix)) {
            return response
        }
        let other = pairs(startingWith: prefix, under: unrootedBase)
        guard case .known(var unrooted) = other else {
            return keys.isDenied(.prefix(unrootedBase + prefix)) ? response : other
        }
        if isWholeStore {
            unrooted.removeAll {
                $0.key.first == Self.slash || $0.key.starts(with: "martlet/".utf8)
            }
        }
        guard !unrooted.isEmpty else { return response }
        return .known((rooted + unrooted).sorted { $0.key.lexicographicallyPrecedes($1.key) })
    }

    func rootedPairs(startingWith prefix: [UInt8]) -> LookupResult<[StoredPair]> {
        guard base.isEmpty else { return .known([]) }
        let response = pairs(startingWith: prefix, under: [Self.slash])
        guard case .known(var pairs) = response else {
            return keys.isDenied(.prefix([Self.slash] + prefix)) ? .known([]) : response
        }
        for index in pairs.indices { pairs[index].key.insert(Self.slash, at: 0) }
        return .known(pairs)
    }

    private func pairs(startingWith prefix: [UInt8], under base: [UInt8]) -> LookupResult<
        [StoredPair]
    > {
        let prefixes = scope.prefixes(under: prefix).map { base + $0 }
        dependencies.formUnion(prefixes.map(TemplateDependency.prefix))
        var visible: [StoredPair] = []
        for prefix in prefixes {
            switch keys.pairs(startingWith: prefix) {
            case .known(let pairs):
                if !keys.isDenied(.prefix(prefix)) { lastListing = prefix }
                for var pair in pairs {
                    pair.key.removeFirst(base.count)
                    if scope.contains(pair.key) { visible.append(pair) }
                }
            case .notYet: return .notYet
            case .refused(let reason): return .refused(reason)
            }
        }
        for pair in visible { record(pair) }
        return .known(visible)
    }

    /// Removes trailing and repeated slashes. Of several spellings, the normal one is kept.
    private static func normalized(_ pairs: [StoredPair]) -> [StoredPair] {
        func hasEmptySegment(_ key: [UInt8]) -> Bool {
            key.first == slash || key.last == slash
                || zip(key, key.dropFirst()).contains { $0 == slash && $1 == slash }
        }
        guard pairs.contains(where: { hasEmptySegment($0.key) }) else { return pairs }
        let keys = pairs.map { Array($0.key.split(separator: slash).joined(separator: [slash])) }
        var unique: [[UInt8]: StoredPair] = [:]
        for (key, pair) in zip(keys, pairs) where unique[key] == nil || key == pair.key {
            unique[key] = pair
            unique[key]?.key = key
        }
        return unique.values.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }

    // MARK: - Services

    func services() -> LookupResult<[ServiceSummary]> {
        dependencies.insert(.catalog(.services))
        return catalog.map { recorded($0.services) } ?? .notYet
    }

    func instances(of service: String) -> LookupResult<[MartletTemplateFunctions.ServiceInstance]> {
        read(service) { $0.instances(matching: service) }
    }

    func candidates(for query: ServiceQuery) -> LookupResult<
        [MartletTemplateFunctions.ServiceInstance]
    > {
        read(query.name) { catalog in
            let (instances, keptAs) = catalog.candidates(for: query)
            if let keptAs { kept.insert(keptAs) }
            let result: [KVDiscovery.ServiceInstance] = instances.filter(query.matches)
            if query.acceptsPassing, !result.isEmpty { results[ServiceCall(query)] = result }
            return instances
        }
    }

    private func read(
        _ service: String, select: (TemplateCatalog) -> [KVDiscovery.ServiceInstance]
    ) -> LookupResult<[MartletTemplateFunctions.ServiceInstance]> {
        dependencies.insert(.catalog(.service(service.lowercased().exact)))
        guard let catalog else { return .notYet }
        if !catalog.instances(matching: service).contains(where: { $0.status == .passing }) {
            areServicesPassing = false
        }
        return .known(
            select(catalog).map { instance in
                let node: ServiceNode = catalog.node(of: instance)
                inputs.add(instance)
                inputs.add(node)
                return MartletTemplateFunctions.ServiceInstance(instance, on: node)
            })
    }

    func noteUseOfWarnings(of service: String) {
        servicesWithWarningsUsed.insert(service.lowercased().exact)
    }

    /// Whether the template has read the service, but not its instances in the warning state.
    func omitsWarnings(of name: ExactText) -> Bool {
        dependencies.contains(.catalog(.service(name))) && !servicesWithWarningsUsed.contains(name)
    }

    func nodes() -> LookupResult<[ServiceNode]> {
        dependencies.insert(.catalog(.nodes))
        return catalog.map { recorded($0.allNodes) } ?? .notYet
    }

    func node(_ name: String) -> LookupResult<(node: ServiceNode?, services: Set<String>)> {
        dependencies.insert(.catalog(.node(name.lowercased().exact)))
        guard let found = catalog?.node(named: name) else { return .notYet }
        for service in found.services.map({ $0.lowercased() })
        where catalog?.retained[service.exact]?.contains(where: { $0.nodeName == name }) == true {
            kept.insert(service)
        }
        inputs.add(found.node)
        inputs.add(found.services)
        return .known(found)
    }

    var ownNode: String { machine.node }
    var datacenter: String { machine.datacenter }

    // MARK: - This node

    func file(_ path: String) -> LookupResult<[UInt8]?> {
        dependencies.insert(.file(.contents(path)))
        let refusal: String = "the file is outside sandbox_path; move it there"
        guard isInSandbox(PathName.real(path)) else { return .refused(refusal) }
        guard let file = files.file(.contents(path)) else { return .notYet }
        // The contents may be from before a link was changed.
        guard isInSandbox(file.target) else { return .refused(refusal) }
        redactor.add(file.bytes ?? [])
        inputs.add(bytes: file.bytes ?? [])
        return .known(file.bytes)
    }

    /// - Parameter target: a path without links; nil for a missing file.
    private func isInSandbox(_ target: String?) -> Bool {
        guard let sandbox, let target else { return true }
        guard let root = PathName.real(sandbox) else { return false }
        return root == "/" || target.hasPrefix(root + "/")
    }

    func exists(_ path: String) -> LookupResult<Bool> {
        dependencies.insert(.file(.existence(path)))
        return files.exists(path).map(recorded) ?? .notYet
    }

    func environment(_ name: String) -> [UInt8]? {
        let value = getenv(name).map { Array(String(cString: $0).utf8) }
        redactor.add(value ?? [])
        return value
    }

    var now: ZonedTime {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return ZonedTime(seconds: Int64(time.tv_sec), nanoseconds: Int(time.tv_nsec))
    }

    func addresses(of host: String) -> LookupResult<[String]> {
        dependencies.insert(.host(host))
        let response: LookupResult<[String]> = hosts.addresses(of: host)
        guard case .known(let addresses) = response else { return response }
        return recorded(addresses)
    }

    func interfaces() -> LookupResult<[InterfaceAddress]> { recorded(NetworkInterfaces.addresses) }
}

extension MartletTemplateFunctions.ServiceInstance {
    fileprivate init(_ instance: KVDiscovery.ServiceInstance, on node: ServiceNode) {
        // A file's service without an ID keeps the node name. Templates use it as a unique server
        // name, which the service name is not.
        let keepsID = instance.localID.isEmpty || instance.id == instance.node
        self.init(
            service: instance.service, id: keepsID ? instance.id : instance.localID,
            node: node, address: instance.usesNodeAddress ? "" : instance.host,
            port: instance.port, tags: instance.tags, status: Status(instance.status),
            metadata: instance.metadata,
            taggedAddresses: instance.taggedAddresses.mapValues {
                Address(host: $0.host, port: $0.port)
            },
            checks: instance.checks.map { check in
                Check(
                    id: check.id.isEmpty ? check.name : check.id, name: check.name,
                    status: Status(check.status), notes: check.notes, output: check.reason)
            }, weights: (instance.weight, instance.warningWeight))
    }
}

extension MartletTemplateFunctions.ServiceInstance.Status {
    init(_ status: KVDiscovery.ServiceInstance.Status) {
        switch status {
        case .passing: self = .passing
        case .warning: self = .warning
        case .critical: self = .critical
        case .maintenance: self = .maintenance
        }
    }
}
