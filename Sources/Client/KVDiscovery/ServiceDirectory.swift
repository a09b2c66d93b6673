import HashTreeCollections
import KVClient
import MartletTextDecoding

/// The service instances under a prefix, maintained from the updates of `KVClient.follow`.
///
/// It returns effective instances: the overrides and the nodes' health under the same prefix are
/// applied. Names and IDs are compared by their bytes.
public struct ServiceDirectory: Sendable {
    /// The layout of the instance keys.
    public let keys: InstanceKeys
    /// The instances by service and ID. The collections are persistent, so a change is cheap while
    /// copies of the directory exist.
    private var services: TreeDictionary<ExactText, TreeDictionary<ExactText, [Record]>> = [:]
    /// The names of the services, by their name in lower case.
    private var spellings: TreeDictionary<ExactText, TreeSet<ExactText>> = [:]
    private var nodes: TreeDictionary<ExactText, (health: NodeHealth, lease: Int64)> = [:]
    private var placesByNode: TreeDictionary<ExactText, TreeSet<InstanceKeys.Place>> = [:]
    private var faultsByKey: TreeDictionary<ExactText, String> = [:]
    /// The overrides, including those of instances that are not registered.
    package private(set) var overrides: OverrideTable
    private var appliesOverrides: Bool = true

    /// Creates a directory with initial instances, such as those from a cache file.
    public init(_ instances: [ServiceInstance] = [], keys: InstanceKeys = InstanceKeys()) {
        self.keys = keys
        overrides = OverrideTable(keys: keys)
        for instance in instances {
            let place = InstanceKeys.Place(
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
        Dictionary(faultsByKey.map { ($0.key.text, $0.value) }, uniquingKeysWith: min)
    }

    /// Why a key's value is invalid; nil if it is not.
    package func fault(of key: String) -> String? { faultsByKey[key.exact] }

    /// The sorted names of the services that have instances, healthy or not.
    public var names: [String] { services.keys.sorted().map(\.text) }

    /// A service's instances in any status, sorted by ID.
    public func instances(of service: String) -> [ServiceInstance] {
        (services[service.exact] ?? [:]).sorted { $0.key < $1.key }.flatMap {
            $0.value.map(effective)
        }
    }

    /// The instances of all services whose name equals `name` when case is ignored, as in Consul.
    ///
    /// It is disfavored so that `directory.instances` without a label still means `instances(of:)`.
    @_disfavoredOverload
    public func instances(matching name: String) -> [ServiceInstance] {
        names(matching: name).flatMap(instances(of:))
    }

    /// The sorted names that equal `name` when case is ignored.
    package func names(matching name: String) -> [String] {
        spellings[name.lowercased().exact]?.sorted().map(\.text) ?? []
    }

    /// One instance, or two if it has a key both in and out of service.
    package func instances(of service: String, id: String) -> [ServiceInstance] {
        services[service.exact]?[id.exact]?.map(effective) ?? []
    }

    /// The same instances as they are stored.
    package func records(of service: String, id: String) -> [ServiceInstance] {
        services[service.exact]?[id.exact]?.map(\.instance) ?? []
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
        var touched: [ExactText: Set<ExactText>] = [:]
        switch update {
        case .state(let pairs, _):
            self = ServiceDirectory(keys: keys, appliesOverrides: appliesOverrides)
            for pair in pairs {
                set(String(untrusted: pair.key), to: Array(pair.value), lease: pair.lease)
            }
            for (name, records) in [before.services, services].joined() {
                touched[name, default: []].formUnion(records.keys)
            }
        case .changes(let events, _):
            for event in events {
                let key = String(untrusted: event.kv.key)
                for (service, id) in affected(by: key) {
                    touched[service.exact, default: []].insert(id.exact)
                }
                set(
                    key, to: event.type == .put ? Array(event.kv.value) : nil, lease: event.kv.lease
                )
            }
        case .interrupted, .resumed: break
        }
        for (name, ids) in touched {
            for id in ids {
                let old = before.instances(of: name.text, id: id.text)
                let new = instances(of: name.text, id: id.text)
                if old != new { changed(old, new) }
            }
        }
    }

    /// The value of one key.
    private struct Record {
        let isInService: Bool
        let instance: ServiceInstance
        let lease: Int64
    }

    /// The instances that the key of a record, a node or an override applies to.
    private func affected(by key: String) -> [(service: String, id: String)] {
        if let place = keys.place(of: key) { return [(place.service, place.id)] }
        if let node = key.suffix(after: keys.nodesPrefix) {
            return placesByNode[node.exact]?.map { ($0.service, $0.id) } ?? []
        }
        return keys.overridePlace(of: key).map { [($0.service, $0.id)] } ?? []
    }

    /// Stores a key's value; nil deletes it.
    private mutating func set(_ key: String, to value: [UInt8]?, lease: Int64) {
        faultsByKey[key.exact] = nil
        do throws(InstanceReader.Fault) {
            if let place = keys.place(of: key) {
                var instance: ServiceInstance?
                defer { store(instance, at: place, lease: lease) }
                if let value { instance = try InstanceReader.read(place, value: value) }
            } else if let node = key.suffix(after: keys.nodesPrefix) {
                nodes[node.exact] = value.flatMap(InstanceRecord.nodeHealth).map { ($0, lease) }
            } else if keys.isOverride(key) {
                try setOverride(key, to: value)
            }
        } catch {
            faultsByKey[key.exact] = error.reason
        }
    }

    private mutating func store(
        _ instance: ServiceInstance?, at place: InstanceKeys.Place, lease: Int64 = 0
    ) {
        let name: ExactText = place.service.exact
        var service: TreeDictionary<ExactText, [Record]> = services.removeValue(forKey: name) ?? [:]
        let wasEmpty: Bool = service.isEmpty
        var records: [Record] = service[place.id.exact] ?? []
        if let index = records.firstIndex(where: { $0.isInService == place.isInService }) {
            let node: ExactText = records.remove(at: index).instance.node.exact
            placesByNode[node]?.remove(place)
            if placesByNode[node]?.isEmpty == true { placesByNode[node] = nil }
        }
        if let instance {
            if !instance.node.isEmpty {
                placesByNode[instance.node.exact, default: []].insert(place)
            }
            records.insert(
                Record(isInService: place.isInService, instance: instance, lease: lease),
                at: place.isInService ? 0 : records.count)
        }
        service[place.id.exact] = records.isEmpty ? nil : records
        if !service.isEmpty { services[name] = service }
        guard service.isEmpty != wasEmpty else { return }
        let lower: ExactText = name.text.lowercased().exact
        if wasEmpty {
            spellings[lower, default: []].insert(name)
        } else {
            spellings[lower]?.remove(name)
        }
        if spellings[lower]?.isEmpty == true { spellings[lower] = nil }
    }

    private mutating func setOverride(
        _ key: String, to value: [UInt8]?
    ) throws(InstanceReader.Fault) {
        guard let place = keys.overridePlace(of: key) else {
            guard value != nil else { return }
            throw InstanceReader.Fault(
                reason: "the key does not end in SERVICE:drain:ID or SERVICE:weight:ID; delete it")
        }
        try overrides.set(place, to: value)
    }

    private func effective(_ record: Record) -> ServiceInstance {
        guard appliesOverrides else { return record.instance }
        var instance: ServiceInstance = record.instance.withoutOverride
        // With another lease or address, the instance's writer does not maintain the node.
        if !instance.node.isEmpty, let node = nodes[instance.node.exact],
            node.lease == record.lease, node.health.address == instance.nodeAddress
        {
            instance = instance.applying(nodeChecks: node.health.checks)
        }
        return instance.applying(overrides[instance.service, instance.id])
    }
}
