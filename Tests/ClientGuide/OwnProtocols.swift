import KVClient
import KVDiscovery

/// An application's protocols with the signatures of 0.7.0.
protocol PlainStore {
    func withLock<Value: Sendable>(
        _ name: [UInt8], value: [UInt8], ttlSeconds: Int64,
        _ body: (LockHandle) async throws -> Value
    ) async throws -> Value
    func withLock<Value: Sendable>(
        _ name: String, value: String, ttlSeconds: Int64, _ body: (LockHandle) async throws -> Value
    ) async throws -> Value
    func withLock<Value: Sendable>(
        _ name: some KVBytes, value: some KVBytes, ttlSeconds: Int64, timeout: Duration?,
        _ body: (LockHandle) async throws -> Value
    ) async throws -> Value
    func withLeadership<Value: Sendable>(
        of election: [UInt8], value: [UInt8], ttlSeconds: Int64,
        _ body: (LockHandle) async throws -> Value
    ) async throws -> Value
    func withLeadership<Value: Sendable>(
        of election: String, value: String, ttlSeconds: Int64,
        _ body: (LockHandle) async throws -> Value
    ) async throws -> Value
    func followLeader(of election: [UInt8], _ body: (Etcd.KeyValue?) async throws -> Void)
        async throws
    func pages(_ request: Etcd.RangeRequest, _ body: (Etcd.RangeResponse) async throws -> Void)
        async throws
    func scan(_ range: KeyRange, revision: Int64, _ body: ([Etcd.KeyValue]) async throws -> Void)
        async throws -> Int64
}

protocol PlainBalancer {
    func withInstance<Value: Sendable>(key: String, _ body: (ServiceInstance) async throws -> Value)
        async throws -> Value
    func withInstance<Value: Sendable>(
        key: String, retryIf isRetryable: (any Error) -> Bool,
        _ body: (ServiceInstance) async throws -> Value
    ) async throws -> Value
}

/// One with a signature of 0.8.0.
protocol IsolatedStore {
    nonisolated(nonsending) func withLock<Value: Sendable>(
        _ name: String, value: String, ttlSeconds: Int64,
        _ body: nonisolated(nonsending) (LockHandle) async throws -> Value
    ) async throws -> Value
}

extension KVClient: PlainStore, IsolatedStore {}
extension ServiceBalancer: PlainBalancer {}

/// Returns how many closures have run. The service must have one instance.
func useOwnProtocols(_ store: some PlainStore, _ balancer: some PlainBalancer) async throws -> Int {
    var count: Int = 0
    try await store.withLock([1], value: [], ttlSeconds: 60) { _ in count += 1 }
    try await store.withLock("a", value: "", ttlSeconds: 60) { _ in count += 1 }
    try await store.withLock("a", value: "", ttlSeconds: 60, timeout: nil) { _ in count += 1 }
    try await store.withLeadership(of: [1], value: [], ttlSeconds: 60) { _ in count += 1 }
    try await store.withLeadership(of: "a", value: "", ttlSeconds: 60) { _ in count += 1 }
    try? await store.followLeader(of: [1]) { _ in
        count += 1
        throw CancellationError()
    }
    var request = Etcd.RangeRequest.keys(.prefix("/services/"))
    request.limit = 10
    try await store.pages(request) { _ in count += 1 }
    _ = try await store.scan(.prefix("/services/"), revision: 0) { _ in count += 1 }
    try await balancer.withInstance(key: "") { _ in count += 1 }
    try await balancer.withInstance(key: "", retryIf: { _ in false }, { _ in count += 1 })
    return count
}
