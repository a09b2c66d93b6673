// The names of earlier releases. They forward to the current names, and must keep compiling.

import KVClient

/// The former name of `CircuitBreaker`.
@available(*, deprecated, renamed: "CircuitBreaker")
public typealias Breaker = CircuitBreaker

/// The former name of `InstanceCache`.
@available(*, deprecated, renamed: "InstanceCache")
public typealias LastGoodCopy = InstanceCache

/// The former name of `LoadBalancingStrategy`.
@available(*, deprecated, renamed: "LoadBalancingStrategy")
public typealias PickStrategy = LoadBalancingStrategy

extension CircuitBreaker.Limits {
    /// The former name of `initialBackoff`.
    @available(*, deprecated, renamed: "initialBackoff")
    public var firstPause: Duration {
        get { initialBackoff }
        set { initialBackoff = newValue }
    }

    /// The former name of `maxBackoff`.
    @available(*, deprecated, renamed: "maxBackoff")
    public var longestPause: Duration {
        get { maxBackoff }
        set { maxBackoff = newValue }
    }
}

extension InstanceCache {
    /// The former name of `write(_:)`.
    @available(*, deprecated, renamed: "write(_:)")
    public func keep(_ instances: [ServiceInstance]) throws { try write(instances) }
}

extension InstanceKeys {
    /// The former name of `init(prefix:)`.
    @available(*, deprecated, renamed: "init(prefix:)")
    public init(folder: String) { self.init(prefix: folder) }

    /// The former name of `servicePrefix(of:)`.
    @available(*, deprecated, renamed: "servicePrefix(of:)")
    public func folder(of service: String) -> String { servicePrefix(of: service) }

    /// The former name of `outOfServicePrefix(of:)`.
    @available(*, deprecated, renamed: "outOfServicePrefix(of:)")
    public func folderOutOfService(of service: String) -> String { outOfServicePrefix(of: service) }
}

extension KVClient {
    /// The former name of `instances(of:keys:cachePath:)`.
    @available(*, deprecated, renamed: "instances(of:keys:cachePath:)")
    public func instances(
        of service: String, keys: InstanceKeys = InstanceKeys(), copyPath: String?
    ) -> ServiceInstances {
        instances(of: service, keys: keys, cachePath: copyPath)
    }
}

extension ServiceBalancer {
    /// The former name of `NoInstanceAvailableError`.
    @available(*, deprecated, renamed: "NoInstanceAvailableError")
    public typealias Unserved = NoInstanceAvailableError

    /// The former name of `init(_:_:strategy:keys:cachePath:retries:)`.
    @available(*, deprecated, renamed: "init(_:_:strategy:keys:cachePath:retries:)")
    public convenience init(
        _ service: String, _ client: KVClient, strategy: LoadBalancingStrategy = .roundRobin,
        keys: InstanceKeys = InstanceKeys(), copyPath: String?, retries: Retries = Retries()
    ) {
        self.init(
            service, client, strategy: strategy, keys: keys, cachePath: copyPath, retries: retries)
    }

    /// The former name of `init(_:_:preferring:strategy:keys:cachePath:retries:)`.
    @available(*, deprecated, renamed: "init(_:_:preferring:strategy:keys:cachePath:retries:)")
    public convenience init(
        _ service: String, _ client: KVClient, preferring preference: ZonePreference?,
        strategy: LoadBalancingStrategy = .roundRobin, keys: InstanceKeys = InstanceKeys(),
        copyPath: String?, retries: Retries = Retries()
    ) {
        self.init(
            service, client, preferring: preference, strategy: strategy, keys: keys,
            cachePath: copyPath, retries: retries)
    }
}

extension ServiceBalancer.Retries {
    /// The former name of `initialBackoff`.
    @available(*, deprecated, renamed: "initialBackoff")
    public var firstPause: Duration {
        get { initialBackoff }
        set { initialBackoff = newValue }
    }
}
