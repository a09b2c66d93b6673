import EtcdWire
import KVClient

/// Like `FollowedRange`, but with the staged values of the rollouts that target a subscriber.
public struct SubscriberRange: AsyncSequence, Sendable {
    fileprivate let client: KVClient
    fileprivate let range: KeyRange
    fileprivate let subscriber: Subscriber
    /// Records which rollouts supplied the delivered values.
    fileprivate let reports: SubscriberStatusReporter?
    /// Called if the client has no permission to read rollouts, and so sees only stable values.
    fileprivate let rolloutsDenied: @Sendable (KVClientError) -> Void

    /// Starts following the range.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }

    /// One consumer's position in the sequence.
    public struct Iterator: AsyncIteratorProtocol {
        private let followed: SubscriberRange
        private let sources: Sources
        private var updates: AsyncStream<Sources.Update>.Iterator
        private var view: SubscriberView
        private var hasStable = false
        private var hasRollouts = false
        private var hasDeliveredState = false
        /// Whether the stable values must be read again before the next update.
        private var needsReading = false
        private var interrupted: Set<Sources.Origin> = []

        fileprivate init(_ followed: SubscriberRange) {
            self.followed = followed
            let (stream, sources) = Sources.follow(followed)
            self.sources = sources
            updates = stream.makeAsyncIterator()
            view = SubscriberView(followed.subscriber, followed.range)
        }

        /// The next update; nil if the task is cancelled.
        public mutating func next() async throws(KVClientError) -> RangeUpdate? {
            while !Task.isCancelled {
                if needsReading {
                    if let interruption = try await readStable() { return interruption }
                } else {
                    guard let update = await updates.next() else { return nil }
                    if let delivered = try take(update) { return delivered }
                }
                guard hasStable, hasRollouts, !needsReading else { continue }
                if let delivered = await nextViewUpdate() { return delivered }
            }
            return nil
        }

        /// Applies an update from one of the two watches. Returns an interruption or resumption to
        /// deliver at once.
        private mutating func take(_ update: Sources.Update) throws(KVClientError) -> RangeUpdate? {
            switch (update.origin, update.content) {
            case (_, .failure(let error)): throw error
            case (let origin, .success(.interrupted(let error))):
                interrupted.insert(origin)
                return interrupted.count == 1 ? .interrupted(error) : nil
            case (let origin, .success(.resumed)): return resumed(origin)
            case (.stable, .success(.state(let pairs, let revision))):
                view.replaceStable(with: pairs, revision: revision)
                hasStable = true
                return resumed(.stable)
            case (.stable, .success(.changes(let events, let revision))):
                view.applyStable(events, revision: revision)
            case (.rollouts, .success(.state(let pairs, _))):
                // A known rollout may have ended before this state was read.
                needsReading = needsReading || view.hasRollouts
                view.replaceRollouts(with: pairs)
                hasRollouts = true
                return resumed(.rollouts)
            case (.rollouts, .success(.changes(let events, _))):
                if view.applyRollouts(events) { needsReading = true }
            }
            return nil
        }

        private mutating func resumed(_ origin: Sources.Origin) -> RangeUpdate? {
            interrupted.remove(origin) != nil && interrupted.isEmpty && hasDeliveredState
                ? .resumed : nil
        }

        /// Returns the changes to the subscriber's view, if there are any.
        private mutating func nextViewUpdate() async -> RangeUpdate? {
            guard hasDeliveredState else {
                hasDeliveredState = true
                let pairs = view.all()
                await followed.reports?.recordRange(followed.range)
                await followed.reports?.recordDelivery(
                    view.newestRevision, rollouts: view.visibleRollouts, hasChanges: true)
                return .state(pairs, revision: view.newestRevision)
            }
            let events = view.takeChanges()
            await followed.reports?.recordDelivery(
                view.newestRevision, rollouts: view.visibleRollouts, hasChanges: !events.isEmpty)
            return events.isEmpty ? nil : .changes(events, revision: view.newestRevision)
        }

        /// Reads the current stable values, which include the result of every rollout seen to end.
        private mutating func readStable() async throws(KVClientError) -> RangeUpdate? {
            do throws(KVClientError) {
                let state = try await followed.client.state(of: followed.range)
                view.replaceStable(with: state.pairs, revision: state.revision)
            } catch {
                guard error.isRetryable else { throw error }
                try? await Task.sleep(for: .seconds(1))
                return interrupted.insert(.stable).inserted && interrupted.count == 1
                    ? .interrupted(error) : nil
            }
            needsReading = false
            return resumed(.stable)
        }
    }
}

/// Runs the watches of the stable values and of the rollouts, until the last iterator is released.
private final class Sources: Sendable {
    enum Origin {
        case stable
        case rollouts
    }
    struct Update: Sendable {
        var origin: Origin
        var content: Result<RangeUpdate, KVClientError>
    }

    private let tasks: [Task<Void, Never>]

    private init(_ tasks: [Task<Void, Never>]) { self.tasks = tasks }

    deinit { for task in tasks { task.cancel() } }

    static func follow(_ followed: SubscriberRange) -> (AsyncStream<Update>, Sources) {
        let (stream, notices) = AsyncStream<Update>.makeStream()
        let ranges: [(Origin, KeyRange)] = [
            (.stable, followed.range), (.rollouts, .prefix(ReservedKeys.rollouts)),
        ]
        let tasks = ranges.map { origin, range in
            Task {
                while !Task.isCancelled {
                    do throws(KVClientError) {
                        try await forward(followed.client.follow(range), as: origin, notices)
                        return
                    } catch {
                        guard origin == .rollouts, error.kind == .refused(.permissionDenied) else {
                            notices.yield(Update(origin: origin, content: .failure(error)))
                            return
                        }
                        followed.rolloutsDenied(error)
                        let none = RangeUpdate.state([], revision: 0)
                        notices.yield(Update(origin: origin, content: .success(none)))
                        // Retry, because the permission may be granted later.
                        try? await Task.sleep(for: .seconds(60))
                    }
                }
            }
        }
        return (stream, Sources(tasks))
    }

    private static func forward(
        _ range: FollowedRange, as origin: Origin, _ notices: AsyncStream<Update>.Continuation
    ) async throws(KVClientError) {
        var iterator = range.makeAsyncIterator()
        while let update = try await iterator.next() {
            notices.yield(Update(origin: origin, content: .success(update)))
        }
    }
}

extension KVClient {
    /// Returns a range as a subscriber sees it during rollouts, followed by its changes.
    ///
    /// - Parameters:
    ///   - range: the keys to watch.
    ///   - subscriber: the identity that rollouts select.
    ///   - reports: the subscriber's status reporter; nil to report nothing.
    ///   - rolloutsDenied: called if the client may not read rollouts, and so sees only stable
    ///     values.
    public func follow(
        _ range: KeyRange, as subscriber: Subscriber, reports: SubscriberStatusReporter? = nil,
        rolloutsDenied: @escaping @Sendable (KVClientError) -> Void = { _ in }
    ) -> SubscriberRange {
        SubscriberRange(
            client: self, range: range, subscriber: subscriber, reports: reports,
            rolloutsDenied: rolloutsDenied)
    }

    /// Reads keys as a subscriber sees them. Without a subscriber, returns the stable values.
    public func values(
        of keys: [[UInt8]], as subscriber: Subscriber?
    ) async throws(KVClientError) -> [Etcd.KeyValue] {
        let own = keys.map(KeyRange.key)
        guard let subscriber else {
            return try await readTogether(own).responses.flatMap(\.responseRange.kvs)
        }
        var response: Etcd.TxnResponse
        do throws(KVClientError) {
            response = try await readTogether([.prefix(ReservedKeys.rollouts)] + own)
        } catch {
            // A client without permission to read rollouts sees the stable values.
            guard error.kind == .refused(.permissionDenied) else { throw error }
            return try await values(of: keys, as: nil)
        }
        var view = SubscriberView(subscriber, .prefix([]))
        view.replaceRollouts(with: response.responses.removeFirst().responseRange.kvs)
        view.replaceStable(
            with: response.responses.flatMap(\.responseRange.kvs),
            revision: response.header.revision)
        return view.all().filter { keys.contains([UInt8]($0.key)) }
    }
}
