import Foundation
import KVClient
import KVDiscovery
import MartletProcessSupport
import Synchronization
import Testing

/// Tests `KVDiscovery` and `KVClient.follow` against real members.
@Suite("Service discovery in Swift", .serialized)
struct DiscoveryTests {
    @Test("following a range misses no change across compactions and member crashes")
    func follow() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let client = try cluster.makeClient()
        try await client.put("a/1", "x")
        let seen = Mutex<[String: String]>([:])
        let following = Task {
            for try await notice in client.follow(.prefix("a/")) {
                switch notice {
                case .state(let pairs, _):
                    seen.withLock { seen in
                        seen = [:]
                        for pair in pairs { seen[pair.keyText] = pair.valueText }
                    }
                case .changes(let events, _):
                    seen.withLock { seen in
                        for event in events {
                            seen[event.kv.keyText] = event.type == .put ? event.kv.valueText : nil
                        }
                    }
                case .interrupted, .resumed: break
                }
            }
        }
        try await eventually("the state") { seen.withLock { $0 } == ["a/1": "x"] }
        for member in 0..<3 {
            cluster.kill9(member)
            for number in 0..<20 {
                try await eventually("a write") {
                    try await write(client, "a/\(number)", "\(member)")
                }
            }
            if member == 1 {
                _ = try await client.compact(client.range(.keys(.prefix("a/"))).header.revision)
            }
            try cluster.start(member)
            try await cluster.waitUntilServing()
        }
        #expect(try await client.delete(.key("a/0")) == 1)
        let all = Dictionary(uniqueKeysWithValues: (1..<20).map { ("a/\($0)", "2") })
        try await eventually("the last change") { seen.withLock { $0 } == all }
        following.cancel()
        try await following.value
    }

    /// Returns false for a retryable failure, as during an election. These writes are idempotent.
    private func write(_ client: KVClient, _ key: String, _ value: String) async throws -> Bool {
        do {
            try await client.put(key, value)
            return true
        } catch {
            guard error.isRetryable else { throw error }
            return false
        }
    }

    /// The addresses of each list of instances.
    private final class ReceivedLists: Sendable {
        private let lists = Mutex<[[String]]>([])

        func withLock<Value>(_ body: (inout sending [[String]]) -> sending Value) -> Value {
            lists.withLock(body)
        }

        func listen(_ client: KVClient, _ copyPath: String) -> Task<Void, any Error> {
            Task {
                for try await instances in client.instances(of: "web", cachePath: copyPath) {
                    lists.withLock { $0.append(instances.map(\.address)) }
                }
            }
        }
    }

    @Test("instance lists follow registrations, and come from the cache file during an outage")
    func instances() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try cluster.makeClient()
        let copy = cluster.directory.appendingPathComponent("copy").path
        let received = ReceivedLists()
        let session = LeaseSession(client, ttlSeconds: 600) { client, lease in
            try await client.put("/services/web/1", "10.0.0.1:80", lease: lease)
        }
        var listening = received.listen(client, copy)
        try await eventually("the empty list") { received.withLock { $0 } == [[]] }
        try await session.start()
        try await eventually("the first") { received.withLock { $0.last } == ["10.0.0.1:80"] }

        // A restarted program resumes its lease, or gets a new one if that has expired.
        let id = await session.id
        let successor = LeaseSession(client, ttlSeconds: 600) { client, lease in
            try await client.put("/services/web/2", "10.0.0.2:80", lease: lease)
        }
        try await successor.resume(id)
        #expect(await successor.id == id)
        try await eventually("both") { received.withLock { $0.last?.count } == 2 }
        try await session.end()
        try await eventually("nobody") { received.withLock { $0.last } == [] }
        try await successor.resume(id)
        #expect(await successor.id != id)
        try await eventually("the second") { received.withLock { $0.last } == ["10.0.0.2:80"] }
        listening.cancel()
        _ = await listening.result

        cluster.kill9(0)
        received.withLock { $0 = [] }
        let late = try cluster.makeClient(commandTimeout: .seconds(1))
        listening = received.listen(late, copy)
        try await eventually("the cached list") { received.withLock { $0 } == [["10.0.0.2:80"]] }
        listening.cancel()
    }

    @Test("the balancer retries on the next instance, and avoids a failing one for a while")
    func balancer() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try cluster.makeClient()
        // Keep the cluster alive; its deinit stops the members.
        defer { withExtendedLifetime(cluster) {} }
        let balancer = ServiceBalancer("web", client)
        let running = Task { try await balancer.run() }
        defer { running.cancel() }
        await #expect(throws: ServiceBalancer.NoInstanceAvailableError.self) {
            try await balancer.withInstance { $0.id }
        }
        for id in ["bad", "good"] { try await client.put("/services/web/\(id)", "10.0.0.1:80") }
        let tries = Mutex<[String]>([])
        struct Bad: Error {}
        for _ in 0..<20 {
            let id = try await balancer.withInstance { instance in
                tries.withLock { $0.append(instance.id) }
                if instance.id == "bad" { throw Bad() }
                return instance.id
            }
            #expect(id == "good")
        }
        #expect(tries.withLock { $0.count { $0 == "bad" } } <= 4)
        await #expect(throws: Bad.self) { try await balancer.withInstance { _ in throw Bad() } }

        for (isRetryable, expectedRuns) in [(false, 1), (true, 6)] {
            var runs = 0
            await #expect(throws: Bad.self) {
                try await balancer.withInstance(retryIf: { $0 is Bad && isRetryable }) { _ in
                    runs += 1
                    throw Bad()
                }
            }
            #expect(runs == expectedRuns)
        }
    }
}
