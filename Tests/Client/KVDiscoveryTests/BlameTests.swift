import KVClient
import ServiceLifecycle
import Testing

@testable import KVDiscovery

@Suite("The calls that count against an instance") struct BlameTests {
    private struct Failure: Error {}

    private struct LateCaller: Service {
        let web: ServiceBalancer
        let started: Latch = .init()

        func run() async throws {
            started.open()
            try await gracefulShutdown()
            try? await web.withInstance { _ in throw Failure() }
        }
    }

    private let web: ServiceBalancer

    init() throws {
        var retries = ServiceBalancer.Retries()
        retries.rounds = 2
        retries.initialBackoff = .zero
        // The balancer does not run, so the client never connects.
        let client = KVClient(KVClientConfiguration(endpoints: [try Endpoint("127.0.0.1:1")]))
        web = ServiceBalancer("web", client, retries: retries)
        web.use([ServiceInstance(service: "web", id: "1", host: "127.0.0.1", port: 80)])
    }

    private func hangingCall() async -> Task<Void, any Error> {
        let started = Latch()
        let call = Task<Void, any Error> {
            try await web.withInstance { _ in
                started.open()
                await Latch().wait()
                throw Failure()
            }
        }
        await started.wait()
        return call
    }

    private func cancel(_ call: Task<Void, any Error>) async {
        call.cancel()
        await #expect(throws: Failure.self) { try await call.value }
    }

    @Test("retries and blame are independent", arguments: [false, true], [false, true])
    func independence(isRetried: Bool, isBlamed: Bool) async {
        var attempts = 0
        try? await web.withInstance(
            retryIf: { _ in isRetried }, blameIf: { _ in isBlamed },
            { _ in
                attempts += 1
                throw Failure()
            })
        #expect(attempts == (isRetried ? 2 : 1))
        #expect(web.breaker(of: "1") == .closed(failures: isBlamed ? attempts : 0))
    }

    @Test("each deadline of a silent instance counts")
    func deadlines() async {
        for _ in 1...2 { await cancel(hangingCall()) }
        #expect(web.breaker(of: "1") == .closed(failures: 2))
    }

    @Test("calls that are cancelled together count once, or not at all", arguments: [false, true])
    func cancellation(respondsToOthers: Bool) async throws {
        var calls: [Task<Void, any Error>] = []
        for _ in 1...5 { calls.append(await hangingCall()) }
        if respondsToOthers { try await web.withInstance { _ in } }
        for call in calls { await cancel(call) }
        #expect(web.breaker(of: "1") == .closed(failures: respondsToOthers ? 0 : 1))
    }

    @Test("the caller's own error, earlier cancellation and shutdown do not count")
    func caller() async throws {
        try? await web.withInstance(retryIf: { _ in false }, { _ in throw Failure() })
        await Task {
            withUnsafeCurrentTask { $0?.cancel() }
            try? await web.withInstance { _ in throw Failure() }
        }.value
        let caller = LateCaller(web: web)
        let group = ServiceGroup(services: [caller])
        async let running: Void = group.run()
        await caller.started.wait()
        await group.triggerGracefulShutdown()
        try await running
        #expect(web.breaker(of: "1") == .closed(failures: 0))
    }
}
