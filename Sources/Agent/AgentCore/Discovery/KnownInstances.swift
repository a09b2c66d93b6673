import EtcdMessages
import FoundationEssentials
import KVClient
import KVDiscovery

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

    private(set) var directory: ServiceDirectory
    private(set) var nodes: [String: NodeRecord] = [:]
    private(set) var source: Source = .nothing
    /// The view includes every change up to this revision.
    private(set) var revision: Int64 = 0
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
    private var retained: [ServiceDefinition.QualifiedID: ServiceInstance] = [:]
    /// The nodes whose records are retained likewise.
    private var retainedNodes: Set<String> = []

    init(keys: InstanceKeys) { directory = ServiceDirectory(keys: keys) }

    /// Whether an instance that is missing from the directory is known not to exist.
    var isComplete: Bool { source == .store && !isRecovering }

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
        cached instances: [ServiceInstance], nodes: [String: NodeRecord] = [:], revision: Int64,
        of cluster: UInt64? = nil, age: Duration = .zero
    ) {
        (self.nodes, lastContact) = (nodes, .now - age)
        clusterID = cluster
        directory = ServiceDirectory(instances, keys: directory.keys)
        self.revision = revision
        source = .cache
    }

    /// Returns the names of the services that have changed.
    ///
    /// - Parameter cluster: the cluster that a `state` comes from, if known.
    mutating func update(with update: RangeUpdate, of cluster: UInt64? = nil) -> Set<String> {
        switch update {
        case .interrupted(let error):
            isAfterOutage = true
            (interruption, lastContact) = (error, lastContact ?? .now)
            return []
        case .resumed:
            (interruption, lastContact) = (nil, nil)
            return []
        case .state(let pairs, let revision): return replace(pairs, at: revision, of: cluster)
        case .changes(let events, _): return apply(events)
        }
    }

    /// Drops the retained instances that have not been registered again.
    mutating func endRecovery() -> Set<String> {
        defer { (isRecovering, retained, retainedNodes) = (false, [:], []) }
        for name in retainedNodes { nodes[name] = nil }
        return simulate(.delete, retained.values)
    }

    private mutating func replace(_ pairs: [Etcd.KeyValue], at next: Int64, of cluster: UInt64?)
        -> Set<String>
    {
        let before = directory
        if isRestore(revision: next, of: cluster) {
            (isRecovering, isAfterOutage, retainedNodes) = (true, true, Set(nodes.keys))
            for instance in all {
                retained[.init(service: instance.service, id: instance.id)] = instance
            }
        }
        (source, revision, keyCount, interruption) = (.store, next, Int64(pairs.count), nil)
        (clusterID, lastContact) = (cluster, nil)
        nodes = nodes.filter { retainedNodes.contains($0.key) }
        for pair in pairs {
            noteNode(pair, isPresent: true)
            _ = release(pair.keyText)
        }
        let changed = directory.take(.state(pairs, revision: next))
        return changed.union(simulate(.put, retained.values)).filter {
            before.instances(of: $0) != directory.instances(of: $0)
        }
    }

    private mutating func apply(_ events: [Etcd.Event]) -> Set<String> {
        for event in events {
            revision = event.kv.modRevision
            if event.type == .delete {
                keyCount -= 1
            } else if event.kv.version == 1 {
                keyCount += 1
            }
            noteNode(event.kv, isPresent: event.type == .put)
        }
        let replaced = events.compactMap { release($0.kv.keyText) }
        return simulate(.delete, replaced).union(
            directory.take(.changes(events, revision: revision)))
    }

    /// Stops retaining the instance that a key in the store belongs to.
    private mutating func release(_ key: String) -> ServiceInstance? {
        guard !retained.isEmpty, let place = directory.keys.place(of: key) else { return nil }
        return retained.removeValue(forKey: .init(service: place.service, id: place.id))
    }

    private mutating func noteNode(_ pair: Etcd.KeyValue, isPresent: Bool) {
        guard let name = NodeRecord.name(inKey: pair.keyText, directory.keys) else { return }
        retainedNodes.remove(name)
        nodes[name] = isPresent ? NodeRecord(Array(pair.value)) : nil
    }

    /// Changes the directory as if the store had put or deleted these instances.
    private mutating func simulate(
        _ type: Etcd.Event.EventType, _ instances: some Sequence<ServiceInstance>
    ) -> Set<String> {
        let events = instances.map { instance in
            var event = Etcd.Event()
            event.type = type
            event.kv.key = Data(
                directory.keys.key(
                    service: instance.service, id: instance.id,
                    isInService: instance.status.isInService
                ).utf8)
            event.kv.value = Data(InstanceRecord.bytes(of: instance))
            return event
        }
        return directory.take(.changes(events, revision: revision))
    }
}
