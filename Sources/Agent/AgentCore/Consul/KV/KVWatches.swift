import KVClient
import Logging

/// Watches the ranges that blocking queries wait on, so that an agent receives no other values.
actor KVWatches {
    typealias Interval = ExposedKeys.Interval

    enum Notice: Sendable {
        case events([Etcd.Event])
        /// Changes may have been missed.
        case gap

        init?(_ update: RangeUpdate) {
            switch update {
            case .changes(let events, _): self = .events(events)
            case .state: self = .gap
            case .interrupted(let error) where !error.isRetryable: self = .gap
            case .interrupted, .resumed: return nil
            }
        }
    }

    /// One query's use of the watches.
    struct Membership: Sendable {
        fileprivate var watchers: [(interval: Interval, id: Int)] = []
        /// Whether a watch began after the query's read, which it must then repeat.
        fileprivate(set) var hasGap: Bool = false
    }

    private struct Watcher {
        let id: Int
        let afterRevision: Int64
        let task: Task<Void, Never>
        var memberCount: Int = 0
        var lastUsed: ContinuousClock.Instant = .now
    }

    /// Further queries share the watches of `fallback`.
    private static let maxWatches: Int = 128
    /// How long a watch outlasts its last query, because most clients query again at once.
    private static let linger: Duration = .seconds(10)
    /// Without a watch, for lack of permission, queries poll at this interval.
    private static let retryInterval: Duration = .seconds(10)

    private let client: KVClient
    private let fallback: [Interval]
    private let log: Logger
    private var watchers: [Interval: Watcher] = [:]
    private var lastID: Int = 0

    /// - Parameter fallback: a few intervals that cover all exposed keys.
    init(_ client: KVClient, fallback: [Interval], log: Logger) {
        self.client = client
        self.fallback = fallback
        self.log = log
    }

    /// Makes sure that `notify` gets the changes after a revision, until `leave`.
    ///
    /// - Parameters:
    ///   - keys: intervals of exposed keys.
    ///   - reserved: intervals of reserved keys, of which there are only a few.
    func join(
        keys: [Interval], reserved: [Interval], after revision: Int64,
        notify: @escaping @Sendable (Notice) async -> Void
    ) -> Membership {
        let added: Int = keys.count { watchers[$0] == nil }
        let fits: Bool = added == 0 || watchers.count + added <= Self.maxWatches
        var membership = Membership()
        for interval in (fits ? keys : fallback) + reserved {
            var watcher: Watcher = watchers[interval] ?? start(interval, after: revision, notify)
            watcher.memberCount += 1
            watchers[interval] = watcher
            membership.watchers.append((interval, watcher.id))
            if watcher.afterRevision > revision { membership.hasGap = true }
        }
        return membership
    }

    func leave(_ membership: Membership) {
        for (interval, id) in membership.watchers where watchers[interval]?.id == id {
            watchers[interval]?.memberCount -= 1
            watchers[interval]?.lastUsed = .now
        }
    }

    func cancelIdle() {
        cancel { $0.memberCount == 0 && .now - $0.lastUsed > Self.linger }
    }

    /// The caller must wake all queries afterwards.
    func cancelAll() { cancel { _ in true } }

    private func cancel(where isDue: (Watcher) -> Bool) {
        for (interval, watcher) in watchers where isDue(watcher) {
            watcher.task.cancel()
            watchers[interval] = nil
        }
    }

    private func start(
        _ interval: Interval, after revision: Int64,
        _ notify: @escaping @Sendable (Notice) async -> Void
    ) -> Watcher {
        lastID += 1
        let task = Task { [id = lastID] in
            var options = WatchOptions(interval.range)
            options.startRevision = revision + 1
            let updates = FollowedRange(
                client, options, startsWithState: false, readsPairs: false)
            do throws(KVClientError) {
                for try await update in updates {
                    if let notice = Notice(update) { await notify(notice) }
                }
            } catch {
                if !Task.isCancelled {
                    log.error(
                        "cannot watch keys, so blocking queries fall back to polling: \(error)")
                }
                try? await Task.sleep(for: Self.retryInterval)
            }
            guard watchers[interval]?.id == id else { return }
            watchers[interval] = nil
            await notify(.gap)
        }
        return Watcher(id: lastID, afterRevision: revision, task: task)
    }
}
