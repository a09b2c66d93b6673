import HashTreeCollections
import KVClient

/// The service instances under a prefix, maintained from the updates of `KVClient.follow`.
///
/// It returns effective instances: the overrides under the same prefix are applied.
public struct ServiceDirectory: Sendable {
    /// The layout of the instance keys.
    public let keys: InstanceKeys
    /// The instances by service and ID. The collections are persistent, so a change is cheap while
    /// copies of the directory exist.
    private var services: TreeDictionary<String, TreeDictionary<String, [Record]>> = [:]
    /// The names of the services, by their name in lower case.
    private var spellings: TreeDictionary<String, [String]> = [:]
    private var faultsByKey: TreeDictionary<String, String> = [:]
    /// The overrides, including those of instances that are not registered.
    package private(set) var overrides: OverrideTable
    private var appliesOverrides: Bool = true

    /// Creates a directory with initial instances, such as those from a cache file.
    public init(_ instances: [ServiceInstance] = [], keys: InstanceKeys = InstanceKeys()) {
        self.keys = keys
        overrides = OverrideTable(keys: keys)
        for instance in instances {
            let place: InstanceKeys.Place = InstanceKeys.Place(
                service: instance.service, id: instance.id, isInService: instance.status.isInService
            )
            store(instance, at: place)
            overrides[instance.service, instance.id] = instance.override
        }
    }

    /// An empty directory. Without `appliesOverrides` it returns the records as they are stored.
    init(keys: InstanceKeys, appliesOverrides: Bool) {
        self.init(keys: keys)
        self.appliesOverrides = appliesOverrides
    }

    /// The keys with invalid values, each with its error.
    public var faults: [String: String] {
        Dictionary(uniqueKeysWithValues: faultsByKey.map { ($0.key, $0.value) })
    }

    /// Why a key's value is invalid; nil if it is not.
    package func fault(of key: String) -> String? { faultsByKey[key] }

    /// The sorted names of the services that have instances, healthy or not.
    public var names: [String] { services.keys.sorted() }

    /// A service's instances in any status, sorted by ID.
    public func instances(of service: String) -> [ServiceInstance] {
        (services[service] ?? [:]).sorted { $0.key < $1.key }.flatMap { $0.value.map(\.instance) }
    }

    /// The instances of all services whose name equals `name` when case is ignored, as in Consul.
    ///
    /// It is disfavored so that `directory.instances` without a label still means `instances(of:)`.
    @_disfavoredOverload
    public func instances(matching name: String) -> [ServiceInstance] {
        names(matching: name).flatMap(instances(of:))
    }

    /// The sorted names that equal `name` when case is ignored.
    package func names(matching name: String) -> [String] { spellings[name.lowercased()] ?? [] }

    /// One instance, or two if it has a key both in and out of service.
    package func instances(of service: String, id: String) -> [ServiceInstance] {
        services[service]?[id]?.map(\.instance) ?? []
    }

    /// Applies an update, and returns the names of the services that changed.
    public mutating func take(_ update: RangeUpdate) -> Set<String> {
        var names: Set<String> = []
        take(update) { old, new in names.formUnion((old + new).map(\.service)) }
        return names
    }

    /// Applies an update, and reports each ID whose instances differ. Only the net effect counts: an
    /// agent that moves a drained record changes nothing.
    package mutating func take(
        _ update: RangeUpdate, changed: (_ old: [ServiceInstance], _ new: [ServiceInstance]) -> Void
    ) {
        let before: ServiceDirectory = self
        var touched: [String: Set<String>] = [:]
        switch update {
        case .state(let pairs, _):
            self = ServiceDirectory(keys: keys, appliesOverrides: appliesOverrides)
            for pair in pairs { set(pair.keyText, to: Array(pair.value)) }
            for (name, records) in [before.services, services].joined() {
                touched[name, default: []].formUnion(records.keys)
            }
        case .changes(let events, _):
            for event in events {
                let key: String = event.kv.keyText
                if let (service, id) = identity(of: key) {
                    touched[service, default: []].insert(id)
                }
                set(key, to: event.type == .put ? Array(event.kv.value) : nil)
            }
        case .interrupted, .resumed: break
        }
        for (name, ids) in touched {
            for id in ids {
                let (old, new) = (before.instances(of: name, id: id), instances(of: name, id: id))
                if old != new { changed(old, new) }
            }
        }
    }

    /// The value of one key.
    private struct Record {
        let isInService: Bool
        let instance: ServiceInstance
    }

    /// The instance that a record's key or an override's key belongs to.
    private func identity(of key: String) -> (service: String, id: String)? {
        keys.place(of: key).map { ($0.service, $0.id) }
            ?? keys.overridePlace(of: key).map { ($0.service, $0.id) }
    }

    /// Stores a key's value; nil deletes it.
    private mutating func set(_ key: String, to value: [UInt8]?) {
        faultsByKey[key] = nil
        do throws(InstanceReader.Fault) {
            if let place = keys.place(of: key) {
                var instance: ServiceInstance?
                defer { store(instance, at: place) }
                if let value { instance = effective(try InstanceReader.read(place, value: value)) }
            } else if keys.isOverride(key) {
                try setOverride(key, to: value)
            }
        } catch {
            faultsByKey[key] = error.reason
        }
    }

    private mutating func store(_ instance: ServiceInstance?, at place: InstanceKeys.Place) {
        let name: String = place.service
        var service: TreeDictionary<String, [Record]> = services.removeValue(forKey: name) ?? [:]
        let wasEmpty: Bool = service.isEmpty
        var records: [Record] = service[place.id] ?? []
        records.removeAll { $0.isInService == place.isInService }
        if let instance {
            records.insert(
                Record(isInService: place.isInService, instance: instance),
                at: place.isInService ? 0 : records.count)
        }
        service[place.id] = records.isEmpty ? nil : records
        if !service.isEmpty { services[name] = service }
        guard service.isEmpty != wasEmpty else { return }
        let names: [String] = Set(names(matching: name)).symmetricDifference([name]).sorted()
        spellings[name.lowercased()] = names.isEmpty ? nil : names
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
            for record in services[place.service]?[place.id] ?? [] {
                store(
                    effective(record.instance),
                    at: .init(service: place.service, id: place.id, isInService: record.isInService)
                )
            }
        }
        try overrides.set(place, to: value)
    }

    private func effective(_ instance: ServiceInstance) -> ServiceInstance {
        appliesOverrides ? instance.applying(overrides[instance.service, instance.id]) : instance
    }
}
