import EtcdWire
import KVClient
import Synchronization

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// One watch of the rollouts, for a subscriber that follows many ranges. Each range gets the keys of
/// the rollouts that overlap it. The watch runs while any range is followed.
package final class RolloutFeed: Sendable {
    private struct State {
        var watch: (id: UInt64, task: Task<Void, Never>)?
        /// Nil until they have been read.
        var pairs: [Data: Etcd.KeyValue]?
        var revision: Int64 = 0
        var interruption: KVClientError?
        var readers: [UInt64: (range: KeyRange, queue: AsyncStream<RangeUpdate>.Continuation)] = [:]
        var lastID: UInt64 = 0
    }

    private let everything: SubscriberRange
    private let state: Mutex<State> = Mutex(State())

    /// - Parameter rolloutsDenied: called if the client may not read rollouts.
    package init(
        _ client: KVClient, for subscriber: Subscriber,
        rolloutsDenied: @escaping @Sendable (KVClientError) -> Void
    ) {
        everything = client.follow(.prefix([]), as: subscriber, rolloutsDenied: rolloutsDenied)
    }

    /// Like `KVClient.follow(_:as:)`, with this feed's watch of the rollouts.
    package func follow(_ range: KeyRange, reports: SubscriberStatusReporter) -> SubscriberRange {
        var followed: SubscriberRange = everything.client.follow(
            range, as: everything.subscriber, reports: reports)
        followed.feed = self
        return followed
    }

    /// The current state, followed by its changes.
    func updates(for range: KeyRange) -> AsyncStream<RangeUpdate> {
        let (updates, queue) = AsyncStream<RangeUpdate>.makeStream()
        let id: UInt64 = state.withLock { state in
            state.lastID += 1
            let id: UInt64 = state.lastID
            state.readers[id] = (range, queue)
            if let pairs = state.pairs?.values.filter({ Self.concerns($0.key, range) }) {
                queue.yield(.state(pairs, revision: state.revision))
            }
            if let error = state.interruption { queue.yield(.interrupted(error)) }
            if state.watch == nil {
                let task = Task {
                    await SubscriberWatches.followRollouts(everything) { distribute($0, of: id) }
                }
                state.watch = (id, task)
            }
            return id
        }
        queue.onTermination = { [self] _ in remove(id) }
        return updates
    }

    private func remove(_ reader: UInt64) {
        let unused: Task<Void, Never>? = state.withLock { state in
            state.readers[reader] = nil
            guard state.readers.isEmpty else { return nil }
            return exchange(&state, with: State(lastID: state.lastID)).watch?.task
        }
        unused?.cancel()
    }

    private func distribute(_ update: RangeUpdate, of watch: UInt64) {
        state.withLock { state in
            guard state.watch?.id == watch else { return }
            state.interruption = nil
            switch update {
            case .state(let pairs, let revision):
                state.pairs = Dictionary(pairs.map { ($0.key, $0) }) { $1 }
                state.revision = revision
            case .changes(let events, let revision):
                for event in events {
                    state.pairs?[event.kv.key] = event.type == .put ? event.kv : nil
                }
                state.revision = revision
            case .interrupted(let error): state.interruption = error
            case .resumed: break
            }
            for (range, queue) in state.readers.values {
                if let part = Self.part(of: update, for: range) { queue.yield(part) }
            }
        }
    }

    private static func part(of update: RangeUpdate, for range: KeyRange) -> RangeUpdate? {
        switch update {
        case .state(let pairs, let revision):
            return .state(pairs.filter { concerns($0.key, range) }, revision: revision)
        case .changes(let events, let revision):
            let own: [Etcd.Event] = events.filter { concerns($0.kv.key, range) }
            return own.isEmpty ? nil : .changes(own, revision: revision)
        case .interrupted, .resumed: return update
        }
    }

    private static func concerns(_ key: Data, _ range: KeyRange) -> Bool {
        switch Rollout.Place(key) {
        case .value(let target): range.contains(target)
        case .record(let prefix), .refusal(let prefix, _):
            range.contains(prefix) || range.start.starts(with: prefix)
        case nil: false
        }
    }
}
