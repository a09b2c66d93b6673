import KVDiscovery

/// This node's instances, and the records that they should have in the store. Performs no I/O.
struct LocalInstances {
    typealias QualifiedID = ServiceDefinition.QualifiedID

    struct Record: Equatable {
        /// Reflects its override, for readers that are unaware of them, such as gRPC's resolver.
        let instance: ServiceInstance
        let storedID: String
        /// Whether the `OverrideOwner` key names this node or is absent; nil leaves it alone.
        var isOwner: Bool?

        /// Whether it has its plain ID, and other nodes may want that too.
        var mayShareID: Bool { instance.id != instance.node && storedID == instance.id }
    }

    /// Nil until they are read. Registering earlier would put a drained instance back in service.
    var overrides: OverrideTable? { didSet { outdated.formUnion(instances.keys) } }
    /// Whether the registrations from before a restart have been read.
    var hasReadPrevious: Bool = false
    /// Whether all definitions are loaded; nil until the instances are published.
    var isComplete: Bool?
    /// A resumed lease whose keys did not show that it is this machine's. Either the address has
    /// changed, or this is a clone with the original's node name.
    var doubtfulLease: Int64?
    private(set) var records: [QualifiedID: Record] = [:]
    private var instances: [QualifiedID: ServiceInstance] = [:]
    /// The IDs that were changed because another node has an instance with the same ID.
    private var changedIDs: [QualifiedID: String] = [:]
    /// The instances whose ID no other node has.
    private var claimed: Set<QualifiedID> = []
    private var outdated: Set<QualifiedID> = []

    var isReady: Bool { hasReadPrevious && overrides != nil && isComplete != nil }

    mutating func set(_ instance: ServiceInstance?, at place: QualifiedID) {
        instances[place] = instance
        if instance == nil { claimed.remove(place) }
        outdated.insert(place)
    }

    /// Keeps the ID of a record from before a restart, and returns it as it was published.
    mutating func inherit(_ stored: ServiceInstance) -> ServiceInstance {
        var instance: ServiceInstance = stored.withoutOverride
        let ending: String = OverrideOwner.qualified("", node: stored.node)
        if stored.id.hasSuffix(ending) { instance.id.removeLast(ending.count) }
        let place = QualifiedID(service: instance.service, id: instance.id)
        if instance.id != stored.id { changedIDs[place] = stored.id }
        claim(place)
        return instance
    }

    mutating func claim(_ place: QualifiedID) {
        claimed.insert(place)
        outdated.insert(place)
    }

    mutating func changeID(of place: QualifiedID, to id: String) {
        changedIDs[place] = id
        outdated.insert(place)
    }

    /// The records that have changed since the last call.
    mutating func takeChanges() -> [(old: Record?, new: Record?)] {
        guard isReady, let overrides else { return [] }
        return exchange(&outdated, with: []).sorted().compactMap { place in
            let id: String = changedIDs[place] ?? place.id
            let override: InstanceOverride = overrides[place.service, id]
            let old: Record? = records[place]
            var new: Record? = instances[place].map {
                Record(instance: $0.applying(override), storedID: id)
            }
            if new?.mayShareID == true, claimed.contains(place),
                !override.isEmpty || old?.isOwner != nil
            {
                new?.isOwner = !override.isEmpty
            }
            records[place] = new
            return new == old ? nil : (old, new)
        }
    }
}
