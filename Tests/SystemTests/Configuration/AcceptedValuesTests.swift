import Configuration
import Foundation
import KVClient
import KVRollouts
import MartletProcessSupport
import Testing

@testable import KVConfiguration

/// The provider's cases that `DeliveryTableTests` does not have.
@Suite("Accepted values of a Swift service", .serialized, .failsOnHang)
struct AcceptedValuesTests {
    private let cluster: ProcessCluster
    private let client: KVClient

    init() async throws {
        cluster = try await ProcessCluster.started(size: 1)
        client = try cluster.makeClient()
        try await client.put("/app/workers", "16")
    }

    private func start(_ configure: (inout KVConfigurationProvider.Options) -> Void) async throws
        -> KVConfigurationProvider
    {
        var options = KVConfigurationProvider.Options()
        options.subscriber = Subscriber(name: "a")
        options.logger = LibraryCluster.quiet
        configure(&options)
        return try await KVConfigurationProvider(client, prefix: "/app/", options: options)
    }

    private func stage(_ workers: String) throws {
        try cluster.control("rollout", "start", "/app/workers", workers, "--to", "100%")
    }

    private func status() async throws -> SubscriberStatus? {
        try await client.get("martlet/instances/a//app/").flatMap { SubscriberStatus($0) }
    }

    private func waitForFailure() async throws {
        try await eventually("the failure") {
            try await client.range(.keys(.prefix("martlet/rollouts/refusals/"))).count == 1
        }
    }

    @Test("a canary that starts with a rejected value runs the stable one, which it then requires")
    func startingCanary() async throws {
        try stage("four")
        let provider = try await start {
            $0.validate = { _ = try $0.requiredInt(forKey: "workers") }
        }
        let config = ConfigReader(provider: provider)
        #expect(try await config.fetchInt(forKey: "workers") == 16)
        async let _: Void = provider.run()
        try await waitForFailure()
        try await eventually("the stable value") { provider.rejection == nil }
        try await client.delete(.prefix("/app/"))
        try await eventually("the rejection") { provider.rejection != nil }
        #expect(config.int(forKey: "workers") == 16)
    }

    @Test("without a validation, a canary fails at its first read", arguments: [false, true])
    func firstRead(hasSettled: Bool) async throws {
        let provider = try await start { $0.settlingTime = hasSettled ? .zero : beyondHangLimit }
        let config = ConfigReader(provider: provider)
        async let _: Void = provider.run()
        try await eventually("stable values need no settling") { try await status() != nil }
        try stage("four")
        try await eventually("the staged value") { config.string(forKey: "workers") == "four" }
        // The provider has finished with one update before it takes the next.
        try await client.put("/app/name", "shop")
        try await eventually("the next update") { config.string(forKey: "name") == "shop" }
        try await eventually("the status") { try await status()?.isInRollout == hasSettled }
        #expect(config.int(forKey: "workers") == nil)
        try await waitForFailure()
    }

    @Test("changes of other keys do not keep a canary from settling")
    func busyKey() async throws {
        try stage("8")
        let provider = try await start { $0.settlingTime = .seconds(1) }
        async let _: Void = provider.run()
        try await eventually("the success") {
            try await client.put("/app/busy", UUID().uuidString)
            return try await status()?.isInRollout == true
        }
    }

    @Test("a broken document is not taken for an empty one", arguments: ["db", "db/a.yaml"])
    func brokenAtStart(name: String) async throws {
        try await client.put("/app/" + name, "port: 1")
        let revision = try await client.put("/app/" + name, "port: [2").header.revision
        let provider = try await start { $0.expandsDocuments = true }
        #expect(ConfigReader(provider: provider).int(forKey: "db.port") == 1)
        _ = try await client.compact(revision)
        await #expect(throws: KVConfigurationError.self) {
            try await start { options in
                options.expandsDocuments = true
                if name == "db" { options.validate = { _ = $0.int(forKey: "db.port") } }
            }
        }
    }

    @Test("another ID, a lower revision or another history reveals a rebuilt store")
    func origins() async throws {
        let own = try #require(try await StoreOrigin.read(of: .prefix("/app/"), client))
        try await client.delete(.prefix("/app/"))
        let others: [StoreOrigin] = [
            StoreOrigin(clusterID: own.clusterID &+ 1, revision: own.revision),
            StoreOrigin(clusterID: own.clusterID, revision: own.revision + 100),
            StoreOrigin(clusterID: own.clusterID, revision: own.revision - 1),
        ]
        for origin in others + [own] {
            #expect(try await origin.isReplaced(for: .prefix("/app/"), client) == (origin != own))
        }
        _ = try await client.compact(own.revision + 1)
        #expect(try await !own.isReplaced(for: .prefix("/app/"), client))
    }
}
