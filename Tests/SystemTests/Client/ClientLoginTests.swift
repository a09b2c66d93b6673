import EtcdWire
import KVClient
import Testing

/// Tests `KVClient` against a cluster with authentication enabled.
@Suite("KVClient with a user", .serialized)
struct ClientLoginTests {
    private func client(
        _ cluster: ProcessCluster, _ name: String, _ password: String = "secret"
    ) throws -> KVClient {
        KVClient(
            KVClientConfiguration(
                endpoints: try Endpoint.list(cluster.endpoints),
                user: KVClientUser(name: name, password: password)))
    }

    /// Starts a cluster with the users root and app, which may access `app/`. Returns root's
    /// client.
    private func started(
        size: Int = 1, extraArguments: [String] = []
    ) async throws -> (cluster: ProcessCluster, root: KVClient) {
        let cluster = try await ProcessCluster.started(size: size, extraArguments: extraArguments)
        // Authentication is still disabled. The client works without a token, and logs in when it
        // needs one.
        let root = try client(cluster, "root")
        try await root.put(Array("other".utf8), [1])
        try await root.userAdd("root", password: "secret")
        try await root.userGrantRole("root", to: "root")
        try await root.userAdd("app", password: "secret")
        try await root.roleAdd("app")
        try await root.roleGrantPermission("app", .readwrite, .prefix(Array("app/".utf8)))
        try await root.userGrantRole("app", to: "app")
        try await root.authEnable()
        return (cluster, root)
    }

    private let key = Array("app/a".utf8)

    @Test(
        "the client logs in automatically, also after authentication is enabled, and reports denials"
    )
    func logIn() async throws {
        let (cluster, root) = try await started(size: 3)
        #expect(try await root.authStatus().enabled)
        #expect(try await root.userList().users == ["app", "root"])
        let app = try client(cluster, "app")
        try await app.put(key, [1])
        #expect(try await app.get(key)?.value == .init([1]))
        #expect(try await app.userGet("app").roles == ["app"])
        let denied = await #expect(throws: KVClientError.self) {
            try await app.get(Array("other".utf8))
        }
        #expect(denied?.kind == .refused(.permissionDenied))
        let unseen = await #expect(throws: KVClientError.self) {
            try await app.watch(WatchOptions(.prefix([]))).next()
        }
        #expect(unseen?.kind == .refused(.permissionDenied))
        let wrong = try client(cluster, "app", "guess")
        let failure = await #expect(throws: KVClientError.self) { try await wrong.put(key, [2]) }
        #expect(failure?.cause == EtcdError.authenticationFailed.message)
        #expect(failure.map { !"\($0)".contains("guess") } ?? false)
        var bytes = 0
        _ = try await root.snapshot(at: 1) { bytes += $0.count }
        #expect(bytes > 0)
        for client in [root, app, wrong] { await client.shutdown() }
    }

    @Test("an expired token is renewed for requests, watches and leases")
    func renewal() async throws {
        let (cluster, root) = try await started(extraArguments: ["--auth-token-ttl", "1"])
        let app = try client(cluster, "app")
        try await app.put(key, [1])
        // A token can only be expired by waiting.
        try await Task.sleep(for: .milliseconds(1_500))
        try await app.put(key, [2])
        try await Task.sleep(for: .milliseconds(1_500))
        let watch = app.watch(WatchOptions(.prefix(Array("app/".utf8))))
        guard case .established = try await watch.next() else {
            Issue.record("expected the watch to start without an interruption")
            return
        }
        try await Task.sleep(for: .milliseconds(1_500))
        let lease = try await app.leaseGrant(ttlSeconds: 60).id
        #expect(try await app.leaseKeepAlive(lease).ttl == 60)
        try await app.put(key, [3], lease: lease)
        guard case .events(let events, _) = try await watch.next() else {
            Issue.record("expected the watch to continue")
            return
        }
        #expect(events.map { Array($0.kv.value) } == [[3]])
        await root.shutdown()
        await app.shutdown()
    }

    @Test("changing a password invalidates the user's tokens and ends their watches")
    func newPassword() async throws {
        let (cluster, root) = try await started()
        let app = try client(cluster, "app")
        try await app.put(key, [1])
        let watch = app.watch(WatchOptions(.prefix(Array("app/".utf8))))
        _ = try await watch.next()
        try await root.userChangePassword("app", to: "changed")
        let failure = await #expect(throws: KVClientError.self) { try await app.put(key, [2]) }
        #expect(failure?.cause == EtcdError.authenticationFailed.message)
        let end = await #expect(throws: KVClientError.self) {
            while true { _ = try await watch.next() }
        }
        #expect(end?.cause == EtcdError.authenticationFailed.message)
        let again = try client(cluster, "app", "changed")
        try await again.put(key, [3])
        for client in [root, app, again] { await client.shutdown() }
    }
}
