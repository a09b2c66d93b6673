import EtcdMessages
import EtcdWire
import MartletHTTP2

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// The parameters of a watch.
public struct WatchOptions: Equatable, Sendable {
    /// The keys to watch.
    public var range: KeyRange
    /// The first revision to deliver; 0 delivers only future changes.
    public var startRevision: Int64 = 0
    /// Whether events include the key's previous value.
    public var previousValues = false
    /// Whether an idle watch receives its current revision about every ten minutes.
    public var progressNotifications = false

    /// Creates options that watch future changes of a range.
    public init(_ range: KeyRange) {
        self.range = range
    }
}

/// An element of a `Watch`.
public enum WatchUpdate: Equatable, Sendable {
    /// The watch was created on a server, initially or after an interruption.
    case established(endpoint: Endpoint, revision: Int64)
    /// Changes, in order. A revision is never split across updates. `revision` is the server's,
    /// which can be ahead of changes that are still to come.
    case events([Etcd.Event], revision: Int64)
    /// All changes up to this revision have been delivered.
    case progress(revision: Int64)
    /// The connection or the server failed. The watch resumes at another endpoint without a gap.
    case interrupted(KVClientError)
    /// The next changes are unavailable: the history before this revision was compacted, or the
    /// cluster was rebuilt and its revisions restarted (see `Watch.rebuilt`). Read the current
    /// state, then call `restart` with the revision of that read plus one. Until then, `next` throws.
    case compacted(revision: Int64)
}

/// A stream of changes that survives connection and server failures.
///
/// It records the revision after the last one that it has delivered. After a failure, it resumes
/// there at the next endpoint, so no change is lost or repeated. It asks for a member that has a
/// leader, and leaves a silent one, because either could otherwise withhold changes indefinitely.
/// Revisions mean nothing in a restored or rebuilt cluster, so the watch reports one as `compacted`,
/// and the caller reads the state again.
public actor Watch {
    private let client: KVClient
    private var options: WatchOptions
    private var resumption: WatchResumption
    private var stream: GRPCClientStream?
    private var endpointIndex = 0
    private var connection: GRPCClientConnection?
    private var openedAt: ContinuousClock.Instant = .now
    private var backoff = Backoff()
    /// True from an interruption until the watch is established again. Only the first failure is
    /// reported.
    private var isInterrupted = false
    private var needsPause = false
    /// Once for each time that the watch was established.
    private var mayRenewCredentials: Bool = false
    /// What `next` throws until a restart, after a cancellation or a compaction.
    private var end: KVClientError?
    /// Rises with each `restart` and `cancel`, which outdate what a suspended `next` waits for.
    private var generation: Int = 0
    /// Opens when the task that is reading has its update.
    private var turn: Latch?
    /// Set if the last `compacted` update was caused by a rebuilt cluster. All cached keys are then
    /// invalid, even if the revisions look plausible.
    public private(set) var rebuilt: KVClientError?

    init(_ client: KVClient, _ options: WatchOptions) {
        self.client = client
        self.options = options
        resumption = WatchResumption(startRevision: options.startRevision)
    }

    /// Returns the next update. Throws if the server rejects the watch or the task is cancelled.
    public func next() async throws(KVClientError) -> WatchUpdate {
        while let turn {
            await turn.wait()
            if Task.isCancelled { throw .cancelledByCaller }
        }
        turn = Latch()
        defer { turn.take()?.open() }
        while !Task.isCancelled {
            if let end { throw end }
            let started = generation
            do throws(KVClientError) {
                if let update = try await advance() { return update }
            } catch {
                closeStream()
                guard started == generation, !Task.isCancelled else { continue }
                if let update = try recover(from: error) { return update }
            }
        }
        closeStream()
        throw .cancelledByCaller
    }

    /// Opens the stream, or handles one response.
    private func advance() async throws(KVClientError) -> WatchUpdate? {
        let started = generation
        guard let stream else {
            let opened = try await open()
            if started == generation { self.stream = opened } else { opened.cancel() }
            return nil
        }
        let response = try await receive(stream)
        let cluster: UInt64 = response.header.clusterID
        if let refusal = client.refusal(of: cluster, at: endpointIndex) { throw refusal }
        if response.created, cluster != 0, let connection {
            client.pool.record(cluster: cluster, at: endpointIndex, on: connection)
        }
        // A member that has lost its quorum still creates watches, until it notices.
        client.pool.served(
            by: cluster, at: endpointIndex, provesQuorum: !response.events.isEmpty, sentAt: openedAt
        )
        let newest = try await newestHeader(ifInDoubtOf: response)
        guard started == generation else { return nil }
        if response.created, isInterrupted { client.pool.prefer(endpointIndex) }
        if let newest, let update = takeRebuilt(newest) { return update }
        // A restored cluster may first reject the old token, which must not hide its new ID.
        if !response.canceled { resumption.seen.add(newest ?? response.header) }
        return try take(response)
    }

    /// Prepares the next attempt, and returns the interruption if it is news.
    private func recover(from error: KVClientError) throws(KVClientError) -> WatchUpdate? {
        // The credentials may have been rotated. Opening the watch again renews them.
        if error.isDenial, mayRenewCredentials {
            mayRenewCredentials = false
            _ = client.pool.renewCertificate(endpointIndex, usedAt: .now)
            return nil
        }
        let hasUser: Bool = client.pool.credentials.current.user != nil
        let mayLogInAgain: Bool = hasUser && error.requiresLogin
        guard error.isRetryable || mayLogInAgain else {
            throw client.explain(error, needs: RequiredPermissions.describe("read", options.range))
        }
        client.pool.avoid(endpointIndex)
        guard isInterrupted else {
            isInterrupted = true
            return .interrupted(error)
        }
        needsPause = true
        return nil
    }

    /// Restarts the watch at a revision, after the caller has read the state again.
    public func restart(from revision: Int64) {
        closeStream()
        generation += 1
        end = nil
        let seen = rebuilt == nil ? resumption.seen : SeenCluster()
        resumption = WatchResumption(startRevision: revision)
        resumption.seen = seen
        rebuilt = nil
    }

    /// Requests a `progress` update. A server ignores this while the watch is still catching up.
    public func requestProgress() async {
        var request = Etcdserverpb_WatchRequest()
        request.requestUnion = .progressRequest(Etcdserverpb_WatchProgressRequest())
        // `next` detects a closed stream.
        try? await stream?.send(KVClient.encode(request))
    }

    /// Ends the watch; a pending `next` throws.
    public func cancel() {
        closeStream()
        generation += 1
        end = .cancelledByCaller
    }

    private func closeStream() { stream.take()?.cancel() }

    private func open() async throws(KVClientError) -> GRPCClientStream {
        if needsPause {
            needsPause = false
            try await DedicatedExecutor.sleep(for: backoff.next())
        }
        let user = try await chooseEndpoint()
        let connection = try await client.pool.connection(endpointIndex)
        self.connection = connection
        openedAt = .now
        var head = GRPCRequest(
            path: RPCMethod.watch.path, metadata: [("hasleader", "true")] + user)
        head.endsOnSilence = true
        let opened = connection.openStream(head)
        var create = Etcdserverpb_WatchCreateRequest()
        create.key = Data(options.range.start)
        create.rangeEnd = Data(options.range.end)
        create.startRevision = resumption.nextRevision
        create.prevKv = options.previousValues
        create.progressNotify = options.progressNotifications
        var request = Etcdserverpb_WatchRequest()
        request.requestUnion = .createRequest(create)
        do throws(GRPCCallError) {
            try await opened.send(KVClient.encode(request))
        } catch {
            throw failure(error)
        }
        return opened
    }

    /// Returns the metadata that authenticates the stream there.
    private func chooseEndpoint() async throws(KVClientError) -> [(name: String, value: String)] {
        endpointIndex = client.pool.preferred
        do throws(KVClientError) {
            return try await client.streamMetadata(at: endpointIndex, reading: options.range.start)
        } catch {
            guard !error.isRetryable, !client.pool.isInCluster(endpointIndex) else { throw error }
        }
        // The rejection may be another cluster's. A request fails over to the client's own.
        do throws(KVClientError) {
            _ = try await client.memberList(linearizable: false)
        } catch {
            // The client's own cluster may merely be restarting.
            let hasWaited: Bool = client.pool.affinity.withLock { $0.hasWaited(now: .now) }
            guard error.isLoginFailure, !hasWaited else { throw error }
            throw KVClientError(
                .unreachable, endpoint: error.endpoint, cause: error.cause, remedy: error.remedy)
        }
        endpointIndex = client.pool.preferred
        return try await client.streamMetadata(at: endpointIndex, reading: options.range.start)
    }

    private func receive(
        _ stream: GRPCClientStream
    ) async throws(KVClientError) -> Etcdserverpb_WatchResponse {
        let message: [UInt8]?
        do throws(GRPCCallError) {
            message = try await stream.receive()
        } catch {
            throw failure(error)
        }
        guard let message else {
            throw KVClientError(
                .unreachable, endpoint: endpoint.description, cause: "the server ended the watch")
        }
        return try KVClient.decode(message, endpoint: endpoint)
    }

    /// Detects a rebuilt cluster, on which a watch of future revisions would wait silently. A
    /// lagging member looks the same at first, so a linearizable read decides. After a failure,
    /// that read also shows whether the outage is over, even if the client does nothing but watch.
    private func newestHeader(
        ifInDoubtOf response: Etcdserverpb_WatchResponse
    ) async throws(KVClientError) -> Etcd.ResponseHeader? {
        guard response.created, !response.canceled else { return nil }
        let isFailing: Bool = client.pool.affinity.withLock { $0.isFailing }
        guard isFailing || !resumption.seen.admits(response.header) else { return nil }
        return try await client.range(.keys(.key(options.range.start))).header
    }

    private func takeRebuilt(_ newest: Etcd.ResponseHeader) -> WatchUpdate? {
        guard let reason = resumption.seen.contradiction(newest) else { return nil }
        endUntilRestart()
        isInterrupted = false
        rebuilt = KVClientError(
            .refused(.outOfRange), endpoint: endpoint.description,
            cause: "the cluster was rebuilt: \(reason)")
        return .compacted(revision: newest.revision + 1)
    }

    /// Asking for the same revision again would get the same answer, without a pause.
    private func endUntilRestart() {
        closeStream()
        end = KVClientError(
            .refused(.outOfRange), endpoint: endpoint.description,
            cause: EtcdError.compacted.message,
            remedy: "read the current state and call restart(from:), or use follow")
    }

    /// Returns the update for a response, if there is one.
    private func take(_ response: Etcdserverpb_WatchResponse) throws(KVClientError) -> WatchUpdate?
    {
        switch resumption.take(response) {
        case .established(let revision):
            isInterrupted = false
            mayRenewCredentials = true
            backoff = Backoff()
            return .established(endpoint: endpoint, revision: revision)
        case .deliver(let update): return update
        case .nothing: return nil
        case .ended(let update):
            endUntilRestart()
            return update
        case .refused(let reason):
            let error = EtcdError(watchReason: reason)
            throw KVClientError(
                .refused(error?.code ?? .canceled), endpoint: endpoint.description,
                cause: error?.message ?? (reason.isEmpty ? "the server ended the watch" : reason))
        }
    }

    private var endpoint: Endpoint { client.endpoints[endpointIndex] }

    private func failure(_ error: GRPCCallError) -> KVClientError {
        if let connection { client.pool.discard(connection, endpointIndex, after: error) }
        return FailedAttempt(error, effect: .reads, endpoint: endpoint.description).cause
    }
}

/// The cluster ID, term and revision seen in responses. Within one cluster, the ID is constant and
/// the other two never decrease.
struct SeenCluster: Equatable {
    private var id: UInt64 = 0
    private var term: UInt64 = 0
    private var revision: Int64 = 0

    mutating func add(_ header: Etcd.ResponseHeader) {
        id = header.clusterID
        term = max(term, header.raftTerm)
        revision = max(revision, header.revision)
    }

    /// False if the response comes from another cluster or from a lagging member.
    func admits(_ header: Etcd.ResponseHeader) -> Bool { contradiction(header) == nil }

    /// Explains why a linearizable response cannot come from the same cluster; nil if it can.
    func contradiction(_ newest: Etcd.ResponseHeader) -> String? {
        if id != 0, newest.clusterID != id {
            return "its ID is \(String(newest.clusterID, radix: 16)) and was "
                + String(id, radix: 16)
        }
        if newest.revision < revision {
            return "its revision is \(newest.revision) and was \(revision)"
        }
        if newest.raftTerm < term { return "its term is \(newest.raftTerm) and was \(term)" }
        return nil
    }
}

/// The position of a watch in the revision history, updated from responses. Performs no I/O.
struct WatchResumption: Equatable {
    /// The action that a response requires.
    enum Step: Equatable {
        case established(revision: Int64)
        case deliver(WatchUpdate)
        case nothing
        case ended(WatchUpdate)
        case refused(String)
    }

    /// The revision to resume from; 0 until the server has fixed the start of a watch of future
    /// changes.
    private(set) var nextRevision: Int64
    /// The cluster that `nextRevision` refers to.
    var seen = SeenCluster()

    init(startRevision: Int64) {
        nextRevision = startRevision
    }

    mutating func take(_ response: Etcdserverpb_WatchResponse) -> Step {
        if response.canceled {
            guard response.compactRevision > 0 else { return .refused(response.cancelReason) }
            return .ended(.compacted(revision: response.compactRevision))
        }
        if response.created {
            // A watch of future changes starts after the response's revision. Record that position,
            // so that an interruption cannot lose the next change.
            if nextRevision == 0 { nextRevision = response.header.revision + 1 }
            return .established(revision: response.header.revision)
        }
        guard let last = response.events.last else {
            // A progress notification. A lagging member can report a revision that was already
            // delivered.
            guard response.header.revision >= nextRevision else { return .nothing }
            nextRevision = response.header.revision + 1
            return .deliver(.progress(revision: response.header.revision))
        }
        nextRevision = max(nextRevision, last.kv.modRevision + 1)
        return .deliver(.events(response.events, revision: response.header.revision))
    }
}

extension KVClient {
    /// Creates a watch. It connects on the first call of `next`.
    public func watch(_ options: WatchOptions) -> Watch {
        Watch(self, options)
    }
}
