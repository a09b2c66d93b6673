import EtcdMessages
import FileAccess
import FoundationEssentials
import KVClient
import KVDiscovery
import Logging

/// Follows the instances in the store, and keeps the local cache for a start during an outage.
actor InstanceFollower {
    /// Receives the view after each change, with the names of the services that differ.
    typealias Observer = @Sendable (KnownInstances, _ changed: Set<String>) async -> Void

    /// Changes within this interval are batched into one write of the cache.
    private static let cacheWriteDelay: Duration = .seconds(5)
    /// After a restore, other agents need time to reconnect, whatever this agent's TTL is.
    private static let shortestRecoverySeconds: Int64 = 15

    private let client: KVClient
    private let settings: AgentSettings
    private let log: Logger
    private let cache: InstanceCache
    private let nodeCache: LocalCacheFile
    /// The revision and the cluster of the cached instances, which reveal a restore across a
    /// restart.
    private let revisionPath: String
    private let clusterPath: String
    private(set) var known: KnownInstances
    /// The services that have changed since the observer was last called.
    private var unreported: Set<String> = []
    private let updates: Wakeups = Wakeups()
    private var pendingCacheWrite: Task<Void, Never>?
    private var recovery: Task<Void, Never>?
    private var settling: Task<Void, Never>?

    init(_ client: KVClient, _ settings: AgentSettings, log: Logger) {
        self.client = client
        self.settings = settings
        self.log = log
        cache = InstanceCache(
            path: settings.stateDirectory + "/instances", keys: settings.instances)
        nodeCache = LocalCacheFile(path: settings.stateDirectory + "/nodes", isPrivate: false)
        revisionPath = settings.stateDirectory + "/instances-revision"
        clusterPath = settings.stateDirectory + "/instances-cluster"
        known = KnownInstances(keys: settings.instances)
    }

    /// Keys of instances that cannot be read; the others are unaffected.
    var errors: [DefinitionError] {
        known.directory.faults.sorted { $0.key < $1.key }.map {
            DefinitionError(file: $0.key, cause: $0.value)
        }
    }

    /// Runs until the task is cancelled.
    func run(events: @escaping @Sendable ([Etcd.Event]) async -> Void, observer: Observer) async {
        async let following: Void = follow(events: events)
        // Changes that arrive while the observer is busy reach it together, and never out of order.
        for await _ in updates {
            let changed = unreported
            unreported = []
            await observer(known, changed)
        }
        await following
        recovery?.cancel()
        settling?.cancel()
        if pendingCacheWrite != nil { writeCache() }
    }

    private func report(_ changed: Set<String>) {
        unreported.formUnion(changed)
        updates.wake()
    }

    private func follow(events: @escaping @Sendable ([Etcd.Event]) async -> Void) async {
        for await notice in client.followForever(settings.instances.prefix, log: log) {
            var cluster: UInt64?
            switch notice {
            case .interrupted(let error):
                if error.isRetryable {
                    log.warning(
                        "the watch is interrupted; using the last known instances until it resumes",
                        metadata: ["cause": "\(error)"])
                }
                loadCache()
            case .state(_, let revision):
                loadCache()
                cluster = try? await client.range(.keys(.key(settings.instances.prefix))).header
                    .clusterID
                if known.isRestore(revision: revision, of: cluster) { beginRecovery() }
            case .changes(let changes, _): Task { await events(changes) }
            case .resumed: break
            }
            let (earlierFaults, earlier) = (errors, (known.revision, known.clusterID))
            report(known.update(with: notice, of: cluster))
            if case .changes = notice {} else { scheduleEndOfOutage() }
            for fault in errors where !earlierFaults.contains(fault) { log.error("\(fault)") }
            if (known.revision, known.clusterID) != earlier { scheduleCacheWrite() }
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

    private func loadCache() {
        guard known.source == .nothing, let instances = cache.read() else { return }
        func text(_ path: String) -> String {
            String(decoding: (try? FileBytes.read(path, maxBytes: 32)) ?? [], as: UTF8.self)
        }
        var nodes: [String: NodeRecord] = [:]
        for (name, payload) in nodeCache.read() ?? [] { nodes[name] = NodeRecord(payload) }
        let attributes = try? FileManager.default.attributesOfItem(
            atPath: settings.stateDirectory + "/instances")
        let written: Date = attributes?[.modificationDate] as? Date ?? Date()
        known.load(
            cached: instances, nodes: nodes, revision: Int64(text(revisionPath)) ?? 0,
            of: UInt64(text(clusterPath), radix: 16),
            age: .seconds(max(Date().timeIntervalSince(written), 0)))
    }

    private func scheduleCacheWrite() {
        guard pendingCacheWrite == nil else { return }
        pendingCacheWrite = Task {
            try? await Task.sleep(for: Self.cacheWriteDelay)
            if !Task.isCancelled { writeCache() }
        }
    }

    /// Ignores failures, which affect only the next start during an outage.
    private func writeCache() {
        pendingCacheWrite?.cancel()
        pendingCacheWrite = nil
        guard (try? cache.write(known.all)) != nil else { return }
        try? nodeCache.write(known.nodes.sorted { $0.key < $1.key }.map { ($0, $1.bytes) })
        try? AtomicFile.write(Array("\(known.revision)".utf8), to: revisionPath, isSynced: false)
        let cluster: String = known.clusterID.map { String($0, radix: 16) } ?? ""
        try? AtomicFile.write(Array(cluster.utf8), to: clusterPath, isSynced: false)
    }
}
