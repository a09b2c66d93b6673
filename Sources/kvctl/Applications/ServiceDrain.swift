import FoundationEssentials
import KVClient
import KVDiscovery
import MartletChanges
import MartletClientCommand
import MartletRollingCore
import NIOCore

/// Takes an instance that an agent has registered out of service, for `kvctl run --service`.
///
/// It writes the override that `kvctl service drain` writes, but on a lease, so that a crash does
/// not leave the instance drained. An operator's drain has no lease, and is neither replaced nor
/// removed. The instance counts as back only once the agent's own checks pass, because the next
/// turn could otherwise take the last one in service. On exit, it leaves an `ExitDrain`.
actor ServiceDrain: ProgramRegistration {
    private static let pollInterval: Duration = .milliseconds(250)
    private static let retryPause: Duration = .seconds(1)
    private static let searchInterval: Duration = .seconds(5)
    private static let reason: String = "kvctl run: the program is not serving"

    private let client: KVClient
    private let options: ServiceCommand.Options
    private let overrides: KeyReconciler
    private let target: ServiceTarget
    private let node: String?
    /// Whether the target has ever matched, so that it is no mistake.
    private var hasMatched: Bool = false
    private var lastWarning: String?
    private var reconciliation: Task<Void, Never>?
    private var transition: Task<Void, Never>?
    /// When the store confirmed the drain.
    private var drainedAt: ContinuousClock.Instant?
    private var isShuttingDown: Bool = false

    init(_ client: KVClient, _ target: ServiceTarget, _ command: RunCommand) throws {
        var options: ServiceCommand.Options = try .parse([])
        options.instances = command.rolling.instances ?? options.instances
        options.globals = command.globals
        let prefix: String = options.keys.overridesPrefix
        self.client = client
        self.options = options
        self.target = target
        node = command.rolling.node
        overrides = KeyReconciler(
            client, ttlSeconds: command.registration.ttl.seconds,
            isManaged: { $0.starts(with: prefix.utf8) },
            report: {
                guard case .rejected(_, let error) = $0 else { return }
                Output.printError("cannot drain \(target): \(error)")
            })
    }

    /// Fails if a permission is missing, or the target is ambiguous. An outage is no failure, and
    /// neither is a missing instance, because the agent may start later.
    func prepare() async throws {
        let override: [UInt8] = drainKey(
            target.service, target.id ?? node ?? ProcessIdentity.current.host)
        let operations: [KVTransaction.Operation] = [
            .get(.prefix(options.keys.prefix)), .delete(.key(override)),
        ]
        do throws(KVClientError) {
            try await client.checkPermissions(for: operations)
        } catch {
            guard error.kind == .refused(.permissionDenied) else { return }
            throw CommandFailure(
                "--service needs permission to read the prefix \(options.keys.prefix), and to write "
                    + "the prefix \(options.keys.overridesPrefix(of: target.service)): \(error)")
        }
        if case .ambiguous(let problem)? = try? await match() { throw CommandFailure(problem) }
    }

    func setRegistered(_ isWanted: Bool, observe: @escaping @Sendable (Bool) -> Void) {
        guard !isShuttingDown else { return }
        transition?.cancel()
        transition = Task { [transition] in
            await transition?.value
            var isObserved: Bool = false
            while !Task.isCancelled {
                do {
                    var drain: [UInt8]?
                    if isWanted { drain = try await resume() } else { try await withdraw() }
                    if !Task.isCancelled, !exchange(&isObserved, with: true) { observe(isWanted) }
                    guard isWanted else { return }
                    try await awaitExitDrain(at: drain)
                } catch {
                    guard !Task.isCancelled else { return }
                    Output.printError("cannot update --service: \(error); retrying")
                    try? await Task.sleep(for: Self.retryPause)
                }
            }
        }
    }

    func drain(for time: Duration) async {
        isShuttingDown = true
        transition?.cancel()
        await transition?.value
        guard transition != nil, (try? await withdraw()) != nil, let drainedAt else { return }
        try? await Task.sleep(until: drainedAt + time)
    }

    func end() async {
        for task in [transition, reconciliation] {
            task?.cancel()
            await task?.value
        }
        // A task of its own is not cancelled.
        if transition != nil, case .failure(let error) = await Task(operation: leaveDrained).result
        {
            Output.printError("\(target) may get requests until its check fails: \(error)")
        }
        // After a failure, the lease expires.
        try? await overrides.end()
    }

    /// Nil if the service does not hold back this instance's turn.
    func limit() async throws -> ServiceLimit? {
        switch try await match() {
        // Nothing reaches an instance that is no longer registered.
        case .missing where hasMatched: return nil
        case .missing(let problem), .ambiguous(let problem):
            return ServiceLimit(turns: 0, cause: problem)
        case .found(let service, let ids):
            // The application counts an instance that an operator has taken out as available.
            let own: [ServiceInstance] = service.instances.filter { ids.contains($0.id) }
            let others: [ServiceInstance] = service.instances.filter { !ids.contains($0.id) }
            guard own.contains(where: \.status.isInService),
                others.contains(where: Self.isInMaintenance)
            else { return nil }
            return ServiceLimit(
                turns: Set(others.filter(\.status.isInService).map(\.id)).count,
                cause: "an operator has taken the other instances out of service")
        }
    }

    private static func isInMaintenance(_ instance: ServiceInstance) -> Bool {
        instance.withoutOverride.status == .maintenance
            || ![nil, reason, ExitDrain.reason].contains(instance.override.drainReason)
    }

    // MARK: - The instance

    private func match() async throws -> InstanceMatcher.Match {
        let matcher: InstanceMatcher = InstanceMatcher(
            target: target, node: node, host: ProcessIdentity.current.host,
            addresses: Set(
                ((try? System.enumerateDevices()) ?? []).compactMap(\.address?.ipAddress)),
            options: options)
        let match: InstanceMatcher.Match = try matcher.match(
            in: try await ServiceCatalog(client, options))
        if case .found = match { hasMatched = true }
        return match
    }

    /// The instance's names in the store. Nil, with a warning, unless the target matches one.
    private func lookUp() async throws -> (service: ServiceCatalog.Service, ids: [String])? {
        switch try await match() {
        case .found(let service, let ids):
            lastWarning = nil
            return (service, ids)
        case .missing(let problem), .ambiguous(let problem):
            if problem != lastWarning { Output.printError("warning: \(problem)") }
            lastWarning = problem
            return nil
        }
    }

    // MARK: - Drains

    private func drainKey(_ service: String, _ id: String) -> [UInt8] {
        Array(options.keys.overrideKey(.drain, service: service, id: id).utf8)
    }

    private func withdraw() async throws {
        guard drainedAt == nil, let (service, ids) = try await lookUp() else { return }
        if reconciliation == nil {
            reconciliation = Task { [overrides] in await overrides.run() }
        }
        let drain = KeyDeclaration(Array(Self.reason.utf8), sparesPermanentKey: true)
        overrides.declare(ids.map { (drainKey(service.name, $0), drain) })
        try await overrides.settle()
        drainedAt = .now
    }

    /// Replaces any drain but an operator's with an `ExitDrain`.
    private func leaveDrained() async throws {
        guard let (service, ids) = try await lookUp() else { return }
        let lease: Int64 = try await client.leaseGrant(ttlSeconds: ExitDrain.ttlSeconds).id
        for key in ids.map({ drainKey(service.name, $0) }) {
            _ = try await client.commit(
                KVTransaction(
                    if: [.exists(key), .lease(of: key, .equal, 0)], then: [],
                    else: [.put(key, ExitDrain.reason, lease: lease)]))
        }
    }

    /// Returns the key of the instance's drain; nil if it is not registered.
    private func resume() async throws -> [UInt8]? {
        drainedAt = nil
        if reconciliation != nil {
            overrides.release()
            try await overrides.settle()
        }
        guard let (service, ids) = try await lookUp() else { return nil }
        let drains: [Data: Etcd.KeyValue] = try await client.pairs(
            of: ids.map { Data(drainKey(service.name, $0)) })
        for pair in drains.values where ExitDrain.matches(pair) {
            _ = try await client.commit(
                KVTransaction(if: [.unchanged(pair)], then: [.delete(.key(pair.key))]))
        }
        while try await failsChecks(service.name, ids) {
            try await Task.sleep(for: Self.pollInterval)
        }
        return ids.first.map { drainKey(service.name, $0) }
    }

    /// Returns when the instance may have an `ExitDrain` again. A predecessor can exit after this
    /// program is ready, and the instance can be registered later.
    private func awaitExitDrain(at key: [UInt8]?) async throws {
        guard let key else { return try await Task.sleep(for: Self.searchInterval) }
        for try await update in client.follow(.key(key)) {
            let pairs: [Etcd.KeyValue] =
                switch update {
                case .state(let pairs, _): pairs
                case .changes(let events, _): events.map(\.kv)
                case .interrupted, .resumed: []
                }
            if pairs.contains(where: ExitDrain.matches) { return }
        }
    }

    /// An operator's drain does not count, or it would stall every change.
    private func failsChecks(_ service: String, _ ids: [String]) async throws -> Bool {
        let keys: [Data] = [true, false].flatMap { isInService in
            ids.map {
                Data(options.keys.key(service: service, id: $0, isInService: isInService).utf8)
            }
        }
        var directory = ServiceDirectory(keys: options.keys)
        _ = directory.take(.state(Array(try await client.pairs(of: keys).values), revision: 1))
        let statuses: [ServiceInstance.Status] = directory.instances(of: service).map(
            \.withoutOverride.status)
        return !statuses.isEmpty && statuses.allSatisfy { $0 == .critical }
    }
}
