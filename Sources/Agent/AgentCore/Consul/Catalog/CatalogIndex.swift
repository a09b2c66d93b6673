/// The `X-Consul-Index` of each part of the catalog: the view's index at its last change.
///
/// A part that has not changed since the agent's start has the index of the first read, so a
/// restart or a change of agent costs a client at most one needless response.
struct CatalogIndex {
    typealias Topic = InstanceCatalog.Topic

    /// Above this number of topics, the indexes of removed services and nodes are dropped.
    private static let maxTopics: Int = 100_000

    private var base: Int64 = 1
    private var indexes: [Topic: Int64] = [:]

    subscript(topic: Topic) -> Int64 { indexes[topic] ?? base }

    /// Returns the topics that have changed; nil if all have.
    mutating func note(
        _ topics: Set<Topic>, from old: KnownInstances, to new: KnownInstances
    ) -> Set<Topic>? {
        // After a recovery, every index must again be at least the revision of its last change.
        let hasRecovered = old.hasRetained && !new.hasRetained
        guard old.source == new.source, new.index >= old.index, !hasRecovered,
            indexes.count < Self.maxTopics
        else {
            base = new.index
            indexes = [:]
            return nil
        }
        for topic in topics { indexes[topic] = new.index }
        return topics
    }
}
