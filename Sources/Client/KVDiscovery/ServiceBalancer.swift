import KVClient
import Synchronization
import TextDecoding

/// A client-side load balancer that retries a failed request on another instance.
public final class ServiceBalancer: Sendable {
    /// The balancer has no instance to send a request to.
    public struct NoInstanceAvailableError: Error, Sendable, CustomStringConvertible {
        /// The service's name.
        public let service: String
        /// A one-line message.
        public var description: String {
            "no instance of \(service) is available; check that it is registered and that ServiceBalancer.run() is running"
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

    private let service: String
    private let instances: ServiceInstances
    private let pool: Mutex<ServicePool>
    private let retries: Retries

    /// Creates a balancer. It has no instances until `run` is called.
    public init(
        _ service: String, _ client: KVClient, strategy: LoadBalancingStrategy = .roundRobin,
        keys: InstanceKeys = InstanceKeys(), cachePath: String? = nil, retries: Retries = Retries()
    ) {
        self.service = service
        self.retries = retries
        instances = client.instances(of: service, keys: keys, cachePath: cachePath)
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

    /// Watches the service's instances until the task is cancelled.
    public func run() async throws {
        for try await instances in instances { pool.withLock { $0.update(instances) } }
    }

    /// Calls `body` with an instance, and with the next one whenever it throws. After the last
    /// pass, rethrows the last error.
    ///
    /// - Parameters:
    ///   - key: the hash key for `consistentHash`.
    ///   - body: sends the request to the chosen instance.
    public func withInstance<Value: Sendable>(
        key: String = "", _ body: (ServiceInstance) async throws -> Value
    ) async throws -> Value {
        try await withInstance(key: key, retryIf: { _ in true }, body)
    }

    /// Like `withInstance(key:_:)`, but retries only the errors that `isRetryable` accepts. Any
    /// other error is thrown at once, and the instance's circuit breaker records a success.
    public func withInstance<Value: Sendable>(
        key: String = "", retryIf isRetryable: (any Error) -> Bool,
        _ body: (ServiceInstance) async throws -> Value
    ) async throws -> Value {
        var pause = retries.initialBackoff
        for round in 1... {
            var tried: Set<ExactText> = []
            var lastError: (any Error)?
            while let instance = pool.withLock({ $0.take(key: key, wasTried: tried.contains) }) {
                defer { pool.withLock { $0.release(instance.id) } }
                do {
                    let value = try await body(instance)
                    pool.withLock { $0.succeed(instance.id) }
                    return value
                } catch is CancellationError {
                    throw CancellationError()
                } catch {
                    guard isRetryable(error) else {
                        pool.withLock { $0.succeed(instance.id) }
                        throw error
                    }
                    pool.withLock { $0.fail(instance.id) }
                    tried.insert(instance.id.exact)
                    lastError = error
                }
            }
            guard round < retries.rounds else {
                throw lastError ?? NoInstanceAvailableError(service: service)
            }
            // Add jitter, so that many callers do not retry at the same time.
            try await Task.sleep(for: pause * Double.random(in: 0.75...1.25))
            pause *= 2
        }
        throw NoInstanceAvailableError(service: service)
    }
}
