import ArgumentParser
import FoundationEssentials
import KVClient
import KVDiscovery
import MartletClientCommand

/// Takes an instance that an agent has registered out of service, for `kvctl run --service`.
///
/// It writes the override that `kvctl service drain` writes, but on a lease, so that a crash does
/// not leave the instance drained. An operator's drain has no lease, and is neither replaced nor
/// removed. The instance counts as back only once the agent's own checks pass, because the next
/// turn could otherwise take the last one in service.
actor ServiceDrain: ProgramRegistration {
    /// The value of `--service`.
    struct Target: ExpressibleByArgument, Sendable {
        let service: String
        let id: String

        init?(argument: String) {
            let parts: [Substring] = argument.split(separator: "/", maxSplits: 1)
            guard parts.count == 2 else { return nil }
            service = String(parts[0])
            id = String(parts[1])
        }
    }

    private static let pollInterval: Duration = .milliseconds(250)
    private static let retryPause: Duration = .seconds(1)
    private static let reason: String = "kvctl run: the program is not serving"

    private let client: KVClient
    private let target: Target
    private let options: ServiceCommand.Options
    private let overrides: KeyReconciler
    private var reconciliation: Task<Void, Never>?
    private var transition: Task<Void, Never>?
    /// When the store confirmed the drain.
    private var drainedAt: ContinuousClock.Instant?
    private var isShuttingDown: Bool = false

    init(_ client: KVClient, _ target: Target, _ command: RunCommand) throws {
        var options: ServiceCommand.Options = try .parse([])
        options.instances = command.rolling.instances ?? options.instances
        options.globals = command.globals
        let prefix: String = options.keys.overridesPrefix
        self.client = client
        self.target = target
        self.options = options
        overrides = KeyReconciler(
            client, ttlSeconds: command.registration.ttl.seconds,
            isManaged: { $0.starts(with: prefix.utf8) },
            report: {
                guard case .rejected(_, let error) = $0 else { return }
                Output.printError("cannot drain \(target.service)/\(target.id): \(error)")
            })
    }

    /// Checks the permissions without writing.
    func prepare() async throws {
        let override: [UInt8] = drainKey(target.service, target.id)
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
    }

    func setRegistered(_ isWanted: Bool, observe: @escaping @Sendable (Bool) -> Void) {
        guard !isShuttingDown else { return }
        transition?.cancel()
        transition = Task { [transition] in
            await transition?.value
            while !Task.isCancelled {
                do {
                    try await isWanted ? resume() : withdraw()
                    if !Task.isCancelled { observe(isWanted) }
                    return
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
        // After a failure, the lease expires.
        try? await overrides.end()
    }

    private func drainKey(_ service: String, _ id: String) -> [UInt8] {
        Array(options.keys.overrideKey(.drain, service: service, id: id).utf8)
    }

    /// The instance's names in the store. Nil if it is not registered, so that nothing reaches it.
    private func lookUp() async throws -> (service: ServiceCatalog.Service, ids: [String])? {
        let catalog: ServiceCatalog = try await ServiceCatalog(client, options)
        do throws(CommandFailure) {
            let service: ServiceCatalog.Service = try catalog.service(named: target.service)
            return (service, try catalog.storedIDs(target.id, in: service))
        } catch {
            Output.printError("--service has no effect at present: \(error.text)")
            return nil
        }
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

    /// The other instances that are in service. Nil unless an operator has taken one out, whose
    /// program the application still counts as available.
    func spareCount() async throws -> Int? {
        guard let (service, ids) = try await lookUp() else { return nil }
        let (own, others) = (
            service.instances.filter { ids.contains($0.id) },
            service.instances.filter { !ids.contains($0.id) }
        )
        guard own.contains(where: \.status.isInService),
            others.contains(where: Self.isInMaintenance)
        else { return nil }
        return Set(others.filter(\.status.isInService).map(\.id)).count
    }

    private static func isInMaintenance(_ instance: ServiceInstance) -> Bool {
        instance.withoutOverride.status == .maintenance
            || ![nil, reason].contains(instance.override.drainReason)
    }

    private func resume() async throws {
        drainedAt = nil
        if reconciliation != nil {
            overrides.release()
            try await overrides.settle()
        }
        guard let (service, ids) = try await lookUp() else { return }
        while try await failsChecks(service.name, ids) {
            try await Task.sleep(for: Self.pollInterval)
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
