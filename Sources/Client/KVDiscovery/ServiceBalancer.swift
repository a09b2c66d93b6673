import KVClient
import Logging
import MartletTextDecoding
import ServiceLifecycle
import Synchronization

/// A client-side load balancer that retries a failed request on another instance.
///
/// The balancer watches the instances that are registered in the store. It keeps the last list when
/// the watch fails, so an outage of the store does not stop requests. An early request waits a
/// limited time for the first list, so it does not fail merely because the watch is starting. Each
/// pass tries an instance at most once, so a dead one that is still registered cannot use up the
/// retries. The pause between passes grows and has jitter, so callers do not retry together.
public final class ServiceBalancer: Service {
    /// The balancer has no instance to send a request to.
    public struct NoInstanceAvailableError: Error, Sendable, CustomStringConvertible {
        /// The service's name.
        public let service: String
        /// Why the instances cannot be read; nil if they can.
        public let cause: KVClientError?

        /// Creates an error.
        public init(service: String, cause: KVClientError? = nil) {
            self.service = service
            self.cause = cause
        }

        /// A one-line message.
        public var description: String {
            let remedy = "check that it is registered and that ServiceBalancer.run() is running"
            return "no instance of \(service) is available; \(cause?.description ?? remedy)"
        }
    }

    /// The retry policy for when all instances have failed.
    public struct Retries: Equatable, Sendable {
        /// The maximum number of passes over the instances.
        public var rounds = 3
        /// The delay after the first pass. It doubles after each further one.
        public var initialBackoff = Duration.milliseconds(100)

        /// Creates a policy of three passes within a second.
        public init() {}
    }

    private struct Attempt {
        let instance: ServiceInstance
        /// The pool's sequence number.
        let choice: Int
        let beganCancelled: Bool = Task.isCancelled
    }

    private let service: String
    private let client: KVClient
    private let keys: InstanceKeys
    private let cache: InstanceCache?
    private let logger: Logger
    /// Opens with the first list, or with the first failure to get one.
    private let firstResult: Latch = .init()
    private let hasList: Atomic<Bool> = Atomic(false)
    private let watchFailure: Mutex<KVClientError?> = Mutex(nil)
    private let pool: Mutex<ServicePool>
    private let retries: Retries

    /// Creates a balancer. It has no instances until `run` is called.
    public init(
        _ service: String, _ client: KVClient, strategy: LoadBalancingStrategy = .roundRobin,
        keys: InstanceKeys = InstanceKeys(), cachePath: String? = nil, retries: Retries = Retries()
    ) {
        self.service = service
        self.retries = retries
        self.client = client
        self.keys = keys
        cache = cachePath.map { InstanceCache(path: $0, keys: keys) }
        logger = client.serviceLogger(about: "service", service)
        pool = Mutex(ServicePool(strategy))
    }

    /// A balancer that calls other zones only when no instance in the preferred one works.
    public convenience init(
        _ service: String, _ client: KVClient, preferring preference: ZonePreference?,
        strategy: LoadBalancingStrategy = .roundRobin, keys: InstanceKeys = InstanceKeys(),
        cachePath: String? = nil, retries: Retries = Retries()
    ) {
        self.init(
            service, client, strategy: strategy, keys: keys, cachePath: cachePath, retries: retries)
        pool.withLock { $0.zonePreference = preference }
    }

    /// Why the instances may be outdated; nil while they are being watched.
    public var failure: KVClientError? { watchFailure.withLock { $0 } }

    /// Watches the service's instances until a graceful shutdown or cancellation. The last list
    /// stays in use during a failure, and afterwards.
    ///
    /// Throws only if the cluster rejects the first read, or if the client is shut down.
    public func run() async throws {
        defer { firstResult.open() }
        try await cancelWhenGracefulShutdown { try await self.follow() }
    }

    private func follow() async throws(KVClientError) {
        var backoff = Backoff.afterRejection
        while !Task.isCancelled {
            let follower = ServiceFollower(
                client, service: service, keys: keys, cache: cache,
                onConnection: { self.record($0) }, report: { self.use($0) })
            guard let error = await follower.run(), !Task.isCancelled else { return }
            if failure == nil { backoff = .afterRejection }
            record(error)
            guard hasList.load(ordering: .relaxed), error.kind != .cancelled else { throw error }
            try? await Task.sleep(for: backoff.next())
        }
    }

    func use(_ instances: [ServiceInstance]) {
        pool.withLock { $0.update(instances) }
        hasList.store(true, ordering: .relaxed)
        firstResult.open()
    }

    private func record(_ failure: KVClientError?) {
        let previous = watchFailure.withLock { exchange(&$0, with: failure) }
        guard failure?.kind != previous?.kind else { return }
        guard let failure else { return logger.notice("the instances are up to date again") }
        firstResult.open()
        logger.warning(
            "cannot watch the instances; using the last known ones",
            metadata: ["error": "\(failure)"])
    }

    /// Calls `body` with an instance, and with the next one whenever it throws. After the last
    /// pass, rethrows the last error. A cancelled call is not retried.
    ///
    /// Each error counts against its instance, except during the caller's graceful shutdown. A
    /// cancellation counts if no other call to that instance has ended meanwhile.
    ///
    /// An early call waits for the first list, for at most the client's command timeout.
    ///
    /// - Parameters:
    ///   - key: the hash key for `consistentHash`.
    ///   - body: sends the request to the chosen instance.
    nonisolated(nonsending) public func withInstance<Value: Sendable>(
        key: String = "", _ body: nonisolated(nonsending) (ServiceInstance) async throws -> Value
    ) async throws -> Value {
        try await withInstance(key: key, retryIf: { _ in true }, body)
    }

    /// Like `withInstance(key:_:)`, but retries only the errors that `isRetryable` accepts. Any
    /// other error is taken for the caller's own: it is thrown at once, and does not count against
    /// the instance.
    nonisolated(nonsending) public func withInstance<Value: Sendable>(
        key: String = "", retryIf isRetryable: (any Error) -> Bool,
        _ body: nonisolated(nonsending) (ServiceInstance) async throws -> Value
    ) async throws -> Value {
        try await call(key: key, body) { error, isCancelled in
            let isFailure: Bool = isCancelled || isRetryable(error)
            return (isFailure: isFailure, isRetryable: isFailure)
        }
    }

    /// Like `withInstance(key:_:)`, but decides separately whether to retry an error, and whether it
    /// counts against the instance.
    ///
    /// - Parameters:
    ///   - key: the hash key for `consistentHash`.
    ///   - isRetryable: whether the request may be sent again.
    ///   - isFailure: whether the instance is to blame. It also gets the error of a cancelled call.
    ///   - body: sends the request to the chosen instance.
    nonisolated(nonsending) public func withInstance<Value: Sendable>(
        key: String = "", retryIf isRetryable: (any Error) -> Bool,
        blameIf isFailure: (any Error) -> Bool,
        _ body: nonisolated(nonsending) (ServiceInstance) async throws -> Value
    ) async throws -> Value {
        try await call(key: key, body) { error, isCancelled in
            (isFailure: isFailure(error), isRetryable: !isCancelled && isRetryable(error))
        }
    }

    nonisolated(nonsending) private func call<Value: Sendable>(
        key: String, _ body: nonisolated(nonsending) (ServiceInstance) async throws -> Value,
        judge: (any Error, _ isCancelled: Bool) -> (isFailure: Bool, isRetryable: Bool)
    ) async throws -> Value {
        if !firstResult.isOpen {
            await firstResult.wait(atMost: client.configuration.commandTimeout)
        }
        var pause = retries.initialBackoff
        for round in 1... {
            var tried: Set<ExactText> = []
            var lastError: (any Error)?
            while let attempt = begin(key: key, without: tried) {
                let instance: ServiceInstance = attempt.instance
                defer { pool.withLock { $0.release(instance.id) } }
                do {
                    let value = try await callIsolated(body, with: instance)
                    pool.withLock { $0.succeed(instance.id) }
                    return value
                } catch {
                    // Most clients report a cancellation with an error of their own.
                    let isCancelled: Bool = Task.isCancelled || error is CancellationError
                    let verdict = judge(error, isCancelled)
                    recordError(of: attempt, isFailure: verdict.isFailure, isCancelled: isCancelled)
                    guard verdict.isRetryable, !isCancelled else { throw error }
                    tried.insert(instance.id.exact)
                    lastError = error
                }
            }
            guard round < retries.rounds else {
                throw lastError ?? NoInstanceAvailableError(service: service, cause: failure)
            }
            // Add jitter, so that many callers do not retry at the same time.
            try await Task.sleep(for: pause * Double.random(in: 0.75...1.25))
            pause *= 2
        }
        throw NoInstanceAvailableError(service: service, cause: failure)
    }

    private func begin(key: String, without tried: Set<ExactText>) -> Attempt? {
        pool.withLock { pool in
            guard let instance = pool.take(key: key, excluding: tried) else { return nil }
            return Attempt(instance: instance, choice: pool.choices)
        }
    }

    private func recordError(of attempt: Attempt, isFailure: Bool, isCancelled: Bool) {
        guard !attempt.beganCancelled, !Task.isShuttingDownGracefully else { return }
        let id: String = attempt.instance.id
        pool.withLock { pool in
            switch (isFailure: isFailure, isCancelled: isCancelled) {
            case (isFailure: true, isCancelled: true): pool.abandon(id, choice: attempt.choice)
            case (isFailure: true, isCancelled: false): pool.fail(id)
            case (isFailure: false, isCancelled: false): pool.succeed(id)
            case (isFailure: false, isCancelled: true): break
            }
        }
    }

    func breaker(of id: String) -> CircuitBreaker.State? {
        pool.withLock { $0.condition(of: id)?.breaker }
    }
}
