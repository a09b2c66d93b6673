import Configuration
import KVClient
import KVConfiguration
import KVDiscovery
import KVRollouts
import MartletProcessSupport
import ServiceLifecycle
import Synchronization
import Testing

@Suite("Services and watches in an application", .serialized, .failsOnHang)
struct LibraryServiceTests {
    private func registration(_ client: KVClient, id: String = "1", port: Int) throws
        -> ServiceRegistration
    {
        try ServiceRegistration(
            ServiceInstance(service: "web", id: id, host: "127.0.0.1", port: port), client)
    }

    @Test("a registration yields to a newer copy, and returns when that ends")
    func copies() async throws {
        let store = try await LibraryCluster()
        let old = try registration(store.app(), port: 80)
        let new = try registration(store.app(), port: 81)
        async let _: Void = old.run()
        try await eventually("the first copy") { old.isRegistered }
        let second = Task { try await new.run() }
        try await eventually("the takeover") { new.isRegistered && !old.isRegistered }
        second.cancel()
        try await eventually("the return") { old.isRegistered }
        #expect(try await store.root.get("/services/web/1")?.valueText.contains(":80") == true)
    }

    @Test("an instance is registered only while its check passes")
    func readiness() async throws {
        enum Check: CaseIterable { case fails, throwsError, hangs }
        let store = try await LibraryCluster()
        let state = Mutex<(fault: Check?, count: Int)>((.fails, 0))
        let instance = ServiceInstance(service: "web", id: "1", host: "127.0.0.1", port: 80)
        let registration = try ServiceRegistration(instance, store.app(), ttlSeconds: 600) {
            state.withLock { $0.count += 1 }
            switch state.withLock({ $0.fault }) {
            case .fails: return false
            case .throwsError: throw CancellationError()
            case .hangs: await Latch().wait()
            case nil: break
            }
            return true
        }
        async let _: Void = registration.run()
        try await eventually("some checks") { state.withLock { $0.count } > 3 }
        #expect(try await store.root.get("/services/web/1") == nil)
        for fault in Check.allCases {
            #expect(!registration.isRegistered)
            state.withLock { $0.fault = nil }
            try await eventually("the registration") { registration.isRegistered }
            #expect(try await store.root.get("/services/web/1") != nil)
            state.withLock { $0.fault = fault }
            try await eventually("\(fault)") { try await store.root.get("/services/web/1") == nil }
        }
    }

    @Test("each copy of a subscriber has its own status")
    func overlappingSubscribers() async throws {
        let store = try await LibraryCluster()
        let copies = try (1...2).map { _ in
            SubscriberStatusReporter(try store.app(), of: Subscriber(name: "a"), range: "/app/")
        }
        func failures() async throws -> [String] {
            try await store.root.range(.keys(.prefix("martlet/instances/"))).kvs
                .compactMap { SubscriberStatus($0) }.filter { $0.range == "/app/" }
                .map(\.failureReason).sorted()
        }
        try await copies[0].reportFailure("no")
        try await copies[1].reportApplied(revision: 1)
        #expect(try await failures() == ["", "no"])
        await copies[1].end()
        #expect(try await failures() == ["no"])
        await copies[0].end()
    }

    @Test("a service that is invalid or denied does not start")
    func failedStart() async throws {
        let store = try await LibraryCluster()
        let client = try store.app()
        for (id, port) in [("", 80), ("a/b", 80), ("a", 70_000)] {
            #expect(throws: ServiceRegistration.InvalidInstanceError.self) {
                try registration(client, id: id, port: port)
            }
        }
        try await store.root.userRevokeRole("app", from: "app")
        for api in LongRunningAPI.allCases where api.isService {
            let error = await #expect(throws: KVClientError.self) {
                try await LongRunningAPI.Use(api, client, ttlSeconds: 10).run()
            }
            #expect(error?.kind == .refused(.permissionDenied), "\(api)")
        }
        await store.root.shutdown()
    }

    @Test("ending a session ends its run")
    func endedSession() async throws {
        let store = try await LibraryCluster()
        let session = LeaseSession(try store.app(), ttlSeconds: 60)
        async let running: Void = session.run()
        try await eventually("the start") { await session.state != .idle }
        try await session.end()
        try await running
        try await session.run()
        #expect(await session.state == .ended)
        #expect(try await store.root.leaseList().leases.isEmpty)
    }

    @Test("a balancer waits for its list, retries no cancelled call, and keeps drains when denied")
    func balancer() async throws {
        let store = try await LibraryCluster()
        for id in 1...2 { try await store.root.put("/services/web/\(id)", "127.0.0.1:\(id)") }
        try await store.root.put(InstanceKeys().overrideKey(.drain, service: "web", id: "1"), "x")
        try await store.root.put("/services/web/3", "127.0.0.1:3")
        var retries = ServiceBalancer.Retries()
        retries.rounds = 1
        let web = ServiceBalancer("web", try store.app(), retries: retries)
        let call = Task {
            var attempts = 0
            try? await web.withInstance { _ in
                attempts += 1
                withUnsafeCurrentTask { $0?.cancel() }
                throw KVClientError.clientShutDown
            }
            return attempts
        }
        async let _: Void = web.run()
        #expect(await call.value == 1)
        try await store.root.userRevokeRole("app", from: "app")
        try await eventually("the denial") { web.failure != nil }
        for _ in 1...3 { #expect(try await web.withInstance { $0.id } != "1") }
        await store.root.shutdown()
    }

    @Test(
        "a canary that cannot parse a staged document stops the rollout",
        arguments: ["/app/application.yaml", "/app/new"])
    func canary(key: String) async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try cluster.makeClient()
        try await client.put("/app/application.yaml", "port: 80")
        var options = KVConfigurationProvider.Options()
        options.subscriber = try Subscriber("a,region=eu")
        options.expandsDocuments = true
        let provider = try await KVConfigurationProvider(client, prefix: "/app/", options: options)
        let running = Task { try await provider.run() }
        func count(_ prefix: String) async throws -> Int64 {
            try await client.range(.keys(.prefix(prefix))).count
        }
        try await eventually("the status and its trace") {
            try await count("martlet/instances/") == 2
        }
        try cluster.control("rollout", "start", key, "port: 81\n host: a", "--to", "region=eu")
        try await eventually("the report") { try await count("martlet/rollouts/refusals/") == 1 }
        #expect(try cluster.control("rollout", "status", key).output.contains("line 2"))
        #expect(try await ConfigReader(provider: provider).fetchInt(forKey: "port") == 80)
        running.cancel()
        try await running.value
        try await provider.reportFailure("too late")
        #expect(try await count("martlet/instances/") == 0)
    }

    @Test("a graceful shutdown withdraws a registration, and then waits for its drain time")
    func drain() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try cluster.makeClient()
        let instance = ServiceInstance(service: "web", id: "1", host: "127.0.0.1", port: 80)
        for time in [Duration.milliseconds(500), beyondHangLimit] {
            let registration = try ServiceRegistration(instance, client, drainTime: time)
            let group = ServiceGroup(services: [registration], logger: LibraryCluster.quiet)
            let running = Task { try await group.run() }
            try await eventually("the registration") { registration.isRegistered }
            let start = ContinuousClock.now
            await group.triggerGracefulShutdown()
            try await eventually("the withdrawal") {
                try await client.get("/services/web/1") == nil
            }
            if time == beyondHangLimit { running.cancel() }
            _ = await running.result
            #expect(running.isCancelled || .now - start >= time)
        }
        withExtendedLifetime(cluster) {}
    }

    @Test("readers share a watch, which ends at a compaction and when it is cancelled")
    func watch() async throws {
        let store = try await LibraryCluster()
        try await store.root.put("key", "1")
        let revision = try await store.root.put("key", "2").header.revision
        _ = try await store.root.compact(revision)
        var options = WatchOptions(.key("key"))
        options.startRevision = 1
        let watch = store.root.watch(options)
        let error = await #expect(throws: KVClientError.self) { for try await _ in watch {} }
        #expect(error?.kind == .refused(.outOfRange))

        await watch.restart(from: revision + 1)
        let (events, sink) = AsyncStream<Etcd.Event>.makeStream()
        let readers = (1...3).map { _ in
            Task {
                for try await case .events(let batch, _) in watch {
                    for event in batch { sink.yield(event) }
                }
            }
        }
        var received = events.makeAsyncIterator()
        for number in 1...6 {
            if number == 3 { readers[0].cancel() }
            try await store.root.put("key", "\(number)")
            #expect(await received.next()?.kv.valueText == "\(number)")
        }
        await watch.cancel()
        for reader in readers { try await reader.value }
    }

    @Test("a stalled subscriber catches up, and each update has its own revision")
    func stalledSubscriber() async throws {
        let store = try await LibraryCluster()
        var updates = store.root.follow(.key("key"), as: Subscriber(name: "a")).makeAsyncIterator()
        _ = try await updates.next()
        var newest: Int64 = 0
        for number in 1...100 {
            newest = try await store.root.put("key", "\(number)").header.revision
        }
        while case .changes(let events, let revision) = try await updates.next() {
            #expect(revision == events.last?.kv.modRevision)
            if revision == newest { return await store.root.shutdown() }
        }
        Issue.record("the changes ended early")
    }
}
