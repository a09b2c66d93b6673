import EtcdMessages
import FoundationEssentials
import HashTreeCollections
import KVClient
import KVDiscovery
import MartletTextDecoding

/// The agent's view of all instances, and whether that view is complete.
struct KnownInstances: Sendable {
    enum Source: Sendable {
        case nothing
        /// The local cache file, because no server has responded since the start.
        case cache
        case store
    }

    /// A restore raises the revision by at least this much by default.
    private static let restoreRevisionGap: Int64 = 1_000_000_000

    private(set) var catalog: InstanceCatalog
    private(set) var source: Source = .nothing
    /// The view includes every change up to this revision.
    private(set) var revision: Int64 = 0
    /// Identifies the view to Consul clients. It never exceeds the revision, because other agents
    /// will give a higher index to a later state. While the view retains instances it is one less,
    /// which leaves the revision itself for the end of the recovery.
    private(set) var index: Int64 = 1
    /// The cluster that the view comes from; nil if it is unknown, as in the cache of an older
    /// release.
    private(set) var clusterID: UInt64?
    /// The number of keys under the prefix at that revision.
    private(set) var keyCount: Int64 = 0
    /// Why the view may be stale; nil while the watch runs.
    private(set) var interruption: KVClientError?
    /// When the view was last known to be current; nil while the watch runs.
    private(set) var lastContact: ContinuousClock.Instant?
    /// True after a restore of the store, until other agents have had time to register again.
    private(set) var isRecovering: Bool = false
    /// True from an outage or a restore until the leases that it endangered have had time to expire,
    /// and their agents to register again.
    var isAfterOutage: Bool = false
    /// Instances that a restore removed, which stay visible during the recovery.
    private var retained: TreeDictionary<ServiceDefinition.QualifiedID, Etcd.KeyValue> = [:]
    /// The nodes whose records are retained likewise.
    private var retainedNodes: TreeSet<ExactText> = []
    /// The store's `ExitDrain`s, by key. They apply only while the view is current, because only the
    /// store can end them, and an outage would otherwise keep their successors out.
    private var exitDrains: [Data: Etcd.KeyValue] = [:]

    init(keys: InstanceKeys, preferring zone: ZonePreference? = nil) {
        catalog = InstanceCatalog(keys: keys, preferring: zone)
    }

    var directory: ServiceDirectory { catalog.directory }

    /// Whether an instance that is missing from the directory is known not to exist.
    var isComplete: Bool { source == .store && !isRecovering }

    /// Whether the view has instances or nodes that the store does not have.
    var hasRetained: Bool { !retained.isEmpty || !retainedNodes.isEmpty }

    /// True until the first attempt to read the store has succeeded or failed.
    var isStarting: Bool { source != .store && interruption == nil }

    /// The topics of the services with instances that the store no longer has.
    var retainedTopics: Set<InstanceCatalog.Topic> {
        Set(retained.keys.map { .service($0.service.lowercased().exact) })
    }

    /// The error for a query that finds nothing while the view is incomplete.
    var incompleteReason: String {
        guard !isRecovering else {
            return "the store was restored, and instances are registering again; retry shortly"
        }
        return "the agent has not read the instances from the store yet"
            + (interruption.map { ": \($0)" } ?? "; retry shortly")
    }

    var all: [ServiceInstance] { directory.names.flatMap(directory.instances(of:)) }

    /// Whether the store's state at this revision is not a continuation of the view. The revision
    /// alone misses a small bump, and a second restore of the same backup.
    func isRestore(revision next: Int64, of cluster: UInt64? = nil) -> Bool {
        if let cluster, let clusterID, cluster != clusterID { return true }
        return revision > 0 && (next < revision || next - revision >= Self.restoreRevisionGap)
    }

    /// - Parameter age: the time since the cache was written.
    mutating func load(
        cached instances: [ServiceInstance], nodes: [ExactText: NodeRecord] = [:], revision: Int64,
        index: Int64? = nil, of cluster: UInt64? = nil, age: Duration = .zero
    ) {
        clusterID = cluster
        lastContact = .now - age
        // This view is not current; see `exitDrains`.
        let lasting: [ServiceInstance] = instances.map {
            $0.override.drainReason == ExitDrain.reason
                ? $0.applying(InstanceOverride(weight: $0.override.weight)) : $0
        }
        catalog = InstanceCatalog(lasting, keys: directory.keys, preferring: catalog.preference)
        for (name, record) in nodes { catalog.setRecord(record, ofNode: name.text) }
        _ = catalog.takeChanges()
        self.revision = revision
        self.index = max(min(index ?? revision, revision), 1)
        source = .cache
    }

    /// Returns the topics that have changed.
    ///
    /// - Parameter cluster: the cluster that a `state` comes from, if known.
    mutating func update(with update: RangeUpdate, of cluster: UInt64? = nil) -> Set<
        InstanceCatalog.Topic
    > {
        switch update {
        case .interrupted(let error):
            isAfterOutage = true
            interruption = error
            lastContact = lastContact ?? .now
            guard !exitDrains.isEmpty else { return [] }
            catalog.apply(.changes(exitDrains.values.map(Self.deletion), revision: revision))
        case .resumed:
            interruption = nil
            lastContact = nil
            guard !exitDrains.isEmpty else { return [] }
            let puts: [Etcd.Event] = exitDrains.values.map { pair in .with { $0.kv = pair } }
            catalog.apply(.changes(puts, revision: revision))
        case .state(let pairs, let revision): replace(pairs, at: revision, of: cluster)
        case .changes(let events, _): apply(events)
        }
        return takeChanges()
    }

    /// Drops the retained instances that have not been registered again.
    mutating func endRecovery() -> Set<InstanceCatalog.Topic> {
        for name in retainedNodes { catalog.setRecord(nil, ofNode: name.text) }
        catalog.apply(.changes(retained.values.map(Self.deletion), revision: revision))
        isRecovering = false
        retained = [:]
        retainedNodes = []
        return takeChanges()
    }

    private mutating func takeChanges() -> Set<InstanceCatalog.Topic> {
        let changed: Set<InstanceCatalog.Topic> = catalog.takeChanges()
        var next = hasRetained ? revision - 1 : revision
        // A restore without a revision bump can arrive at the previous index.
        if isRecovering, next == index, !changed.isEmpty { next -= 1 }
        index = max(next, 1)
        return changed
    }

    private mutating func replace(_ pairs: [Etcd.KeyValue], at next: Int64, of cluster: UInt64?) {
        if isRestore(revision: next, of: cluster) {
            isRecovering = true
            isAfterOutage = true
            retainedNodes = TreeSet(catalog.records.keys)
            for instance in all {
                var pair = Etcd.KeyValue()
                pair.key = Data(directory.keys.key(of: instance).utf8)
                pair.value = Data(InstanceRecord.bytes(of: instance))
                retained[.init(service: instance.service, id: instance.id)] = pair
            }
        }
        source = .store
        revision = next
        keyCount = Int64(pairs.count)
        interruption = nil
        clusterID = cluster
        lastContact = nil
        exitDrains = Dictionary(pairs.filter(ExitDrain.matches).map { ($0.key, $0) }) { $1 }
        var removed: Set<ExactText> = Set(catalog.records.keys).subtracting(retainedNodes)
        for pair in pairs {
            if let name = noteNode(pair, isPresent: true) { removed.remove(name) }
            _ = release(String(untrusted: pair.key))
        }
        for name in removed { catalog.setRecord(nil, ofNode: name.text) }
        catalog.apply(.state(pairs + retained.values, revision: next))
    }

    private mutating func apply(_ events: [Etcd.Event]) {
        for event in events {
            revision = event.kv.modRevision
            if event.type == .delete {
                keyCount -= 1
            } else if event.kv.version == 1 {
                keyCount += 1
            }
            _ = noteNode(event.kv, isPresent: event.type == .put)
            exitDrains[event.kv.key] = ExitDrain.matches(event.kv) ? event.kv : nil
        }
        let replaced: [Etcd.KeyValue] = events.compactMap { release(String(untrusted: $0.kv.key)) }
        catalog.apply(.changes(replaced.map(Self.deletion) + events, revision: revision))
    }

    /// Stops retaining the instance that a key in the store belongs to.
    private mutating func release(_ key: String) -> Etcd.KeyValue? {
        guard !retained.isEmpty, let place = directory.keys.place(of: key) else { return nil }
        return retained.removeValue(forKey: .init(service: place.service, id: place.id))
    }

    /// Returns the node's name; nil if the key is no node's record.
    private mutating func noteNode(_ pair: Etcd.KeyValue, isPresent: Bool) -> ExactText? {
        guard
            let name = String(untrusted: pair.key).suffix(after: directory.keys.nodesPrefix)?.exact
        else { return nil }
        retainedNodes.remove(name)
        catalog.setRecord(isPresent ? NodeRecord(Array(pair.value)) : nil, ofNode: name.text)
        return name
    }

    private static func deletion(of pair: Etcd.KeyValue) -> Etcd.Event {
        var event = Etcd.Event()
        event.type = .delete
        event.kv = pair
        return event
    }
}
