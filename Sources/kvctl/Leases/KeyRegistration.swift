import ArgumentParser
import KVClient
import MartletChanges
import MartletClientCommand
import MartletSettings

/// The options that register keys under a lease while a command runs.
struct RegistrationOptions: ParsableArguments {
    @Option(help: "Lease TTL, such as 30s: the time until the keys expire if kvctl is killed.")
    var ttl: LeaseTTL = .standard

    @Option(
        help: ArgumentHelp(
            "A key and value to attach to the lease. A permanent key is left alone. Repeatable.",
            valueName: "key=value"))
    var put: [KeyValueText] = []

    func validate() throws {
        if ttl.seconds <= 0 { throw ValidationError("--ttl must be positive") }
    }
}

/// Keeps the keys of `--put` registered, and reports on standard error.
///
/// Proxies and other clients find the program through these keys. They are attached to a lease, so
/// they expire if kvctl is killed, and a `KeyReconciler` writes them again after an outage. A drain
/// is timed from the store's confirmation of the withdrawal. If it were timed from the request, a
/// slow store could leave clients sending requests to a program that has stopped.
actor KeyRegistration: ProgramRegistration {
    private let client: KVClient
    private let options: RegistrationOptions
    private let keys: KeyReconciler
    private let events: AsyncStream<KeyReconciler.Event>
    private var reconciliation: Task<Void, Never>?
    private var reports: Task<Void, Never>?
    private var observation: Task<Void, Never>?
    private var isDeclared: Bool = false
    /// When the store last confirmed a withdrawal.
    private var withdrawnAt: ContinuousClock.Instant?
    private var isShuttingDown: Bool = false

    init(_ client: KVClient, _ options: RegistrationOptions) {
        let (events, log) = AsyncStream<KeyReconciler.Event>.makeStream()
        let names: Set<[UInt8]> = Set(options.put.map(\.key))
        self.client = client
        self.options = options
        self.events = events
        keys = KeyReconciler(
            client, ttlSeconds: options.ttl.seconds, isManaged: { names.contains($0) },
            report: { log.yield($0) })
    }

    /// Grants the lease and writes the keys.
    func start() async throws(KVClientError) {
        declare(true)
        try await keys.settle()
    }

    /// Keeps the keys registered in the background, or withdraws them. Errors are retried.
    ///
    /// - Parameter observe: called once the store agrees, and whenever the registration is lost or
    ///   back afterwards.
    func setRegistered(_ isWanted: Bool, observe: @escaping @Sendable (Bool) -> Void = { _ in }) {
        guard !isWanted || !isShuttingDown else { return }
        declare(isWanted)
        if reports == nil { reports = Task { await watchAndReport() } }
        observation?.cancel()
        observation = Task { [keys, observation] in
            await observation?.value
            while await keys.firstStatus(where: { $0.isSettled && !(isWanted && $0.isLost) })
                != nil,
                !Task.isCancelled
            {
                withdrawnAt = isWanted ? nil : withdrawnAt ?? .now
                observe(isWanted)
                guard isWanted, await keys.firstStatus(where: \.isLost) != nil, !Task.isCancelled
                else { return }
                observe(false)
            }
        }
    }

    /// Withdraws the keys for good, and returns once they have been gone for this long. In an outage
    /// it gives up, because no proxy would learn of the withdrawal.
    func drain(for time: Duration) async {
        isShuttingDown = true
        guard reconciliation != nil else { return }
        if isDeclared { withdrawnAt = nil }
        declare(false)
        guard (try? await keys.settle()) != nil else { return }
        try? await Task.sleep(until: (withdrawnAt ?? .now) + time)
    }

    /// Revokes the lease, even if a signal has cancelled the task.
    func end() async {
        for task in [observation, reconciliation, reports] {
            task?.cancel()
            await task?.value
        }
        do throws(KVClientError) {
            try await keys.end()
        } catch {
            Output.printError("\(error); the lease expires within \(options.ttl)")
        }
    }

    private func declare(_ isWanted: Bool) {
        if reconciliation == nil { reconciliation = Task { [keys] in await keys.run() } }
        guard isWanted != isDeclared else { return }
        isDeclared = isWanted
        guard isWanted else { return keys.release() }
        keys.declare(
            options.put.map { ($0.key, KeyDeclaration($0.value, sparesPermanentKey: true)) })
    }

    private func watchAndReport() async {
        await withDiscardingTaskGroup { group in
            for pair in options.put { group.addTask { await self.watch(pair.key) } }
            for await event in events { Self.report(event) }
        }
    }

    private func watch(_ key: [UInt8]) async {
        SlashHint.note(await SlashHint(client).hint(afterWriting: key))
        let updates = client.follow(.key(key)).retryingRejections(backoff: .afterUsualRejection) {
            Output.printError("cannot watch \(Self.name(key)), so a deletion goes unnoticed: \($0)")
        }
        for await update in updates { keys.observe(update) }
    }

    private static func name(_ key: [UInt8]) -> String { String(rawBytes: key).shellQuoted }

    private static func report(_ event: KeyReconciler.Event) {
        switch event {
        case .leaseActive(let id, let ttl):
            Output.note("kvctl: lease \(LeaseText.hex(id)) is active, TTL \(ttl) s")
        case .renewalFailed(let error): Output.printError("\(error); retrying the renewal")
        case .leaseOverdue(let id):
            Output.printError("not registered: lease \(LeaseText.hex(id)) was not renewed in time")
        case .leaseLost(let id):
            Output.printError("lease \(LeaseText.hex(id)) was lost; granting a new one")
        case .failed(let error):
            Output.printError("cannot update the registration: \(error); retrying")
        case .recovered: Output.note("kvctl: the registration can be updated again")
        case .rejected(let key, let error):
            Output.printError("\(name(key)) is not registered: \(error); retrying")
        case .yielded(let key):
            Output.printError(
                "another client has overwritten \(name(key)); it is registered again when that "
                    + "value is deleted")
        case .repaired(let key): Output.note("kvctl: \(name(key)) is registered again")
        }
    }
}

extension KeyReconciler.Status {
    fileprivate var isLost: Bool { !isLeaseAlive || !rejections.isEmpty }
}

/// A `KEY=VALUE` argument. The value may contain further equals signs.
struct KeyValueText: ExpressibleByArgument, Equatable, Sendable {
    let key: [UInt8]
    let value: [UInt8]

    init?(argument: String) {
        let bytes = argument.rawBytes
        guard let mark = bytes.firstIndex(of: UInt8(ascii: "=")), mark > 0 else { return nil }
        key = Array(bytes[..<mark])
        value = Array(bytes[(mark + 1)...])
    }
}
