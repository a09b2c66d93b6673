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
        private let election: [UInt8]
        /// Nil until the first read.
        private var watch: Watch?
        private var leader: Etcd.KeyValue?
        private var needsRead: Bool = true

        fileprivate init(_ changes: LeaderChanges) {
            (client, election) = (changes.client, changes.election)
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
        mutating func nextChange() async throws(KVClientError) -> Etcd.KeyValue? {
            let candidates = KVClient.candidates(election)
            while true {
                if let watch, !needsRead {
                    needsRead = try await concernsLeader(watch)
                    continue
                }
                let response = try await client.firstCandidate(candidates)
                let isNews = watch == nil || response.kvs.first != leader
                (leader, needsRead) = (response.kvs.first, false)
                if watch == nil {
                    var options = WatchOptions(candidates)
                    options.startRevision = response.header.revision + 1
                    watch = client.watch(options)
                }
                if isNews { return leader }
            }
        }

        /// Waits for the next watch update, and returns whether the leader may have changed.
        private func concernsLeader(_ watch: Watch) async throws(KVClientError) -> Bool {
            switch try await watch.next() {
            // A candidate that queues behind a leader changes nothing.
            case .events(let events, _):
                return leader == nil || events.contains { $0.kv.key == leader?.key }
            case .compacted(let revision):
                await watch.restart(from: revision)
                return true
            case .established, .progress, .interrupted: return false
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
