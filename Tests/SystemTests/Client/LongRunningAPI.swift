import KVClient
import KVConfiguration
import KVDiscovery
import KVRollouts
import MartletProcessSupport
import ServiceLifecycle
import Synchronization

/// Each public API that runs until it is stopped. Add a new one here.
enum LongRunningAPI: CaseIterable {
    case watch, follow, subscriber, leaderChanges, instances, session, lockHolder, lockWaiter
    case registration, balancer, leader, candidate, provider

    /// A lock that has a holder already.
    static let heldLock: String = "held"

    var isService: Bool {
        [.registration, .balancer, .leader, .candidate, .provider].contains(self)
    }

    /// The keys under leases while it runs.
    var keyCount: Int {
        switch self {
        case .watch, .follow, .subscriber, .leaderChanges, .instances, .balancer: 0
        case .session, .lockHolder, .lockWaiter, .registration, .leader, .candidate: 1
        // Its status and its trace.
        case .provider: 2
        }
    }

    /// The watches that it opens.
    var watcherCount: Int {
        switch self {
        case .session, .lockWaiter, .candidate: 0
        case .watch, .follow, .leaderChanges, .lockHolder, .registration, .leader: 1
        case .subscriber, .instances, .balancer, .provider: 2
        }
    }

    /// One use of an API.
    final class Use: Service {
        let ended: Latch = .init()
        private let api: LongRunningAPI
        private let client: KVClient
        private let ttl: Int64
        private let readFailure: Mutex<(@Sendable () -> KVClientError?)?> = Mutex(nil)

        init(_ api: LongRunningAPI, _ client: KVClient, ttlSeconds: Int64) {
            self.api = api
            self.client = client
            ttl = ttlSeconds
        }

        /// What a service shows.
        var failure: KVClientError? { readFailure.withLock { $0?() } }

        func run() async throws {
            defer { ended.open() }
            let range = KeyRange.prefix("/app/")
            switch api {
            case .watch: for try await _ in client.watch(WatchOptions(range)) {}
            case .follow: for try await _ in client.follow(range) {}
            case .subscriber: for try await _ in client.follow(range, as: Subscriber(name: "a")) {}
            case .leaderChanges: for try await _ in client.leaderChanges(of: heldLock) {}
            case .instances: for try await _ in client.instances(of: "web") {}
            case .session: try await runSession()
            case .lockHolder: try await client.withLock("free", ttlSeconds: ttl, Self.work)
            case .lockWaiter: try await client.withLock(heldLock, ttlSeconds: ttl, Self.work)
            case .registration:
                let instance = ServiceInstance(service: "web", id: "1", host: "127.0.0.1", port: 80)
                try await run(ServiceRegistration(instance, client, ttlSeconds: ttl)) { $0.failure }
            case .balancer: try await run(ServiceBalancer("web", client)) { $0.failure }
            case .leader, .candidate:
                let name = api == .leader ? "free" : heldLock
                let service = Leadership(
                    of: name, client, value: "a", ttlSeconds: ttl, job: Self.work)
                try await run(service) { $0.failure }
            case .provider:
                var options = KVConfigurationProvider.Options()
                options.allowsEmptyPrefix = true
                options.subscriber = Subscriber(name: "a")
                options.logger = LibraryCluster.quiet
                let service = try await KVConfigurationProvider(
                    client, prefix: "/app/", options: options)
                try await run(service) { $0.failure }
            }
        }

        private func run<Kind: Service>(
            _ service: Kind, failure: @escaping @Sendable (Kind) -> KVClientError?
        ) async throws {
            readFailure.withLock { $0 = { failure(service) } }
            try await service.run()
        }

        private func runSession() async throws {
            let session = LeaseSession(client, ttlSeconds: ttl) { client, lease in
                try await client.put("session", "", lease: lease)
            }
            try await session.run()
            try await session.end()
        }

        private static func work(_ lock: LockHandle) async throws {
            try await Task.sleep(for: beyondHangLimit)
        }
    }
}
