import KVClient
import KVDiscovery

/// This node's instances, and the records that they should have in the store. Performs no I/O.
struct LocalInstances {
    typealias QualifiedID = ServiceDefinition.QualifiedID

    struct Record: Equatable {
        let published: ServiceInstance
        /// The override of the other IDs that this node's instance has or had.
        let adopted: InstanceOverride
        /// Reflects its override, for readers that are unaware of them, such as gRPC's resolver.
        let instance: ServiceInstance
        let storedID: String
        /// Whether the `OverrideOwner` key names this node or is absent; nil leaves it alone.
        var isOwner: Bool?
        /// Its IDs whose `ExitDrain` is over, because its checks have failed, or have passed since.
        var endedDrains: [String] = []

        /// Whether it has its plain ID, and other nodes may want that too.
        var mayShareID: Bool { instance.id != instance.node && storedID == instance.id }
    }

    /// How many copies of a node can run at once and still share their overrides.
    private static let maxCopies: Int = 8

    /// Nil until they are read. Registering earlier would put a drained instance back in service.
    var overrides: OverrideTable? { didSet { outdated.formUnion(instances.keys) } }
    /// Whether the registrations from before a restart have been read.
    var hasReadPrevious: Bool = false
    /// Whether all definitions are loaded; nil until the instances are published.
    var isComplete: Bool?
    /// A resumed lease whose keys did not show that it is this machine's. Either the address has
    /// changed, or this is a clone with the original's node name.
    var possiblySharedLease: Int64?
    /// A resumed lease whose keys move to one with another TTL.
    var replacedLease: Int64?
    private(set) var records: [QualifiedID: Record] = [:]
    private var instances: [QualifiedID: ServiceInstance] = [:]
    /// The IDs that were changed because another node has an instance with the same ID.
    private var changedIDs: [QualifiedID: String] = [:]
    /// The instances whose ID no other node has.
    private var claimed: Set<QualifiedID> = []
    private var outdated: Set<QualifiedID> = []
    /// The instances that have an `ExitDrain`, with the time at which it was first seen.
    private var exits: [QualifiedID: (seen: ContinuousClock.Instant, hasPassed: Bool)] = [:]
    private var nodeKeys: NodeKeys
    /// The instances whose records depend on `nodeKeys`.
    private var dependents: Set<QualifiedID> = []

    init(node: String, keys: InstanceKeys) { nodeKeys = NodeKeys(node: node, keys: keys) }

    var isReady: Bool {
        hasReadPrevious && overrides != nil && nodeKeys.isKnown && isComplete != nil
    }

    /// Takes an update of the instances prefix, and returns whether a record may have changed.
    mutating func observe(_ update: RangeUpdate) -> Bool {
        guard nodeKeys.take(update) else { return false }
        outdated.formUnion(dependents)
        return true
    }

    mutating func set(_ instance: ServiceInstance?, at place: QualifiedID) {
        instances[place] = instance
        if instance == nil {
            claimed.remove(place)
            exits[place] = nil
        }
        outdated.insert(place)
    }

    /// Returns whether checks that have all passed since this time end an `ExitDrain`.
    mutating func notePass(of place: QualifiedID, since time: ContinuousClock.Instant) -> Bool {
        guard let exit = exits[place], !exit.hasPassed, exit.seen < time else { return false }
        exits[place]?.hasPassed = true
        outdated.insert(place)
        return true
    }

    /// Keeps the ID of a record from before a restart, and returns it as it was published.
    mutating func inherit(_ stored: ServiceInstance) -> ServiceInstance {
        var instance: ServiceInstance = stored.withoutOverride
        instance.id = OverrideOwner.plain(stored.id, node: stored.node)
        let place = QualifiedID(service: instance.service, id: instance.id)
        if instance.id != stored.id { changedIDs[place] = stored.id }
        claim(place)
        return instance
    }

    mutating func claim(_ place: QualifiedID) {
        claimed.insert(place)
        outdated.insert(place)
    }

    /// Gives an instance its next ID, because this one is registered or reserved by another.
    mutating func giveUp(_ storedID: String, of place: QualifiedID, to rivals: [Etcd.KeyValue]) {
        nodeKeys.noteTaken(QualifiedID(service: place.service, id: storedID), by: rivals)
        changedIDs[place] = OverrideOwner.qualified(storedID, node: nodeKeys.node)
        outdated.insert(place)
    }

    /// The records that have changed since the last call.
    mutating func takeChanges() -> [(old: Record?, new: Record?)] {
        guard isReady, let overrides else { return [] }
        return exchange(&outdated, with: []).sorted().compactMap { place in
            let old: Record? = records[place]
            dependents.remove(place)
            let new: Record? = instances[place].map { plan($0, at: place, overrides) }
            records[place] = new
            return new == old ? nil : (old, new)
        }
    }

    /// An override belongs to a service, an ID and a node, whichever key the instance has.
    private mutating func plan(
        _ instance: ServiceInstance, at place: QualifiedID, _ overrides: OverrideTable
    ) -> Record {
        func override(of id: String) -> InstanceOverride { overrides[place.service, id] }
        func stored(_ id: String) -> QualifiedID { QualifiedID(service: place.service, id: id) }
        var id: String = changedIDs[place] ?? place.id
        let overridden: [String] =
            sequence(first: place.id) { OverrideOwner.qualified($0, node: instance.node) }
            .prefix(Self.maxCopies).filter { !override(of: $0).isEmpty }
        let aliases: [String] = overridden.filter { nodeKeys.owns(stored($0)) }
        // Under the drained ID, every reader shows it as drained, with its own health.
        if override(of: id).drainReason == nil,
            let vacant = aliases.first(where: {
                override(of: $0).drainReason != nil && !nodeKeys.isRegistered(stored($0))
            })
        {
            id = vacant
            changedIDs[place] = vacant
            claimed.remove(place)
        }
        let own: InstanceOverride = override(of: id)
        let others: [InstanceOverride] = aliases.map(override)
        let adopted = InstanceOverride(
            drainReason: own.drainReason == nil ? others.compactMap(\.drainReason).first : nil,
            weight: own.weight == nil ? others.compactMap(\.weight).first : nil)
        var record = Record(
            published: instance, adopted: adopted,
            instance: instance.incorporating(adopted).applying(own), storedID: id)
        let exited: [String] = overridden.filter {
            ($0 == id || aliases.contains($0)) && override(of: $0).drainReason == ExitDrain.reason
        }
        exits[place] = exited.isEmpty ? nil : exits[place] ?? (.now, false)
        if instance.status == .critical || exits[place]?.hasPassed == true {
            record.endedDrains = exited
        }
        let ownsPlainID: Bool = id == place.id ? claimed.contains(place) : nodeKeys.owns(place)
        let needsOwner: Bool = !override(of: place.id).isEmpty
        if place.id != instance.node, ownsPlainID, needsOwner || records[place]?.isOwner != nil {
            record.isOwner = needsOwner
        }
        if !overridden.isEmpty || record.isOwner != nil { dependents.insert(place) }
        return record
    }
}
