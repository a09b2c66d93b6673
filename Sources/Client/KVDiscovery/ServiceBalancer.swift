import KVClient
import Synchronization

/// Calls a service at one of its instances, and at the next one when that fails.
public final class ServiceBalancer: Sendable {
    /// Why a call came to nothing.
    public struct Unserved: Error, Sendable, CustomStringConvertible {
        /// The service's name.
        public let service: String
        /// One line for humans.
        public var description: String {
            "no instance of \(service) is known; is it registered, and is somebody running the balancer?"
        }
    }

    /// Pauses between rounds in which all instances failed.
    public struct Retries: Equatable, Sendable {
        /// Rounds at most.
        public var rounds = 3
        /// The first pause; each one after it is twice as long.
        public var firstPause = Duration.milliseconds(100)

        /// Three rounds within a second.
        public init() {}
    }

    private let service: String
    private let instances: ServiceInstances
    private let pool: Mutex<ServicePool>
    private let retries: Retries

    /// A balancer that knows no instances until `run`.
    public init(
        _ service: String, _ client: KVClient, strategy: PickStrategy = .roundRobin,
        keys: InstanceKeys = InstanceKeys(), copyPath: String? = nil, retries: Retries = Retries()
    ) {
        self.service = service
        self.retries = retries
        instances = client.instances(of: service, keys: keys, copyPath: copyPath)
        pool = Mutex(ServicePool(strategy))
    }

    /// A balancer that calls other zones only when no instance in the preferred one works.
    public convenience init(
        _ service: String, _ client: KVClient, preferring preference: ZonePreference?,
        strategy: PickStrategy = .roundRobin, keys: InstanceKeys = InstanceKeys(),
        copyPath: String? = nil, retries: Retries = Retries()
    ) {
        self.init(
            service, client, strategy: strategy, keys: keys, copyPath: copyPath, retries: retries)
        pool.withLock { $0.zonePreference = preference }
    }

    /// Follows the service's instances until the task is cancelled.
    public func run() async throws {
        for try await instances in instances { pool.withLock { $0.update(instances) } }
    }

    /// Gives an instance to a closure; if that throws, the next one, until one succeeds or all rounds are over. Then
    /// it throws what the last one threw.
    ///
    /// - Parameter key: what `consistentHash` goes by.
    public func withInstance<Value: Sendable>(
        key: String = "", _ body: (ServiceInstance) async throws -> Value
    ) async throws -> Value {
        try await withInstance(key: key, retryIf: { _ in true }, body)
    }

    /// The same, but retries only the errors that `isRetryable` accepts. Any other error is thrown
    /// at once, and counts as a response for the instance's circuit breaker.
    public func withInstance<Value: Sendable>(
        key: String = "", retryIf isRetryable: (any Error) -> Bool,
        _ body: (ServiceInstance) async throws -> Value
    ) async throws -> Value {
        var pause = retries.firstPause
        for round in 1... {
            var tried: Set<String> = []
            var lastError: (any Error)?
            while let instance = pool.withLock({ $0.take(key: key, without: tried) }) {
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
                    tried.insert(instance.id)
                    lastError = error
                }
            }
            guard round < retries.rounds else { throw lastError ?? Unserved(service: service) }
            // Spread, so that many callers don't come back at the same moment.
            try await Task.sleep(for: pause * Double.random(in: 0.75...1.25))
            pause *= 2
        }
        throw Unserved(service: service)
    }
}
