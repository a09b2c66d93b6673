import KVClient
import KVDiscovery

/// Uses the libraries as Swift 6 programs do: from an actor, and with mixed types of bytes.
actor Tally {
    /// State that a closure can capture without the actor.
    private final class Part {
        private(set) var count: Int = 0

        func add(on owner: any Actor) {
            owner.preconditionIsolated()
            count += 1
        }
    }

    private var count: Int = 0
    private let part: Part = .init()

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

    /// Like `useClosures`, but no closure captures `self`, so none switches to the actor by itself.
    func usePart(_ client: KVClient, _ balancer: ServiceBalancer) async throws -> Int {
        let part: Part = part
        let owner: any Actor = self
        try await client.withLock("tally", value: "", ttlSeconds: 10) { _ in
            _ = try await client.get("tally")
            part.add(on: owner)
        }
        try await client.withLock([1], value: [], ttlSeconds: 10) { _ in part.add(on: owner) }
        try await client.withLock([1], value: "", ttlSeconds: 10, timeout: .zero) { _ in
            part.add(on: owner)
        }
        try await client.withLeadership(of: "tally", value: "a", ttlSeconds: 10) { _ in
            part.add(on: owner)
        }
        try await client.withLeadership(of: [1], value: [], ttlSeconds: 10) { _ in
            part.add(on: owner)
        }
        try await balancer.withInstance(key: "") { _ in part.add(on: owner) }
        try await balancer.withInstance(
            key: "", retryIf: { _ in false }, { _ in part.add(on: owner) })
        try await client.scan(.prefix("/services/"), revision: 0) { _ in part.add(on: owner) }
        var request = Etcd.RangeRequest.keys(.prefix("/services/"))
        request.limit = 10
        try await client.pages(request) { _ in part.add(on: owner) }
        try? await client.followLeader(of: [1]) { _ in
            part.add(on: owner)
            throw CancellationError()
        }
        return part.count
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
