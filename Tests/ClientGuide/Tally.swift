import KVClient
import KVDiscovery

/// Uses the libraries as Swift 6 programs do: from an actor, and with mixed types of bytes.
actor Tally {
    private var count: Int = 0

    /// Returns how many closures have run. The service must have one instance.
    func useClosures(_ client: KVClient, _ balancer: ServiceBalancer) async throws -> Int {
        try await client.withLock("tally") { _ in count += 1 }
        try await client.withLock([1], timeout: .zero) { _ in add(1) }
        try await client.withLeadership(of: "tally", value: "a") { _ in add(1) }
        try await balancer.withInstance { _ in count += 1 }
        try await balancer.withInstance(retryIf: { _ in count < 9 }, { _ in add(1) })
        try await client.scan(.prefix("/services/")) { count += $0.count }
        return count
    }

    /// Moves a pair's value to the key `moved`.
    func move(_ pair: Etcd.KeyValue, _ client: KVClient) async throws {
        guard let current = try await client.get(pair.key) else { return }
        try await client.put("moved", current.value)
        try await client.delete(.key(pair.key))
    }

    static func isDenial(_ error: KVClientError) -> Bool {
        error.kind == .refused(.permissionDenied)
    }

    private func add(_ number: Int) {
        preconditionIsolated()
        count += number
    }
}
