import EtcdWire
import KVClient
import NIOCore

/// Serves the health and catalog routes from the agent's view, and holds their blocking queries.
///
/// A client sends the last index that it saw, possibly at another agent, and waits for a change. An
/// index ahead of this view is compared with the store's revision. If it is ahead of that too, or
/// the view's index goes back after a restore, the query returns at once instead of waiting for an
/// index that may never come. With `?consistent`, a query first waits until the view includes the
/// store's revision, so it misses no acknowledged write. An empty result from an incomplete view is
/// an error, because clients would drop their servers.
actor ConsulCatalog {
    /// Encoded responses are shared by all queries until their topic changes.
    private static let maxCachedBytes: Int = 24 << 20
    /// The estimated memory overhead of a cached response, excluding its body.
    private static let cacheEntryBytes: Int = 4 << 10
    /// How long a query waits for the first state of the store.
    private static let startWait: TimeAmount = .seconds(2)
    /// With more keys, a scan costs a member more than a look at the history.
    private static let maxScannedKeys: Int64 = 2_000

    private let client: KVClient
    private let prefix: String
    private(set) var view: CatalogView
    private var index = CatalogIndex()
    private var signals: ChangeSignals<CatalogIndex.Topic> = ChangeSignals()
    /// Fires at every update, even if no topic changes.
    private var updated = ChangeSignal()
    private var bodies: [CatalogIndex.Topic: [CatalogQuery: ByteBuffer]] = [:]
    private var cachedBytes: Int = 0
    /// The latest revisions that are known to have left the catalog as it was.
    private var unchanged: (cluster: UInt64, after: Int64, through: Int64)?
    /// Whether a cluster is known to be Martlet; nil until a member is asked, or if none responds.
    private var server: (cluster: UInt64, isMartlet: Bool)?

    init(_ client: KVClient, _ view: CatalogView) {
        self.client = client
        self.view = view
        prefix = view.known.directory.keys.prefix
    }

    func update(_ known: KnownInstances, changed: Set<InstanceCatalog.Topic>) {
        let topics = index.note(changed, from: view.known, to: known)
        let hasReconnected: Bool = view.known.lastContact != nil && known.lastContact == nil
        if hasReconnected { signals.fireAll() }
        view = CatalogView(known: known, ownNode: view.ownNode)
        if let topics {
            for topic in topics {
                cachedBytes -=
                    bodies.removeValue(forKey: topic)?.values.map(Self.cost).reduce(0, +) ?? 0
                signals.fire(topic)
            }
        } else {
            bodies = [:]
            cachedBytes = 0
            signals.fireAll()
        }
        updated.fire()
        updated = ChangeSignal()
    }

    // MARK: - Queries

    func respond(
        to query: CatalogQuery, _ options: BlockingOptions, isConsistent: Bool
    ) async throws(ConsulError) -> HTTPReply {
        let patience: NIODeadline = .now() + Self.startWait
        while view.known.isStarting, .now() < patience, !Task.isCancelled {
            await updated.wait(until: patience)
        }
        if isConsistent { try await catchUp(until: .now() + Self.startWait) }
        let floor: Int64 = await awaitChange(of: query.indexTopic, options)
        var response = HTTPReply(body: try body(for: query)).indexed(
            max(index[query.indexTopic], floor),
            hasLeader: view.known.lastContact == nil)
        if let contact = view.known.lastContact {
            let milliseconds = Int64((ContinuousClock.now - contact) / .milliseconds(1))
            response.headers.replaceOrAdd(name: "X-Consul-LastContact", value: "\(milliseconds)")
        }
        return response
    }

    /// Holds a blocking query. Returns the client's index if the response may repeat it, or else 0.
    private func awaitChange(of topic: CatalogIndex.Topic, _ options: BlockingOptions) async
        -> Int64
    {
        var isInStore: Bool = false
        while true {
            // An index from another agent can be ahead of this view. One that is ahead of the store
            // comes from another cluster, and must neither block nor be echoed.
            if options.index > view.known.index, !isInStore, view.known.lastContact == nil,
                let revision = try? await client.range(.keys(.key(prefix))).header.revision
            {
                guard options.index <= revision else { return 0 }
                isInStore = true
            }
            guard view.known.source != .nothing, index[topic] <= options.index, options.mayWait
            else { break }
            let earlier = view.known.index
            await signals.next(topic).wait(until: options.deadline)
            // A restored store may take long to reach the client's index again.
            guard view.known.index >= earlier else { return 0 }
        }
        let matchesStore = view.known.lastContact == nil && !view.known.hasRetained
        let isConfirmedByStore: Bool = isInStore && matchesStore
        let includesIndex = options.index <= view.known.index || isConfirmedByStore
        return includesIndex ? options.index : 0
    }

    /// An empty result would make clients drop their servers, so it is an error unless the view is
    /// complete.
    private func body(for query: CatalogQuery) throws(ConsulError) -> ByteBuffer {
        let known = view.known
        let body = encoded(query)
        if known.isComplete { return body }
        guard known.source != .nothing, !query.findsNothing(in: view, body: body.readableBytesView)
        else { throw ConsulError(.internalServerError, known.incompleteReason) }
        return body
    }

    private func encoded(_ query: CatalogQuery) -> ByteBuffer {
        if let body = bodies[query.topic]?[query] { return body }
        let body = ByteBuffer(bytes: query.body(in: view))
        if cachedBytes + Self.cost(body) > Self.maxCachedBytes {
            bodies = [:]
            cachedBytes = 0
        }
        bodies[query.topic, default: [:]][query] = body
        cachedBytes += Self.cost(body)
        return body
    }

    private static func cost(_ body: ByteBuffer) -> Int { body.capacity + cacheEntryBytes }

    /// Returns when the view includes every write that was acknowledged before the call.
    func catchUp(until deadline: NIODeadline) async throws(ConsulError) {
        let target: Etcd.ResponseHeader = try await ConsulError.onStore {
            try await client.range(.keys(.key(prefix + "\0"))).header
        }
        while !Task.isCancelled, .now() < deadline {
            let known = view.known
            let signal = updated
            if known.source == .store, try await isCurrent(known, at: target) { return }
            await signal.wait(until: deadline)
        }
        throw ConsulError(
            .internalServerError, "the agent's view is behind the store; retry, or omit ?consistent"
        )
    }

    /// A view has the revision of its last change, which other keys' writes leave behind.
    private func isCurrent(_ known: KnownInstances, at target: Etcd.ResponseHeader)
        async throws(ConsulError) -> Bool
    {
        if let clusterID = known.clusterID, clusterID != target.clusterID { return false }
        var verified: Int64 = known.revision
        if let unchanged, (unchanged.cluster, unchanged.after) == (target.clusterID, verified) {
            verified = unchanged.through
        }
        guard verified < target.revision else { return true }
        var hasChanged: Bool?
        if known.keyCount > Self.maxScannedKeys, trustsProgress(of: target.clusterID) {
            hasChanged = await client.hasChanged(
                .prefix(prefix), at: (verified + 1)...target.revision)
        }
        if hasChanged == nil { hasChanged = try await !matchesKeys(known) }
        guard hasChanged == false else { return false }
        unchanged = (target.clusterID, known.revision, target.revision)
        return true
    }

    /// Some releases of etcd, such as 3.5.1, answer a progress request ahead of the watch's events.
    /// No query waits for the server to identify itself.
    private func trustsProgress(of cluster: UInt64) -> Bool {
        if let server, server.cluster == cluster { return server.isMartlet }
        server = (cluster, false)
        Task {
            for endpoint in client.endpoints.indices {
                guard let status = try? await client.status(at: endpoint),
                    status.header.clusterID == cluster
                else { continue }
                return server = (cluster, status.report != MemberDetails())
            }
            server = nil
        }
        return false
    }

    /// No newer key and an equal count mean no put and no delete since the view's revision.
    private func matchesKeys(_ known: KnownInstances) async throws(ConsulError) -> Bool {
        var request: Etcd.RangeRequest = .keys(.prefix(prefix))
        request.minModRevision = known.revision + 1
        request.limit = 1
        request.keysOnly = true
        let newer: Etcd.RangeResponse
        do { newer = try await client.range(request) } catch { throw ConsulError(store: error) }
        return newer.kvs.isEmpty && newer.count == known.keyCount
    }
}
