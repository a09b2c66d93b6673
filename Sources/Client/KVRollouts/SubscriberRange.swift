import EtcdWire
import KVClient

/// Like `FollowedRange`, but with the staged values of the rollouts that target a subscriber.
///
/// It combines one watch of the stable values with one of the rollouts, and either can be ahead.
/// The first state waits for both, so a targeted subscriber does not start with the wrong values.
/// When a rollout ends, the stable values are read again before the next update. Otherwise a
/// promotion could briefly return the subscriber to the old values. If all stable keys are deleted
/// during a rollout, a targeted subscriber is interrupted until one returns, or the rollout ends.
public struct SubscriberRange: AsyncSequence, Sendable {
    let client: KVClient
    let range: KeyRange
    let subscriber: Subscriber
    /// Records which rollouts supplied the delivered values.
    let reports: SubscriberStatusReporter?
    /// Called if the client has no permission to read rollouts, and so sees only stable values.
    let rolloutsDenied: @Sendable (KVClientError) -> Void
    /// Whether a write of an equal value is an update, so that it repeats a failed validation.
    package var deliversRewrites: Bool = false
    /// Replaces the range's own watch of the rollouts.
    var feed: RolloutFeed?

    /// Starts following the range.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }

    /// One consumer's position in the sequence.
    public struct Iterator: AsyncIteratorProtocol {
        private let followed: SubscriberRange
        private let watches: SubscriberWatches
        private var view: SubscriberView
        private var hasStable = false
        private var hasRollouts = false
        private var hasDeliveredState = false
        /// Whether the stable values must be read again before the next update.
        private var needsReading = false
        private var interrupted: Set<SubscriberWatches.Origin> = []
        /// Whether the consumer has been told of an interruption, and not yet of its end.
        private var isInterrupted: Bool = false
        /// Whether changes are held back because of an `EmptiedRange`.
        private var isEmptied: Bool = false
        /// A revision at which the range is known to have had no keys.
        private var emptyAt: Int64?

        fileprivate init(_ followed: SubscriberRange) {
            self.followed = followed
            watches = SubscriberWatches(followed)
            view = SubscriberView(followed.subscriber, followed.range)
        }

        /// The next update; nil if the task is cancelled.
        public mutating func next() async throws(KVClientError) -> RangeUpdate? {
            while !Task.isCancelled {
                // `resumed` means that the consumer is up to date, so it follows the changes that
                // were missed during the interruption.
                let isCurrent: Bool = interrupted.isEmpty && !needsReading && !isEmptied
                if isInterrupted, isCurrent, hasDeliveredState {
                    isInterrupted = false
                    return .resumed
                }
                let failure: KVClientError?
                if needsReading {
                    failure = try await readStable()
                } else {
                    guard let update = await watches.next() else { return nil }
                    failure = try take(update)
                }
                if let failure, !isInterrupted {
                    isInterrupted = true
                    return .interrupted(failure)
                }
                guard hasStable, hasRollouts, !needsReading else { continue }
                if let interruption = await checkForEmptiedRange() { return interruption }
                guard !isEmptied, !needsReading else { continue }
                if let delivered = await nextViewUpdate() { return delivered }
            }
            return nil
        }

        /// Returns an interruption if the range has just been emptied.
        private mutating func checkForEmptiedRange() async -> RangeUpdate? {
            guard let isEmptiedNow = try? await hasLostStableValues() else {
                // That read reports the error, if it lasts.
                needsReading = true
                return nil
            }
            guard isEmptiedNow != isEmptied else { return nil }
            isEmptied = isEmptiedNow
            await followed.reports?.recordEmptiedRange(isEmptied)
            isInterrupted = true
            return isEmptied ? .interrupted(EmptiedRange.interruption) : nil
        }

        private mutating func hasLostStableValues() async throws(KVClientError) -> Bool {
            guard let stagedAt = view.stagedAloneSince, stagedAt != emptyAt else { return false }
            if view.hadStableValues { return true }
            let hadKeys: Bool = try await EmptiedRange.hadKeys(
                followed.range, at: stagedAt, followed.client)
            if !hadKeys { emptyAt = stagedAt }
            return hadKeys
        }

        /// Applies an update from one of the two watches. Returns the cause of an interruption.
        private mutating func take(_ update: SubscriberWatches.Update) throws(KVClientError)
            -> KVClientError?
        {
            interrupted.remove(update.origin)
            switch (update.origin, update.content) {
            case (let origin, .interrupted(let error)):
                guard error.isRetryable else { throw error }
                interrupted.insert(origin)
                return error
            case (_, .resumed): break
            case (.stable, .state(let pairs, let revision)):
                view.replaceStable(with: pairs, revision: revision)
                hasStable = true
            case (.stable, .changes(let events, _)): view.applyStable(events)
            case (.rollouts, .state(let pairs, _)):
                // A known rollout may have ended before this state was read.
                needsReading = needsReading || view.hasRollouts
                view.replaceRollouts(with: pairs)
                hasRollouts = true
            case (.rollouts, .changes(let events, _)):
                if view.applyRollouts(events) { needsReading = true }
            }
            return nil
        }

        /// Returns the changes to the subscriber's view, if there are any.
        private mutating func nextViewUpdate() async -> RangeUpdate? {
            await followed.reports?.recordChanges(view.stagedChanges)
            guard hasDeliveredState else {
                // The consumer treats a state as up to date, so both watches must be running.
                guard interrupted.isEmpty else { return nil }
                hasDeliveredState = true
                isInterrupted = false
                let pairs = view.all()
                await followed.reports?.recordRange(followed.range)
                await followed.reports?.recordStaged(view.stagedKeys)
                await followed.reports?.recordDelivery(
                    view.newestRevision, rollouts: view.visibleRollouts, hasChanges: true)
                return .state(pairs, revision: view.newestRevision)
            }
            let events = view.takeChanges(withRewrites: followed.deliversRewrites)
            if !events.isEmpty { await followed.reports?.recordStaged(view.stagedKeys) }
            await followed.reports?.recordDelivery(
                view.newestRevision, rollouts: view.visibleRollouts, hasChanges: !events.isEmpty)
            return events.isEmpty ? nil : .changes(events, revision: view.newestRevision)
        }

        /// Reads the current stable values, which include the result of every rollout seen to end.
        /// Returns the cause of a transient failure.
        private mutating func readStable() async throws(KVClientError) -> KVClientError? {
            do throws(KVClientError) {
                let state = try await followed.client.state(of: followed.range)
                view.replaceStable(with: state.pairs, revision: state.revision)
            } catch {
                guard !Task.isCancelled else { return nil }
                guard error.isRetryable else { throw error }
                try? await Task.sleep(for: .seconds(1))
                return error
            }
            needsReading = false
            return nil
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
