import KVClient
import KVDiscovery

/// An application's protocols. `NonisolatedNonsendingByDefault` gives them the libraries' isolation.
protocol OwnStore {
    func withLock<Value: Sendable>(
        _ name: String, value: String, ttlSeconds: Int64, _ body: (LockHandle) async throws -> Value
    ) async throws -> Value
    func scan(_ range: KeyRange, revision: Int64, _ body: ([Etcd.KeyValue]) async throws -> Void)
        async throws -> Int64
}

protocol OwnBalancer {
    func withInstance<Value: Sendable>(key: String, _ body: (ServiceInstance) async throws -> Value)
        async throws -> Value
}

extension KVClient: OwnStore {}
extension ServiceBalancer: OwnBalancer {}

/// Returns how many closures have run. The service must have one instance.
func useOwnProtocols(_ store: some OwnStore, _ balancer: some OwnBalancer) async throws -> Int {
    var count: Int = 0
    try await store.withLock("a", value: "", ttlSeconds: 60) { _ in count += 1 }
    _ = try await store.scan(.prefix("/services/"), revision: 0) { _ in count += 1 }
    try await balancer.withInstance(key: "") { _ in count += 1 }
    return count
}
