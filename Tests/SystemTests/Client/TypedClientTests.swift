import InMemoryLogging
import KVClient
import Logging
import MartletProcessSupport
import Testing

@Suite("Typed transactions, leader changes and logging", .serialized, .failsOnHang)
struct TypedClientTests {
    @Test("every condition and operation has the intended effect on the server")
    func transactions() async throws {
        let harness = try await KvctlHarness()
        let client = try harness.cluster.makeClient()
        let lease = try await client.leaseGrant(ttlSeconds: 600).id
        let created = try await client.put("k", "a").header.revision
        let stale = try #require(try await client.get("k"))
        try await client.put("k", "b", lease: lease)
        let holding: [KVTransaction.Condition] = [
            .value(of: "k", .greater, "a"), .value(of: "k", .notEqual, [UInt8(0)]), .exists("k"),
            .version(of: "k", .equal, 2), .createRevision(of: "k", .less, created + 1),
            .modRevision(of: "k", .equal, created + 1), .lease(of: "k", .equal, lease),
            .missing("other"),
        ]
        #expect(try await client.commit(KVTransaction(if: holding, then: [])).succeeded)
        for failing: KVTransaction.Condition in [
            .missing("k"), .exists("other"), .unchanged(stale),
        ] {
            let outcome = try await client.commit(
                KVTransaction(if: [failing], then: [.delete(.key("k"))], else: [.get(.key("k"))]))
            #expect(!outcome.succeeded && outcome.pairs.map(\.valueText) == ["b"])
        }
        let nested = KVTransaction(then: [.get(.prefix("n/"))])
        let outcome = try await client.commit(
            KVTransaction(then: [
                .put("n/1", "x", lease: lease), .delete(.key("k")), .transaction(nested),
            ]))
        #expect(outcome.results.prefix(2) == [.put, .delete(count: 1)])
        #expect(outcome.pairs.map(\.lease) == [lease] && outcome.revision == created + 2)
        withExtendedLifetime(harness) {}
    }

    @Test("the sequence follows a leader's election, proclamation and resignation")
    func leaderChanges() async throws {
        let harness = try await KvctlHarness()
        let client = try harness.cluster.makeClient()
        var changes = client.leaderChanges(of: "e").makeAsyncIterator()
        #expect(try await changes.next() == .some(nil))
        let (values, proclaim) = AsyncStream<String>.makeStream()
        let leading = Task {
            try await client.withLeadership(of: "e", value: "first", ttlSeconds: 600) { hold in
                for await value in values { try await client.proclaim(value, as: hold) }
            }
        }
        #expect(try await changes.next()??.valueText == "first")
        proclaim.yield("second")
        #expect(try await changes.next()??.valueText == "second")
        #expect(try await client.leader(of: "e")?.valueText == "second")
        proclaim.finish()
        try await leading.value
        #expect(try await changes.next() == .some(nil))

        let observing = Task { for try await _ in client.leaderChanges(of: "e") {} }
        observing.cancel()
        try await observing.value
        withExtendedLifetime(harness) {}
    }

    @Test("a failover is logged")
    func logging() async throws {
        let harness = try await KvctlHarness()
        let endpoints = "127.0.0.1:\(try Ports.free(1)[0]),\(harness.cluster.endpoints)"
        var configuration = KVClientConfiguration(endpoints: try Endpoint.list(endpoints))
        let handler = InMemoryLogHandler()
        configuration.logger = Logger(label: "test") { _ in handler }
        try await KVClient(configuration).put("k", "v")
        try await eventually("both messages") {
            Set(handler.entries.map { "\($0.message)" }).isSuperset(of: [
                "cannot connect", "switched endpoint",
            ])
        }
        withExtendedLifetime(harness) {}
    }
}
