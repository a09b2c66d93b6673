import Configuration
import Foundation
import KVClient
import KVRollouts
import MartletProcessSupport
import ServiceLifecycle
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
        try await client.range(.keys(.prefix("martlet/instances/a//app/ (#"))).kvs
            .sorted { $0.modRevision < $1.modRevision }.compactMap { SubscriberStatus($0) }.last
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

    @Test("a value that the program could not read rejects its whole change")
    func conversion() async throws {
        let provider = try await start { _ in }
        let config = ConfigReader(provider: provider)
        #expect(config.int(forKey: "workers", default: 1) == 16)
        async let _: Void = provider.run()
        try await client.put("/app/workers", "four")
        try await eventually("the rejection") { provider.rejection?.place == "/app/workers" }
        #expect(config.int(forKey: "workers", default: 1) == 16)
        try await client.put("/app/workers", "4")
        try await eventually("the correction") { config.int(forKey: "workers") == 4 }
    }

    @Test("a marked key is secret, from the start or from the moment of the mark")
    func secretMarks() async throws {
        let path = cluster.directory.appendingPathComponent("cache").path
        try await client.put("/app/db/password", "planted")
        try await client.put("/app/.env", "PORT=80\n")
        try await client.put("/app/keys/app.yaml", "token: planted")
        try cluster.control("rules", "set", "/app/db", "--dir", "secret")
        let provider = try await start { options in
            options.cachePath = path
            options.expandsDocuments = true
        }
        func isSecret(_ name: AbsoluteConfigKey) throws -> Bool? {
            try provider.value(forKey: name, type: .string).value?.isSecret
        }
        func cached() -> Set<String> {
            Set(ProviderCache(path: path).read()?.map(\.pair.key) ?? [])
        }
        #expect(try isSecret("db.password") == true && isSecret("workers") == false)
        #expect(try isSecret("keys.token") == false)
        #expect(cached() == ["/app/workers", "/app/.env", "/app/keys/app.yaml"])

        async let _: Void = provider.run()
        try cluster.control("rules", "set", "/app/keys/app.yaml", "--exact", "secret")
        try await eventually("the new mark") { cached() == ["/app/workers", "/app/.env"] }
        #expect(try isSecret("keys.token") == true)
        #expect(ProviderCache(path: path).readMarks().all.map(\.isExact) == [false, true])
        try await client.put("/app/workers", "4")
        try await eventually("later changes") {
            ConfigReader(provider: provider).int(forKey: "workers") == 4
        }
        try cluster.control("rules", "del", "/app/db/", "--secret")
        try await eventually("the end of a mark") { try isSecret("db.password") == false }
    }

    @Test("an empty prefix needs allowsEmptyPrefix, even if the cache file is empty too")
    func emptyPrefix() async throws {
        let path = cluster.directory.appendingPathComponent("cache").path
        let provider = try await start { options in
            options.allowsEmptyPrefix = true
            options.cachePath = path
        }
        async let _: Void = provider.run()
        try await client.delete(.prefix("/app/"))
        try await eventually("the empty cache file") {
            ProviderCache(path: path).read()?.count == 0
        }
        #expect(ConfigReader(provider: provider).int(forKey: "workers") == nil)
        for cachePath in [nil, path] {
            let error = await #expect(throws: KVConfigurationError.self) {
                try await start { $0.cachePath = cachePath }
            }
            #expect(error?.cause.contains("allowsEmptyPrefix") == true)
        }
    }

    @Test("even with allowsEmptyPrefix, a rebuilt store replaces no values")
    func rebuiltStore() async throws {
        let path = cluster.directory.appendingPathComponent("cache").path
        _ = try await start { $0.cachePath = path }
        let other = try await ProcessCluster.started(size: 1)
        var options = KVConfigurationProvider.Options()
        options.logger = LibraryCluster.quiet
        options.allowsEmptyPrefix = true
        options.cachePath = path
        let provider = try await KVConfigurationProvider(
            other.makeClient(), prefix: "/app/", options: options)
        #expect(provider.rejection?.cause == StoreOrigin.rebuiltText)
        #expect(ConfigReader(provider: provider).int(forKey: "workers") == 16)
        withExtendedLifetime(other) {}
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

    @Test("only abrupt ends of a canary stop its rollout", arguments: [false, true])
    func crashes(isGraceful: Bool) async throws {
        try stage("0")
        for _ in 1...2 {
            let provider = try await start { $0.settlingTime = .zero }
            #expect(ConfigReader(provider: provider).int(forKey: "workers") == 0)
            guard isGraceful else { continue }
            let group = ServiceGroup(services: [provider], logger: LibraryCluster.quiet)
            async let ended: Void = group.run()
            try await eventually("the status") { try await status() != nil }
            await group.triggerGracefulShutdown()
            try await ended
        }
        let provider = try await start { _ in }
        #expect(ConfigReader(provider: provider).int(forKey: "workers") == (isGraceful ? 0 : 16))
        guard !isGraceful else { return }
        async let _: Void = provider.run()
        try await waitForFailure()
        try await eventually("the stable value") { provider.rejection == nil }
        try cluster.control("rollout", "widen", "/app/workers", "--to", "100%")
        try await eventually("the retry") {
            ConfigReader(provider: provider).int(forKey: "workers") == 0
        }
    }

    @Test("writing a value again repeats its validation")
    func rewrite() async throws {
        let outage = Latch()
        let provider = try await start { options in
            options.validate = {
                guard $0.int(forKey: "workers") == 16 || outage.isOpen else {
                    throw CancellationError()
                }
            }
        }
        async let _: Void = provider.run()
        try await client.put("/app/workers", "8")
        try await eventually("the rejection") { provider.rejection != nil }
        outage.open()
        try await client.put("/app/workers", "8")
        try await eventually("the value") {
            ConfigReader(provider: provider).int(forKey: "workers") == 8
        }
    }

    enum History: CaseIterable {
        case whole, compactedBefore, changesOnly, lost, earlierRelease, brokenDocument
    }

    @Test(
        "a restart during a rejection has the accepted secrets, or throws",
        arguments: History.allCases)
    func secrets(history: History) async throws {
        let path = NSTemporaryDirectory() + "/cache-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: path) }
        func restart() async throws -> [String?] {
            let provider = try await start { options in
                options.validate = {
                    _ = try ($0.requiredInt(forKey: "workers"), $0.requiredString(forKey: "token"))
                }
                options.secrets = ["token", "db.password"]
                options.cachePath = path
            }
            return ["workers", "token", "db.password"].map {
                ConfigReader(provider: provider).string(forKey: $0)
            }
        }
        try await client.put("/app/token", "old")
        try await client.put("/app/db", "host: a\npassword: sesame")
        let accepted = try await restart()
        if history == .brokenDocument {
            try cluster.control("put", "/app/db", "host: [a\npassword: sesame")
            #expect(try await restart() == accepted)
        }
        let revision = try await client.put("/app/workers", "four").header.revision
        switch history {
        case .whole, .compactedBefore, .lost: try await client.put("/app/token", "new")
        case .brokenDocument: try await client.put("/app/workers", "16")
        case .changesOnly: try cluster.control("put", "/app/token", "new")
        case .earlierRelease:
            try ProviderCache(path: path).write(ProviderCache(path: path).read() ?? [])
        }
        let latest = try await client.put("other", "").header.revision
        if history != .whole {
            _ = try await client.compact(history == .compactedBefore ? revision : latest)
        }
        #expect(accepted == ["16", "old", "sesame"])
        #expect((try? await restart()) == (history == .lost ? nil : accepted))
        #expect(try !String(contentsOfFile: path, encoding: .utf8).contains("sesame"))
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
