import KVDiscovery

/// The `X-Consul-Index` of each part of the catalog: the store's revision at its last change.
///
/// A part that has not changed since the agent's start has the revision of the first read, so a
/// restart or a change of agent costs a client at most one needless response.
struct CatalogIndex {
    /// Names are in lower case.
    enum Topic: Hashable, Sendable {
        case service(String)
        case node(String)
        /// The set of instances and nodes, regardless of their health.
        case registrations
        case everything
    }

    /// Above this number of topics, the indexes of removed services and nodes are dropped.
    private static let maxTopics: Int = 100_000

    private var base: Int64 = 1
    private var indexes: [Topic: Int64] = [:]

    subscript(topic: Topic) -> Int64 { indexes[topic] ?? base }

    /// Returns the topics that have changed; nil if all have.
    mutating func note(
        _ changed: Set<String>, from old: KnownInstances, to new: KnownInstances
    ) -> Set<Topic>? {
        guard old.source == new.source, indexes.count < Self.maxTopics else {
            let floor = old.source == new.source ? self[.everything] + 1 : 1
            (base, indexes) = (max(new.revision, floor), [:])
            return nil
        }
        let topics = Self.topics(changed, from: old, to: new)
        // The end of a recovery is a change without a revision of its own.
        for topic in topics { indexes[topic] = max(new.revision, self[topic] + 1) }
        return topics
    }

    private static func topics(
        _ changed: Set<String>, from old: KnownInstances, to new: KnownInstances
    ) -> Set<Topic> {
        var topics: Set<Topic> = []
        for name in changed {
            let before = Set(old.directory.instances(of: name))
            let differing = before.symmetricDifference(new.directory.instances(of: name))
            // An instance that was added and removed between two updates may have been seen on
            // another agent.
            topics.insert(.service(name.lowercased()))
            if differing.isEmpty { topics.insert(.registrations) }
            var registrations: Set<ServiceInstance> = []
            for var instance in differing {
                topics.insert(.node(instance.nodeName.lowercased()))
                // The two versions of an instance cancel out if only its health differs.
                (instance.status, instance.checks) = (.passing, [])
                if registrations.remove(instance) == nil { registrations.insert(instance) }
            }
            if !registrations.isEmpty { topics.insert(.registrations) }
        }
        if old.nodes != new.nodes {
            let nodes = Set(old.nodes.keys).union(new.nodes.keys).filter {
                old.nodes[$0] != new.nodes[$0]
            }
            topics.formUnion(nodes.map { .node($0.lowercased()) })
            // A change of health reaches a service through its instances' copies of the checks.
            let relabelled = nodes.filter {
                old.nodes[$0]?.withoutHealth != new.nodes[$0]?.withoutHealth
            }
            if !relabelled.isEmpty { topics.insert(.registrations) }
            for instance in relabelled.isEmpty ? [] : new.all
            where relabelled.contains(instance.nodeName) {
                topics.insert(.service(instance.service.lowercased()))
            }
        }
        return topics.isEmpty ? [] : topics.union([.everything])
    }
}
