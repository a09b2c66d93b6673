import MartletProcessSupport
import ServiceLifecycle
import Testing

@testable import KVClient

/// Ends each long-running API in each way, before each response that it gets while it starts.
@Suite("The libraries leave nothing behind", .serialized, .needs(.curl))
struct LibraryEndingTests {
    private enum Ending: CaseIterable {
        case cancellation, gracefulShutdown, clientShutdown, denial
    }

    private struct Outcome {
        /// Every task of the libraries retains its client.
        weak var client: KVClient?
        let hadStarted: Bool
    }

    /// Paced retries stay below this until the hang limit, and a loop without pauses does not.
    private static let maxResponses: Int = 1_000

    @Test("no key, watcher, socket or task remains", arguments: LongRunningAPI.allCases)
    func endings(api: LongRunningAPI) async throws {
        let store = try await LibraryCluster()
        try await store.root.put(LongRunningAPI.heldLock + "/first", "")
        for ending in Ending.allCases where api.isService || ending != .gracefulShutdown {
            for step in 0... {
                let place = "\(api), \(ending) at step \(step)"
                let relay = try await SteppingRelay(
                    to: store.cluster.clientPorts[0], holdingAfter: step)
                defer { relay.close() }
                let outcome = try await run(api, until: ending, store, relay, place)
                try await eventually("no socket: \(place)") { relay.connectionCount == 0 }
                try await eventually("no task: \(place)") { outcome.client == nil }
                #expect(relay.responseCount < Self.maxResponses, "\(place)")
                for lease in try await store.root.leaseList().leases {
                    try await store.root.release(lease: lease.id)
                }
                if outcome.hadStarted { break }
            }
        }
        await store.root.shutdown()
    }

    private func run(
        _ api: LongRunningAPI, until ending: Ending, _ store: LibraryCluster,
        _ relay: SteppingRelay, _ place: String
    ) async throws -> Outcome {
        let client = try store.app(port: relay.port)
        // Some APIs notice a denial only when they renew. Otherwise no key may simply expire.
        let ttl = ending == .denial ? 2 : Int64(beyondHangLimitSeconds)
        let use = LongRunningAPI.Use(api, client, ttlSeconds: ttl)
        let group = ServiceGroup(services: [use], logger: LibraryCluster.quiet)
        let running = Task { try await group.run() }
        try await eventually("the step: \(place)") {
            if relay.isHolding || use.ended.isOpen { return true }
            return try await isEstablished(api, store)
        }
        let hadStarted = !relay.isHolding
        var mayCleanUp = ending != .clientShutdown
        switch ending {
        case .cancellation: running.cancel()
        case .gracefulShutdown: await group.triggerGracefulShutdown()
        case .clientShutdown: await client.shutdown()
        case .denial:
            try await store.root.userRevokeRole("app", from: "app")
            relay.release()
            try await eventually("the denial: \(place)") { use.ended.isOpen || use.failure != nil }
            try await store.root.userGrantRole("app", to: "app")
            mayCleanUp = api.isService && hadStarted
            if mayCleanUp { try await waitForRecovery(of: use, api, store, place) }
            running.cancel()
        }
        relay.release()
        try await eventually("the end: \(place)") { use.ended.isOpen }
        if ending == .gracefulShutdown { try await running.value }
        if mayCleanUp { #expect(try await leasedKeys(store) == [], "\(place)") }
        try await eventually("no watcher: \(place)") { try store.watcherCount() == 0 }
        await client.shutdown()
        return Outcome(client: client, hadStarted: hadStarted)
    }

    private func waitForRecovery(
        of use: LongRunningAPI.Use, _ api: LongRunningAPI, _ store: LibraryCluster, _ place: String
    ) async throws {
        try await eventually("the recovery: \(place)") {
            try #require(!use.ended.isOpen, "\(place)")
            return try await isEstablished(api, store) && use.failure == nil
        }
    }

    private func isEstablished(_ api: LongRunningAPI, _ store: LibraryCluster) async throws -> Bool
    {
        try await leasedKeys(store).count == api.keyCount
            && store.watcherCount() >= api.watcherCount
    }

    private func leasedKeys(_ store: LibraryCluster) async throws -> [String] {
        try await store.root.range(.keys(.prefix(""))).kvs.filter { $0.lease != 0 }.map(\.keyText)
    }
}
