/// An element of a `FollowedRange`.
public enum RangeUpdate: Equatable, Sendable {
    /// The current contents of the range. This comes first, and again whenever individual changes
    /// are unavailable because the history was compacted or the cluster was rebuilt.
    case state([Etcd.KeyValue], revision: Int64)
    /// The changes since the last update, in order. A revision is never split across updates.
    case changes([Etcd.Event], revision: Int64)
    /// No endpoint is reachable, so the known state may be stale. The client keeps retrying.
    case interrupted(KVClientError)
    /// The connection is restored, and no change was missed.
    case resumed
}

/// The contents of a key range, followed by its changes: `for try await update in
/// client.follow(.prefix("config/"))`.
///
/// The sequence survives connection and server failures. It ends when its task is cancelled, and
/// throws errors that a retry cannot fix, such as a missing permission.
public struct FollowedRange: AsyncSequence, Sendable {
    fileprivate let client: KVClient
    fileprivate let range: KeyRange

    /// One consumer's position in the sequence.
    public struct Iterator: AsyncIteratorProtocol {

        private let client: KVClient
        private let range: KeyRange
        /// Nil until the initial state has been read.
        private var watch: Watch?
        private var isInterrupted = false
        private var backoff = Backoff()

        fileprivate init(_ followed: FollowedRange) {
            client = followed.client
            range = followed.range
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
                    try? await Task.sleep(for: backoff.next())
                }
            }
            return nil
        }

        private mutating func take() async throws(KVClientError) -> RangeUpdate? {
            guard let watch else {
                let state = try await client.state(of: range)
                var options = WatchOptions(range)
                options.startRevision = state.revision + 1
                watch = client.watch(options)
                isInterrupted = false
                backoff = Backoff()
                return .state(state.pairs, revision: state.revision)
            }
            switch try await watch.next() {
            case .events(let events, let revision): return .changes(events, revision: revision)
            case .interrupted(let error):
                isInterrupted = true
                return .interrupted(error)
            case .established where isInterrupted:
                isInterrupted = false
                return .resumed
            case .established, .progress: return nil
            case .compacted:
                await watch.cancel()
                self.watch = nil
                return nil
            }
        }

    }

    /// Starts following the range.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }
}

extension KVClient {
    /// Returns the current contents of a range, followed by its changes.
    public func follow(_ range: KeyRange) -> FollowedRange {
        FollowedRange(client: self, range: range)
    }
}
