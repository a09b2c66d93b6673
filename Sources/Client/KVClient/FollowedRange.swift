/// An element of a `FollowedRange`.
public enum RangeUpdate: Equatable, Sendable {
    /// The current contents of the range. This comes first, and again whenever individual changes
    /// are unavailable because the history was compacted or the cluster was rebuilt.
    case state([Etcd.KeyValue], revision: Int64)
    /// The changes since the last update, in order. A revision is never split across updates.
    /// With them, the consumer has the contents of the range at `revision`.
    case changes([Etcd.Event], revision: Int64)
    /// The member has failed, so the known state may be stale. The client keeps retrying.
    case interrupted(KVClientError)
    /// The connection is restored, and no change was missed.
    case resumed
}

/// The contents of a key range, followed by its changes: `for try await update in
/// client.follow(.prefix("config/"))`.
///
/// The sequence survives connection and server failures, and leaves a member that is frozen, cut
/// off or behind. It ends when its task is cancelled, and throws errors that a retry cannot fix,
/// such as a missing permission.
public struct FollowedRange: AsyncSequence, Sendable {
    /// What the updates do not tell.
    package enum Notice: Sendable {
        case resumed(at: Endpoint)
        case progress(revision: Int64)
        /// A state follows, because the history before this revision is gone.
        case compacted(revision: Int64)
        /// A state follows, because this is another cluster.
        case rebuilt(KVClientError)
    }

    private let client: KVClient
    private let options: WatchOptions
    private let startsWithState: Bool
    private let readsPairs: Bool
    private let observe: @Sendable (Notice) throws(KVClientError) -> Void

    /// - Parameters:
    ///   - startsWithState: false to start with the changes at the options' revision.
    ///   - readsPairs: false for a consumer that reads what it needs itself. A state is then empty,
    ///     and means that anything may have changed.
    ///   - observe: ends the sequence if it throws an error that is not retryable.
    package init(
        _ client: KVClient, _ options: WatchOptions, startsWithState: Bool = true,
        readsPairs: Bool = true,
        observe: @escaping @Sendable (Notice) throws(KVClientError) -> Void = { _ in }
    ) {
        self.client = client
        self.options = options
        self.startsWithState = startsWithState
        self.readsPairs = readsPairs
        self.observe = observe
    }

    private func read() async throws(KVClientError) -> (pairs: [Etcd.KeyValue], revision: Int64) {
        if readsPairs { return try await client.state(of: options.range) }
        var request: Etcd.RangeRequest = .keys(options.range)
        request.countOnly = true
        return ([], try await client.range(request).header.revision)
    }

    /// One consumer's position in the sequence.
    public struct Iterator: AsyncIteratorProtocol, Sendable {
        private let followed: FollowedRange
        /// Nil while the state must be read.
        private var watch: Watch?
        private var isInterrupted = false
        private var backoff = Backoff()

        fileprivate init(_ followed: FollowedRange) {
            self.followed = followed
            if !followed.startsWithState { watch = followed.client.watch(followed.options) }
        }

        /// The next update; nil if the task is cancelled.
        public mutating func next() async throws(KVClientError) -> RangeUpdate? {
            while !Task.isCancelled {
                do throws(KVClientError) {
                    if let update = try await take() { return update }
                } catch {
                    if Task.isCancelled { return nil }
                    guard error.isRetryable else { throw error }
                    if !isInterrupted {
                        isInterrupted = true
                        return .interrupted(error)
                    }
                    try? await DedicatedExecutor.sleep(for: backoff.next())
                }
            }
            return nil
        }

        private mutating func take() async throws(KVClientError) -> RangeUpdate? {
            guard let watch else {
                let state = try await followed.read()
                var options: WatchOptions = followed.options
                options.startRevision = state.revision + 1
                watch = followed.client.watch(options)
                isInterrupted = false
                backoff = Backoff()
                return .state(state.pairs, revision: state.revision)
            }
            switch try await watch.next() {
            case .events(let events, let serverRevision):
                // etcd sends a backlog in parts, each with its newest revision. Only a consumer
                // without a state, which prints responses as etcdctl does, wants that one.
                let reached = followed.startsWithState ? events.last?.kv.modRevision : nil
                return .changes(events, revision: reached ?? serverRevision)
            case .interrupted(let error):
                isInterrupted = true
                return .interrupted(error)
            case .established(let endpoint, _):
                guard isInterrupted else { return nil }
                isInterrupted = false
                try followed.observe(.resumed(at: endpoint))
                return .resumed
            case .progress(let revision): try followed.observe(.progress(revision: revision))
            case .compacted(let revision):
                self.watch = nil
                let rebuilt: KVClientError? = await watch.rebuilt
                try followed.observe(rebuilt.map(Notice.rebuilt) ?? .compacted(revision: revision))
            }
            return nil
        }
    }

    /// Starts following the range.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }
}

extension KVClient {
    /// Returns the current contents of a range, followed by its changes.
    public func follow(_ range: KeyRange) -> FollowedRange {
        FollowedRange(self, WatchOptions(range))
    }
}
