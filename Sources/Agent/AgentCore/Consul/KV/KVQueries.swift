import EtcdWire
import KVClient
import KVRollouts
import Logging

/// Serves KV reads from the store, and holds their blocking queries.
///
/// A few watches over all exposed keys wake the queries, however many of them there are.
actor KVQueries {
    struct Reading: Sendable {
        let snapshot: KVSnapshot
        var index: Int64
        /// Taken before the read, so that no later change is missed.
        fileprivate let nextChange: ChangeSignal
    }

    private typealias Read = Task<Result<Reading, KVClientError>, Never>

    /// Without a watch, for lack of permission, queries poll at this interval.
    private static let retryInterval: Duration = .seconds(10)
    private static let rollouts: KeyRange = .prefix(ReservedKeys.rollouts)

    private let store: KVStore
    private let log: Logger
    /// The identity whose staged values are served; nil for the stable values.
    private let subscriber: Subscriber?
    private let subscriptions: KVSubscriptions?
    private var index: KVIndex
    private var signals: ChangeSignals<KVSelection> = ChangeSignals()
    /// Reads in flight that queries woken by the same change share.
    private var reads: [KVSelection: (after: ChangeSignal, task: Read)] = [:]

    init(_ store: KVStore, as subscriber: Subscriber?, log: Logger) {
        self.subscriber = subscriber
        subscriptions = subscriber.map { KVSubscriptions(store.client, as: $0, log: log) }
        index = KVIndex(servesRollouts: subscriber != nil)
        self.store = store
        self.log = log
    }

    func query(
        _ selection: KVSelection, _ options: BlockingOptions
    ) async throws(KVClientError) -> Reading {
        var reading = try await read(selection)
        // An index that is ahead of the store comes from another cluster.
        while options.index <= reading.snapshot.revision {
            if subscriber != nil, reading.index < options.index {
                reading.index = index.raise(to: reading.snapshot, selection)
            }
            guard reading.index <= options.index, options.mayWait else {
                reading.index = max(reading.index, options.index)
                break
            }
            await wait(after: reading, selection, options)
            guard !Task.isCancelled else { continue }
            let signal = reading.nextChange
            reading = try await signal.hasFired ? read(selection, after: signal) : read(selection)
        }
        return reading
    }

    private func wait(
        after reading: Reading, _ selection: KVSelection, _ options: BlockingOptions
    ) async {
        let wait: @Sendable () async -> Void = {
            await reading.nextChange.wait(until: options.deadline)
        }
        // An operator would wait in vain for a client to apply a staged key that is hidden from it.
        guard let subscriptions,
            selection.kind == .key
                || selection.kind == .tree && store.exposed.containsAll(under: selection.key)
        else { return await wait() }
        await subscriptions.whileWaiting(
            on: selection, having: reading.snapshot, index: reading.index, wait)
    }

    private func read(_ selection: KVSelection) async throws(KVClientError) -> Reading {
        index.note(selection)
        let nextChange = signals.next(selection)
        var snapshot = try await store.read(selection)
        if let subscriber {
            snapshot.overlay(
                try await store.stagedValues(selection, as: subscriber, revision: snapshot.revision)
            )
        }
        return Reading(
            snapshot: snapshot, index: index.index(of: snapshot, selection), nextChange: nextChange)
    }

    private func read(
        _ selection: KVSelection, after signal: ChangeSignal
    ) async throws(KVClientError) -> Reading {
        if let shared = reads[selection], shared.after === signal {
            return try await shared.task.value.get()
        }
        let task = Read {
            defer { if reads[selection]?.after === signal { reads[selection] = nil } }
            do throws(KVClientError) {
                return .success(try await read(selection))
            } catch {
                return .failure(error)
            }
        }
        reads[selection] = (signal, task)
        return try await task.value.get()
    }

    /// Runs until the task is cancelled.
    func watch() async {
        await withTaskGroup { group in
            for interval in store.exposed.intervals(under: []) {
                group.addTask { await self.watch(interval.range) }
            }
            if let subscriptions {
                group.addTask { await self.watch(Self.rollouts) }
                group.addTask { await subscriptions.run() }
            }
        }
    }

    private func watch(_ range: KeyRange) async {
        while !Task.isCancelled {
            let watch = store.client.watch(WatchOptions(range))
            do throws(KVClientError) {
                try await follow(watch)
            } catch {
                if !Task.isCancelled {
                    let effect: String =
                        range == Self.rollouts
                        ? "rollouts, so KV queries may get only stable values"
                        : "keys, so blocking KV queries fall back to polling"
                    log.error("cannot watch \(effect): \(error)")
                }
                signals.fireAll()
                try? await Task.sleep(for: Self.retryInterval)
            }
            await watch.cancel()
        }
    }

    /// A change of a rollout moves no index by itself: it may not select this node.
    private func wake(for key: [UInt8], at revision: Int64) {
        switch Rollout.Place(key) {
        case .record(let prefix), .refusal(let prefix, _):
            signals.fireAll { $0.key.starts(with: prefix) || prefix.starts(with: $0.key) }
        case .value(let target):
            for selection in index.selections(containing: target) { signals.fire(selection) }
        case nil:
            for selection in index.changed(key, at: revision) { signals.fire(selection) }
        }
    }

    /// Returns when the watch's revision has been compacted.
    private func follow(_ watch: Watch) async throws(KVClientError) {
        var isEstablished = false
        while true {
            switch try await watch.next() {
            case .established where !isEstablished:
                // Changes before the watch was established may have been missed.
                isEstablished = true
                index.reset()
                signals.fireAll()
            case .events(let events, _):
                for event in events { wake(for: Array(event.kv.key), at: event.kv.modRevision) }
            case .compacted: return
            case .established, .progress, .interrupted: break
            }
        }
    }
}
