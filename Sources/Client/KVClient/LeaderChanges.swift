/// The leader of an election: the current one, and again whenever the leader or its value changes.
/// An element is nil while there is no leader. Leaders that come and go between two elements are
/// skipped.
///
/// The sequence survives connection and server failures, and ends when its task is cancelled.
public struct LeaderChanges: AsyncSequence, Sendable {
    fileprivate let client: KVClient
    fileprivate let election: [UInt8]

    /// One reader's position.
    public struct Iterator: AsyncIteratorProtocol {
        private let client: KVClient
        private let candidates: KeyRange
        private var updates: FollowedRange.Iterator
        private var leader: Etcd.KeyValue?
        private var isFirst: Bool = true
        private var needsRead: Bool = false

        fileprivate init(_ changes: LeaderChanges) {
            client = changes.client
            candidates = KVClient.candidates(changes.election)
            updates = FollowedRange(client, WatchOptions(candidates), readsPairs: false)
                .makeAsyncIterator()
        }

        /// The next element; nil if the task is cancelled.
        public mutating func next() async throws(KVClientError) -> Etcd.KeyValue?? {
            var backoff = Backoff()
            while !Task.isCancelled {
                do throws(KVClientError) {
                    return .some(try await nextChange())
                } catch {
                    guard error.isRetryable || Task.isCancelled else { throw error }
                    try? await Task.sleep(for: backoff.next())
                }
            }
            return nil
        }

        /// Like `next`, but a failed read or a cancellation throws.
        nonisolated(nonsending) mutating func nextChange(
            onInterruption: (KVClientError) -> Void = { _ in }
        ) async throws(KVClientError) -> Etcd.KeyValue? {
            while true {
                if needsRead {
                    let first: Etcd.KeyValue? = try await client.firstCandidate(candidates).kvs
                        .first
                    let isNews: Bool = isFirst || first != leader
                    leader = first
                    needsRead = false
                    isFirst = false
                    if isNews { return leader }
                }
                switch try await updates.next() {
                case .state: needsRead = true
                // A candidate that queues behind a leader changes nothing.
                case .changes(let events, _):
                    needsRead = leader == nil || events.contains { $0.kv.key == leader?.key }
                case .interrupted(let error):
                    if isFirst { throw error }
                    onInterruption(error)
                case .resumed: break
                case nil: throw .cancelledByCaller
                }
            }
        }
    }

    /// Starts observing.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }
}

extension KVClient {
    /// Observes an election or a lock.
    public func leaderChanges(of election: some KVBytes) -> LeaderChanges {
        LeaderChanges(client: self, election: Array(election.kvBytes))
    }
}
