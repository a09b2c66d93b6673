import KVClient

/// The service instances under a prefix, maintained from the updates of `KVClient.follow`.
///
/// It returns effective instances: the overrides under the same prefix are applied.
public struct ServiceDirectory: Sendable {
    /// The layout of the instance keys.
    public let keys: InstanceKeys
    /// The instances, by service and then by key.
    private var services: [String: [String: ServiceInstance]] = [:]
    /// The keys with invalid values, each with its error.
    public private(set) var faults: [String: String] = [:]
    /// The overrides, including those of instances that are not registered.
    package private(set) var overrides: OverrideTable
    private var appliesOverrides: Bool = true

    /// Creates a directory with initial instances, such as those from a cache file.
    public init(_ instances: [ServiceInstance] = [], keys: InstanceKeys = InstanceKeys()) {
        self.keys = keys
        overrides = OverrideTable(keys: keys)
        for instance in instances {
            let key = keys.key(
                service: instance.service, id: instance.id, isInService: instance.status.isInService
            )
            services[instance.service, default: [:]][key] = instance
            overrides[instance.service, instance.id] = instance.override
        }
    }

    /// An empty directory. Without `appliesOverrides` it returns the records as they are stored.
    init(keys: InstanceKeys, appliesOverrides: Bool) {
        self.init(keys: keys)
        self.appliesOverrides = appliesOverrides
    }

    /// The sorted names of the services that have instances, healthy or not.
    public var names: [String] { services.keys.sorted() }

    /// A service's instances in any status, sorted by ID.
    public func instances(of service: String) -> [ServiceInstance] {
        (services[service] ?? [:]).values.sorted { $0.id < $1.id }
    }

    /// The instances of all services whose name equals `name` when case is ignored, as in Consul.
    ///
    /// It is disfavored so that `directory.instances` without a label still means `instances(of:)`.
    @_disfavoredOverload
    public func instances(matching name: String) -> [ServiceInstance] {
        let name = name.lowercased()
        return services.keys.filter { $0.lowercased() == name }.sorted().flatMap(instances(of:))
    }

    /// The instances of all services that satisfy a condition, in no particular order.
    package func filter(_ isIncluded: (ServiceInstance) -> Bool) -> [ServiceInstance] {
        services.values.flatMap { $0.values.filter(isIncluded) }
    }

    /// Applies an update, and returns the names of the services that changed.
    public mutating func take(_ update: RangeUpdate) -> Set<String> {
        switch update {
        case .state(let pairs, _):
            let before = services
            services = [:]
            faults = [:]
            overrides = OverrideTable(keys: keys)
            for pair in pairs { set(pair.keyText, to: Array(pair.value)) }
            return Set(before.keys).union(services.keys).filter { name in
                before[name] != services[name]
                    && Set((before[name] ?? [:]).values) != Set((services[name] ?? [:]).values)
            }
        case .changes(let events, _):
            // Compare only the net effect: an agent that moves a drained record changes nothing.
            var before: [Identity: [ServiceInstance]] = [:]
            for event in events {
                let key: String = event.kv.keyText
                if let identity = identity(of: key), before[identity] == nil {
                    before[identity] = entries(identity)
                }
                set(key, to: event.type == .put ? Array(event.kv.value) : nil)
            }
            return Set(before.filter { entries($0.key) != $0.value }.keys.map(\.service))
        case .interrupted, .resumed: return []
        }
    }

    private struct Identity: Hashable {
        let service: String
        let id: String
    }

    /// The instance that a record's key or an override's key belongs to.
    private func identity(of key: String) -> Identity? {
        if let place = keys.place(of: key) { return Identity(service: place.service, id: place.id) }
        return keys.overridePlace(of: key).map { Identity(service: $0.service, id: $0.id) }
    }

    private func recordKeys(_ service: String, _ id: String) -> [String] {
        [true, false].map { keys.key(service: service, id: id, isInService: $0) }
    }

    private func entries(_ identity: Identity) -> [ServiceInstance] {
        recordKeys(identity.service, identity.id).compactMap { services[identity.service]?[$0] }
    }

    /// Stores a key's value; nil deletes it.
    private mutating func set(_ key: String, to value: [UInt8]?) {
        faults[key] = nil
        do throws(InstanceReader.Fault) {
            if let place = keys.place(of: key) {
                try setRecord(key, place, to: value)
            } else if keys.isOverride(key) {
                try setOverride(key, to: value)
            }
        } catch {
            faults[key] = error.reason
        }
    }

    private mutating func setRecord(
        _ key: String, _ place: InstanceKeys.Place, to value: [UInt8]?
    ) throws(InstanceReader.Fault) {
        services[place.service]?[key] = nil
        if services[place.service]?.isEmpty == true { services[place.service] = nil }
        guard let value else { return }
        let record: ServiceInstance = try InstanceReader.read(place, value: value)
        services[place.service, default: [:]][key] = effective(record)
    }

    private mutating func setOverride(
        _ key: String, to value: [UInt8]?
    ) throws(InstanceReader.Fault) {
        guard let place = keys.overridePlace(of: key) else {
            guard value != nil else { return }
            throw InstanceReader.Fault(
                reason: "the key does not end in SERVICE:drain:ID or SERVICE:weight:ID; delete it")
        }
        defer {
            for key in recordKeys(place.service, place.id) {
                guard let instance = services[place.service]?[key] else { continue }
                let changed: ServiceInstance = effective(instance)
                services[place.service]?[key] = changed
            }
        }
        try overrides.set(place, to: value)
    }

    private func effective(_ instance: ServiceInstance) -> ServiceInstance {
        appliesOverrides ? instance.applying(overrides[instance.service, instance.id]) : instance
    }
}
