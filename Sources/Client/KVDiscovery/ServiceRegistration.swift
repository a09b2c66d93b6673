import KVClient
import Logging
import ServiceLifecycle
import Synchronization

/// A service that keeps one instance registered under a lease, and withdraws it when it stops.
///
/// It replaces a lost lease, and writes a deleted key again. If another process overwrites the key,
/// it waits until that value is deleted, so the newer of two copies owns the key.
public final class ServiceRegistration: Service {
    /// Discovery could not read the instance.
    public struct InvalidInstanceError: Error, Equatable, Sendable, CustomStringConvertible {
        /// The cause and the remedy.
        public let description: String
    }

    private let client: KVClient
    private let key: [UInt8]
    private let record: [UInt8]
    private let ttlSeconds: Int64
    private let drainTime: Duration
    private let logger: Logger
    /// Nil if the instance is always ready.
    private let readiness: ReadinessCheck?
    /// Nil unless the service is running.
    private let reconciler: Mutex<KeyReconciler?> = Mutex(nil)

    /// Creates a registration. It writes nothing until `run` is called.
    ///
    /// - Parameters:
    ///   - instance: the service, ID, address and other properties to publish.
    ///   - client: the client for all requests. Its logger, if it has one, receives the log.
    ///   - ttlSeconds: how long the registration outlives a process that has crashed.
    ///   - keys: the layout of the instance keys.
    public convenience init(
        _ instance: ServiceInstance, _ client: KVClient, ttlSeconds: Int64 = 10,
        keys: InstanceKeys = InstanceKeys()
    ) throws(InvalidInstanceError) {
        try self.init(instance, client, ttlSeconds: ttlSeconds, keys: keys, drainTime: .zero)
    }

    /// Creates a registration that exists only while `isReady` returns true.
    ///
    /// The check runs every second, and more often at the start. It fails if it throws, or takes
    /// more than three seconds.
    public convenience init(
        _ instance: ServiceInstance, _ client: KVClient, ttlSeconds: Int64 = 10,
        keys: InstanceKeys = InstanceKeys(), isReady: @escaping @Sendable () async throws -> Bool
    ) throws(InvalidInstanceError) {
        try self.init(
            instance, client, ttlSeconds: ttlSeconds, keys: keys, drainTime: .zero, isReady: isReady
        )
    }

    /// Creates a registration that waits for `drainTime` after withdrawing the instance in a
    /// graceful shutdown, so that callers and proxies drop it before its server stops.
    public init(
        _ instance: ServiceInstance, _ client: KVClient, ttlSeconds: Int64 = 10,
        keys: InstanceKeys = InstanceKeys(), drainTime: Duration,
        isReady: (@Sendable () async throws -> Bool)? = nil
    ) throws(InvalidInstanceError) {
        record = try Self.readableRecord(of: instance)
        readiness = isReady.map(ReadinessCheck.init)
        self.drainTime = drainTime
        self.client = client
        self.ttlSeconds = ttlSeconds
        key = Array(keys.key(of: instance).utf8)
        logger = client.serviceLogger(about: "instance", "\(instance.service)/\(instance.id)")
    }

    /// Whether the store has this process's record, as far as it can know.
    public var isRegistered: Bool { reconciler.withLock { $0 }?.isStored(key) ?? false }

    /// Why writes or renewals are failing; nil if they are not.
    public var failure: KVClientError? {
        reconciler.withLock { $0 }.flatMap { Self.failure(in: $0.status) }
    }

    /// Keeps the instance registered until a graceful shutdown or cancellation, then withdraws it.
    ///
    /// Throws only if the cluster rejects the first registration, or if the client is shut down.
    public func run() async throws {
        let keys = KeyReconciler(
            client, ttlSeconds: ttlSeconds, isManaged: { [key] in $0 == key },
            report: { [logger] in Self.log($0, to: logger) })
        reconciler.withLock { $0 = keys }
        let failure = await cancelWhenGracefulShutdown { await self.maintain(keys) }
        reconciler.withLock { if $0 === keys { $0 = nil } }
        do throws(KVClientError) {
            try await keys.end()
            // A cancellation ends the wait.
            if failure == nil { try? await Task.sleep(for: drainTime) }
        } catch {
            logger.warning(
                "cannot withdraw the registration; it ends with its lease",
                metadata: ["error": "\(error)"])
        }
        if let failure { throw failure }
    }

    /// Returns the error that ends the service; nil if the task is cancelled.
    private func maintain(_ keys: KeyReconciler) async -> KVClientError? {
        let declared = Latch()
        return await withTaskGroup(of: KVClientError?.self) { group in
            group.addTask {
                await self.declareWhileReady(keys, opening: declared)
                return nil
            }
            group.addTask {
                await keys.run()
                return .clientShutDown
            }
            group.addTask {
                await declared.wait()
                if let rejection = await self.firstRejection(keys) { return rejection }
                await self.watch(keys)
                return .clientShutDown
            }
            defer { group.cancelAll() }
            for await case let failure? in group where !Task.isCancelled { return failure }
            return nil
        }
    }

    private func declareWhileReady(_ keys: KeyReconciler, opening declared: Latch) async {
        func declare() {
            keys.declare([(key, KeyDeclaration(record))])
            declared.open()
        }
        guard let readiness else { return declare() }
        await readiness.poll { outcome in
            switch outcome {
            case .ready:
                logger.info("the readiness check passes")
                declare()
            case .unready(let reason):
                logger.log(
                    level: declared.isOpen ? .warning : .info,
                    "not registered until the readiness check passes",
                    metadata: ["reason": "\(reason)"])
                keys.release()
            }
        }
    }

    /// Waits for the first registration, and returns the error if the cluster rejects it. Retryable
    /// errors are ignored, so that a service can start during an outage.
    private func firstRejection(_ keys: KeyReconciler) async -> KVClientError? {
        let status = await keys.firstStatus { $0.isSettled || $0.failure?.isRetryable == false }
        guard let failure = status.flatMap(Self.failure), !failure.isRetryable else { return nil }
        return failure
    }

    private func watch(_ keys: KeyReconciler) async {
        let updates = client.follow(.key(key)).retryingRejections(backoff: .afterUsualRejection) {
            [logger] error in
            logger.warning(
                "cannot watch the registration, so a deletion goes unnoticed",
                metadata: ["error": "\(error)"])
        }
        for await update in updates { keys.observe(update) }
    }

    private static func failure(in status: KeyReconciler.Status) -> KVClientError? {
        status.rejections.values.first ?? status.failure
    }

    private static func readableRecord(of instance: ServiceInstance) throws(InvalidInstanceError)
        -> [UInt8]
    {
        for (property, name) in [("service", instance.service), ("id", instance.id)] {
            guard let fault = InstanceKeys.fault(inName: name) else { continue }
            throw InvalidInstanceError(
                description:
                    "the instance's \(property) is invalid: \(fault); use a name like web-1"
            )
        }
        guard !instance.host.isEmpty else {
            throw InvalidInstanceError(
                description: "the instance's host is empty; give the address that callers reach")
        }
        let record = InstanceRecord.bytes(of: instance)
        let place = InstanceKeys.Place(
            service: instance.service, id: instance.id, isInService: instance.status.isInService)
        do throws(InstanceReader.Fault) {
            _ = try InstanceReader.read(place, value: record)
        } catch {
            throw InvalidInstanceError(description: "the instance is invalid: \(error.reason)")
        }
        return record
    }

    private static func log(_ event: KeyReconciler.Event, to logger: Logger) {
        switch event {
        case .leaseActive(let id, _):
            logger.info("the lease is active", metadata: ["lease": "\(String(id, radix: 16))"])
        case .renewalFailed(let error):
            logger.warning("cannot renew the lease; retrying", metadata: ["error": "\(error)"])
        case .leaseOverdue: logger.error("not registered: the lease was not renewed in time")
        case .leaseLost: logger.warning("the lease was lost; granting a new one")
        case .failed(let error):
            logger.warning("cannot update the registration", metadata: ["error": "\(error)"])
        case .recovered: logger.notice("the registration can be updated again")
        case .rejected(_, let error):
            logger.error("the registration is rejected", metadata: ["error": "\(error)"])
        case .yielded:
            logger.warning("not registered: another process uses this ID; waiting until it ends")
        case .repaired: logger.notice("registered again")
        }
    }
}
