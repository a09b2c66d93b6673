import EtcdWire
import KVClient
import KVRollouts
import Logging
import MartletConsulRecords
import NIOCore
import Synchronization

/// Serves reads of keys and sessions from the store, and holds their blocking queries.
///
/// A blocking query reads, waits for a watch event, and reads again. It takes its wake-up signal
/// before the read, so a change in between is not missed. Lock holders learn of a loss through
/// these queries, so a query also wakes when a holder's session or agent ends, which does not write
/// the locked key. Without `?stale`, it fails once the agent has lost contact with the leader. A
/// silent store would otherwise look like a lock that is still held.
actor KVQueries {
    struct Reading: Sendable {
        let snapshot: KVSnapshot
        var index: Int64
        /// Set if no leader has confirmed the read: an upper bound of its age.
        let staleness: TimeAmount?
        /// Taken before the read, so that no later change is missed.
        fileprivate let nextChange: ChangeSignal
    }

    private struct Query: Hashable {
        let selection: KVSelection
        let separator: [UInt8]
        let allowsStale: Bool
    }

    /// A read in flight, which queries woken by the same change share.
    private final class SharedRead: Sendable {
        let after: ChangeSignal?
        let finished = ChangeSignal()
        let result: Mutex<Result<Reading, ConsulError>?> = Mutex(nil)

        init(after: ChangeSignal?) { self.after = after }
    }

    /// Further reads wait in the agent, so that the probe never queues behind a crowd of them.
    private static let maxConcurrentReads: Int = 128
    private static let livenessIntervals: [ExposedKeys.Interval] = [
        ExposedKeys.Interval(prefix: ConsulKeys.sessions),
        ExposedKeys.Interval(prefix: ConsulKeys.agents),
    ]

    private let store: KVStore
    private let log: Logger
    private let probe: ContactProbe
    /// The identity whose staged values are served; nil for the stable values.
    private let subscriber: Subscriber?
    private let subscriptions: KVSubscriptions?
    private let watches: KVWatches
    private var index: KVIndex
    private var signals: ChangeSignals<KVSelection> = ChangeSignals()
    private var reads: [Query: SharedRead] = [:]
    private var readCount: Int = 0
    private var queuedReads: [CheckedContinuation<Void, Never>] = []
    /// The waiting queries, by the keys of the sessions and agents whose end changes their result.
    private var dependents: CountedIndex<[UInt8], KVSelection> = CountedIndex()
    /// Whether a query has been served without a leader since the last successful probe.
    private var hasServedStale: Bool = false
    /// The revision at which a session or an agent was last seen to end.
    private var lastEndRevision: Int64 = 0

    init(_ store: KVStore, as publisher: StatusPublisher?, probe: ContactProbe, log: Logger) {
        subscriber = publisher?.subscriber
        subscriptions = publisher.map { KVSubscriptions(store.client, $0, log: log) }
        index = KVIndex(servesRollouts: publisher != nil)
        watches = KVWatches(store.client, fallback: store.exposed.intervals(under: []), log: log)
        self.store = store
        self.probe = probe
        self.log = log
    }

    // MARK: - Queries

    func query(
        _ selection: KVSelection, separator: [UInt8] = [], _ options: BlockingOptions,
        allowsStale: Bool
    ) async throws(ConsulError) -> Reading {
        let query = Query(selection: selection, separator: separator, allowsStale: allowsStale)
        var reading: Reading = try await read(query, after: nil)
        guard options.index > 0 else { return reading }
        // An index that is ahead of the store comes from another cluster.
        while options.index <= reading.snapshot.revision {
            // Patroni compares a key's `ModifyIndex` with the index of the response.
            let hasOwnIndex: Bool =
                subscriber == nil && selection.kind == .key && !reading.snapshot.entries.isEmpty
            if reading.index < options.index,
                try await differs(reading, query, at: options.index)
            {
                if hasOwnIndex { break }
                reading.index = index.raise(to: reading.snapshot, selection)
            }
            guard reading.index <= options.index, options.mayWait else {
                if !hasOwnIndex { reading.index = max(reading.index, options.index) }
                break
            }
            await wait(after: reading, selection, options)
            guard !Task.isCancelled else { break }
            let signal: ChangeSignal = reading.nextChange
            reading = try await read(query, after: signal.hasFired ? signal : nil)
        }
        return reading
    }

    /// Whether a client with a higher index than the result's may have another result: from another
    /// agent, from before a restore, or from a rollout that has ended without a trace.
    private func differs(
        _ reading: Reading, _ query: Query, at revision: Int64
    ) async throws(ConsulError) -> Bool {
        guard subscriber == nil else { return true }
        do {
            let earlier: KVSnapshot = try await store.read(
                query.selection, skipping(for: query), revision: revision,
                isSerializable: reading.staleness != nil)
            return !KVIndex.areEqual(earlier, reading.snapshot)
        } catch {
            guard error.kind == .refused(.outOfRange) else { throw ConsulError(store: error) }
            return true
        }
    }

    private func wait(
        after reading: Reading, _ selection: KVSelection, _ options: BlockingOptions
    ) async {
        let snapshot: KVSnapshot = reading.snapshot
        let livenessKeys: Set<[UInt8]> = snapshot.livenessKeys
        let isDependent: Bool = !livenessKeys.isEmpty || selection.kind == .sessions
        for key in livenessKeys { dependents.count(selection, under: key, 1) }
        let membership: KVWatches.Membership = await watches.join(
            keys: store.intervals(of: selection),
            reserved: isDependent ? Self.livenessIntervals : [], after: snapshot.revision
        ) { await self.take($0) }
        let mayHaveLostHolder: Bool = isDependent && lastEndRevision > snapshot.revision
        // Read again if an event may have been missed. A stale read is not repeated: a member
        // without a leader may never catch up with the watches, so the query would spin.
        let mayHaveMissed: Bool = membership.hasGap || mayHaveLostHolder
        if mayHaveMissed, reading.staleness == nil { signals.fire(selection) }
        await waitAsSubscriber(after: reading, selection, options)
        await watches.leave(membership)
        for key in livenessKeys { dependents.count(selection, under: key, -1) }
    }

    private func waitAsSubscriber(
        after reading: Reading, _ selection: KVSelection, _ options: BlockingOptions
    ) async {
        let wait: @Sendable () async -> Void = {
            await reading.nextChange.wait(until: options.deadline)
        }
        guard let subscriptions else { return await wait() }
        // An operator would wait in vain for a client to apply a staged key that is hidden from it.
        let isExposedTree: Bool =
            selection.kind == .tree && store.exposed.containsAll(under: selection.key)
        guard selection.kind == .key || isExposedTree else { return await wait() }
        await subscriptions.whileWaiting(
            on: selection, having: reading.snapshot, index: reading.index, wait)
    }

    // MARK: - Reads

    private func skipping(for query: Query) -> KVStore.Skipping {
        guard !query.separator.isEmpty else { return KVStore.Skipping() }
        return KVStore.Skipping(
            separator: query.separator,
            likelyNewestRevision: index.newestRevision(of: query.selection))
    }

    private func read(_ query: Query) async throws(ConsulError) -> Reading {
        let selection = query.selection
        let skipping: KVStore.Skipping = skipping(for: query)
        let sent = NIODeadline.now()
        index.note(selection)
        let nextChange: ChangeSignal = signals.next(selection)
        var confirmed: KVSnapshot?
        if !query.allowsStale {
            confirmed = try await store.readSettled(selection, skipping, as: subscriber)
        } else if await probe.reachesLeader() {
            confirmed = try? await store.readSettled(selection, skipping, as: subscriber)
        }
        let snapshot: KVSnapshot
        var staleness: TimeAmount?
        if let confirmed {
            snapshot = confirmed
            probe.confirm(sent: sent, revision: snapshot.revision)
        } else {
            hasServedStale = true
            snapshot = try await store.readStale(selection, skipping, as: subscriber)
            staleness =
                probe.contact.staleness(of: snapshot.revision, at: .now()) ?? .nanoseconds(.max)
        }
        return Reading(
            snapshot: snapshot, index: index.index(of: snapshot, selection), staleness: staleness,
            nextChange: nextChange)
    }

    /// Reads for a query, which fails as soon as the agent has lost the store.
    private func read(_ query: Query, after signal: ChangeSignal?) async throws(ConsulError)
        -> Reading
    {
        var shared: SharedRead?
        while true {
            if !query.allowsStale { try probe.checkContact() }
            if let result = shared?.result.withLock({ $0 }) { return try result.get() }
            guard !Task.isCancelled else {
                throw ConsulError(.internalServerError, "the request was cancelled")
            }
            shared = shared ?? share(query, after: signal)
            await shared?.finished.wait(
                until: query.allowsStale ? .distantFuture : probe.contact.deadline)
        }
    }

    private func readInTurn(_ query: Query) async throws(ConsulError) -> Reading {
        // During an outage, these must not wait behind reads that hang.
        if query.allowsStale, probe.error != nil { return try await read(query) }
        readCount += 1
        if readCount > Self.maxConcurrentReads {
            await withCheckedContinuation { queuedReads.append($0) }
        }
        defer {
            readCount -= 1
            if !queuedReads.isEmpty { queuedReads.removeFirst().resume() }
        }
        if !query.allowsStale { try probe.checkContact() }
        return try await read(query)
    }

    private func share(_ query: Query, after signal: ChangeSignal?) -> SharedRead {
        if let signal, let shared = reads[query], shared.after === signal { return shared }
        let shared = SharedRead(after: signal)
        if signal != nil { reads[query] = shared }
        Task(executorPreference: EventLoopExecutor.current) { await self.complete(shared, query) }
        return shared
    }

    private func complete(_ shared: SharedRead, _ query: Query) async {
        let result: Result<Reading, ConsulError>
        do throws(ConsulError) {
            result = .success(try await readInTurn(query))
        } catch {
            result = .failure(error)
        }
        shared.result.withLock { $0 = result }
        if reads[query] === shared { reads[query] = nil }
        shared.finished.fire()
    }

    // MARK: - Changes

    /// Runs until the task is cancelled.
    func run() async {
        await withTaskGroup { group in
            group.addTask { await self.probe.run { await self.contactChanged($0) } }
            if let subscriptions {
                group.addTask { await self.watchRollouts() }
                group.addTask { await subscriptions.run() }
            }
        }
        await watches.cancelAll()
    }

    private func take(_ notice: KVWatches.Notice) {
        switch notice {
        case .gap: signals.fireAll()
        case .events(let events): for event in events { wake(for: event) }
        }
    }

    private func wake(for event: Etcd.Event) {
        let key: [UInt8] = Array(event.kv.key)
        let isSession: Bool = key.starts(with: ConsulKeys.sessions)
        if isSession {
            for id in [[], Array(key.dropFirst(ConsulKeys.sessions.count))] {
                signals.fire(KVSelection(key: id, kind: .sessions))
            }
        }
        guard !isSession, !key.starts(with: ConsulKeys.agents) else {
            guard event.type == .delete else { return }
            lastEndRevision = max(lastEndRevision, event.kv.modRevision)
            for selection in dependents[key] { signals.fire(selection) }
            return
        }
        switch Rollout.Place(key) {
        // A change of a rollout moves no index by itself: it may not select this node.
        case .record(let prefix), .refusal(let prefix, _):
            signals.fireAll { $0.key.starts(with: prefix) || prefix.starts(with: $0.key) }
        case .value(let target):
            for selection in index.selections(containing: target) { signals.fire(selection) }
        case nil: for selection in index.selections(containing: key) { signals.fire(selection) }
        }
    }

    private func watchRollouts() async {
        let updates: RetriedRange<FollowedRange> = FollowedRange(
            store.client, WatchOptions(.prefix(ReservedKeys.rollouts)), readsPairs: false
        ).retryingRejections { [log] in
            log.error("cannot watch rollouts, so KV queries may get only stable values: \($0)")
        }
        for await update in updates {
            if let notice = KVWatches.Notice(update) { take(notice) }
        }
    }

    // MARK: - Contact

    /// Wakes the queries when the store is lost, regained or replaced.
    private func contactChanged(_ event: ContactProbe.Event) async {
        switch event {
        // Queries with `?stale` go on, and find out whether a member is left.
        case .lost: signals.fireAll()
        case .moved(let isNewCluster):
            if isNewCluster { await forgetCluster() }
            // The probe now reaches another member. Restart the watches, because it would not
            // notice if their member were cut off.
            await watches.cancelAll()
            signals.fireAll()
        case .succeeded:
            if hasServedStale { signals.fireAll() }
            hasServedStale = false
            await watches.cancelIdle()
        case .failed: await watches.cancelIdle()
        }
    }

    /// After a restore, the revisions of the previous cluster mean nothing.
    private func forgetCluster() async {
        index.reset()
        lastEndRevision = 0
        await subscriptions?.forgetRevisions()
    }
}

extension HTTPReply {
    /// Adds the headers of a read from the store.
    func indexed(_ reading: KVQueries.Reading) -> HTTPReply {
        var response: HTTPReply = indexed(reading.index, hasLeader: reading.staleness == nil)
        if let staleness = reading.staleness {
            response.headers.replaceOrAdd(
                name: "X-Consul-LastContact", value: String(staleness.nanoseconds / 1_000_000))
        }
        return response
    }
}
