// No `@testable` import: this file sees the libraries as an application does.

import KVClient
import KVConfiguration
import KVDiscovery
import KVRollouts
import Testing

/// Applications that were written for release `15df691` use these names.
@Suite("Deprecated names")
struct DeprecatedNamesTests {
    @available(*, deprecated)
    private func requests(_ client: KVClient, _ provider: KVConfigurationProvider) async throws {
        let history: KeptChanges = try await client.keptChanges(.prefix("a/"))
        let _: ([Etcd.KeptChange], Int64) = (history.changes, history.beginning)
        _ = try await client.provisionalTxn(Etcd.TxnRequest(), untilEndOf: 1)
        let _: [Etcd.ValueFault] = try await client.refusals(of: [(key: [1], value: [2])])
        do {
            let _: Int64 = try await client.withLock("l") { (hold: Hold) in hold.revision }
        } catch let error as HoldLost {
            _ = error.cause?.mayPass
        }
        for try await notice: RangeNotice in client.follow(.prefix("a/")) { _ = notice }
        try await provider.refuse("invalid")

        let identity = InstanceIdentity(name: "a")
        let reports = InstanceReports(client, of: identity, range: "a/")
        try await reports.runs(1)
        try await reports.refuses("invalid")
        let _: InstanceRange = client.follow(.prefix("a/"), as: identity)
        _ = InstanceReport(Etcd.KeyValue()).map { ($0.instance, $0.refusal) }
        _ = Refusal(stored: [])

        try LastGoodCopy(path: "cache").keep([])
        _ = client.instances(of: "web", copyPath: "cache")
        _ = ServiceBalancer("web", client, strategy: PickStrategy.roundRobin, copyPath: "cache")
        _ = ServiceBalancer("web", client, preferring: nil, copyPath: nil)
        _ = ServiceBalancer.Unserved.self
    }

    @Test("deprecated names compile, and read and write the current properties")
    @available(*, deprecated)
    func forwarding() {
        #expect(KVClientTLS(authorityFile: "ca", keyFile: "k") == .init(caFile: "ca", keyFile: "k"))
        #expect(KVClientTLS(caFile: "ca").authorityFile == "ca")

        var options = KVConfigurationProvider.Options()
        (options.copyPath, options.instance) = ("cache", InstanceIdentity(name: "a"))
        options.copiesSecrets = true
        #expect(options.cachesSecrets && !options.allowsEmptyStart)
        options.mayStartEmpty = true
        #expect(options.allowsEmptyStart)
        #expect(options.cachePath == "cache" && options.subscriber?.name == "a")

        var limits = Breaker.Limits()
        (limits.firstPause, limits.longestPause) = (.seconds(2), .seconds(3))
        #expect(limits.initialBackoff == .seconds(2) && limits.maxBackoff == .seconds(3))
        var retries = ServiceBalancer.Retries()
        retries.firstPause = .seconds(4)
        #expect(retries.initialBackoff == .seconds(4))

        let keys = InstanceKeys(folder: "/s")
        #expect(keys.folder(of: "web") == "/s/web/")
        #expect(keys.folderOutOfService(of: "web") == "/s/.critical/web/")

        var rollout = Rollout.unreadable([1])
        rollout.stopsOnRefusal = false
        #expect(!rollout.stopsOnFailure)
        #expect(Rollout.refusalKey([1], instance: "a") == Rollout.failureKey([1], subscriber: "a"))
        _ = requests
    }
}
