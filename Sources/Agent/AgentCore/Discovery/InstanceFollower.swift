import EtcdMessages
import KVClient
import KVDiscovery
import Logging
import MartletTextDecoding
import NIOPosix
import Synchronization

/// Follows the instances in the store, and keeps the local cache for a start during an outage.
///
/// Agents register their instances in the store. The follower starts from the cache, reads the full
/// state, and then applies watch events. It keeps the last view while the watch is interrupted, so
/// an outage does not empty the catalog. After a restore, it keeps the known instances for a
/// recovery period, because other agents need time to register them again. The observer is called
/// from one loop, so an older view never replaces a newer one.
actor InstanceFollower {
    /// Receives the view after each change, with the topics that differ.
    typealias Observer =
        @Sendable (KnownInstances, _ changed: Set<InstanceCatalog.Topic>) async -> Void

    /// Changes within this interval are batched into one write of the cache.
    private static let cacheWriteDelay: Duration = .seconds(1)
    private static let minCacheWritePause: Duration = .seconds(4)
    /// After a restore, other agents need time to reconnect, whatever this agent's TTL is.
    private static let shortestRecoverySeconds: Int64 = 15

    private let client: KVClient
    private let settings: AgentSettings
    private let log: Logger
    private let cache: CatalogCache?
    private var known: KnownInstances
    private let published: Mutex<KnownInstances>
    /// The topics that have changed since the observer was last called.
    private var unreported: Set<InstanceCatalog.Topic> = []
    private let updates = Wakeups()
    private let cacheWrites = Wakeups()
    private var isCacheOutdated: Bool = false
    private var recovery: Task<Void, Never>?
    private var settling: Task<Void, Never>?

    init(_ client: KVClient, _ settings: AgentSettings, log: Logger) {
        self.client = client
        self.settings = settings
        self.log = log
        cache = settings.isBesideAgent ? nil : CatalogCache(directory: settings.stateDirectory)
        let machine: ServiceDefinition.Machine = settings.machine
        var initial = KnownInstances(
            keys: settings.instances, preferring: machine.prefersZone ? machine.zone : nil)
        // Before any server listens, so that the first query finds the instances.
        cache?.load(into: &initial)
        known = initial
        published = Mutex(initial)
    }

    /// The latest view. A reader does not wait while the next one is built.
    nonisolated var current: KnownInstances { published.withLock { $0 } }

    /// Keys of instances that cannot be read; the others are unaffected.
    nonisolated var errors: [DefinitionError] {
        current.directory.faults.sorted { $0.key < $1.key }.map {
            DefinitionError(file: $0.key, cause: $0.value)
        }
    }

    /// Runs until the task is cancelled.
    func run(relay: @escaping @Sendable (RangeUpdate) -> Void, observer: Observer) async {
        if known.source == .cache { report([]) }
        async let following: Void = follow(relay: relay)
        async let caching: Void = keepCache()
        // Changes that arrive while the observer is busy reach it together, and never out of order.
        for await _ in updates {
            let changed = unreported
            unreported = []
            await observer(known, changed)
        }
        await following
        recovery?.cancel()
        settling?.cancel()
        await caching
        _ = await writeCache()
    }

    private func report(_ changed: Set<InstanceCatalog.Topic>) {
        // The previous view is freed outside the lock.
        _ = published.withLock { [known] in exchange(&$0, with: known) }
        unreported.formUnion(changed)
        updates.wake()
    }

    private func follow(relay: @escaping @Sendable (RangeUpdate) -> Void) async {
        for await notice in client.followForever(settings.instances.prefix, log: log) {
            relay(notice)
            var cluster: UInt64?
            switch notice {
            case .interrupted(let error):
                if error.isRetryable {
                    log.warning(
                        "the watch is interrupted; using the last known instances until it resumes",
                        metadata: ["cause": "\(error)"])
                }
            case .state(_, let revision):
                cluster = try? await client.range(.keys(.key(settings.instances.prefix))).header
                    .clusterID
                if known.isRestore(revision: revision, of: cluster) { beginRecovery() }
            case .changes, .resumed: break
            }
            let earlier: KnownInstances = known
            report(known.update(with: notice, of: cluster))
            if case .changes(let changes, _) = notice {
                logFaults(of: changes.map { String(untrusted: $0.kv.key) }, since: earlier)
            } else {
                logFaults(of: known.directory.faults.keys.sorted(), since: earlier)
                scheduleEndOfOutage()
            }
            if (known.revision, known.index, known.clusterID) != (
                earlier.revision, earlier.index, earlier.clusterID
            ) {
                scheduleCacheWrite()
            }
        }
    }

    private func logFaults(of keys: [String], since earlier: KnownInstances) {
        for key in keys {
            guard let fault = known.directory.fault(of: key),
                fault != earlier.directory.fault(of: key)
            else { continue }
            log.error("\(DefinitionError(file: key, cause: fault))")
        }
    }

    private var recoverySeconds: Int64 { max(settings.ttlSeconds, Self.shortestRecoverySeconds) }

    /// A lease can expire one TTL after the store is back, and its agent then needs time too.
    private func scheduleEndOfOutage() {
        settling?.cancel()
        guard known.isAfterOutage, known.interruption == nil else { return }
        settling = Task {
            try? await Task.sleep(for: .seconds(2 * recoverySeconds))
            guard !Task.isCancelled else { return }
            known.isAfterOutage = false
            report([])
        }
    }

    private func beginRecovery() {
        let seconds = recoverySeconds
        log.warning("the store was restored; known instances are kept for \(seconds)s")
        recovery?.cancel()
        recovery = Task {
            try? await Task.sleep(for: .seconds(seconds))
            guard !Task.isCancelled else { return }
            report(known.endRecovery())
            scheduleCacheWrite()
        }
    }

    private func scheduleCacheWrite() {
        isCacheOutdated = true
        cacheWrites.wake()
    }

    private func keepCache() async {
        for await _ in cacheWrites {
            try? await Task.sleep(for: Self.cacheWriteDelay)
            try? await Task.sleep(for: max(await writeCache(), Self.minCacheWritePause))
        }
    }

    /// Returns the time that must pass before the next write.
    private func writeCache() async -> Duration {
        guard isCacheOutdated, let cache else { return .zero }
        isCacheOutdated = false
        return await withCheckedContinuation { [known] continuation in
            NIOThreadPool.singleton.submit { _ in continuation.resume(returning: cache.write(known))
            }
        }
    }
}
