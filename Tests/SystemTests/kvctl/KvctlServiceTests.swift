import Foundation
import KVClient
import KVDiscovery
import MartletProcessSupport
import Synchronization
import Testing

@Suite("kvctl service", .serialized)
struct KvctlServiceTests {
    /// The weights and ports in the client's latest list.
    private final class Latest: Sendable {
        let servers: Mutex<[String]> = Mutex([])
    }

    private func kvctl(_ cluster: ProcessCluster, _ arguments: String...) throws -> String {
        let result = try run(
            ProcessCluster.program("kvctl").path, arguments,
            environment: ["MARTLET_ENDPOINTS": cluster.endpoints])
        #expect(result.code == 0, "\(arguments): \(result.errors)")
        return result.output
    }

    @Test("lists, shows, drains and weights the instances of any client")
    func commands() async throws {
        let harness: KvctlHarness = try await KvctlHarness()
        let output: String = try harness.script(
            #"""
            put() { "$KVCTL" put "$@" >/dev/null; }
            put /services/web/a '{"host":"10.0.0.1","port":80,"tags":["v1"],"localID":"consul-a"}'
            put /services/web/10.0.0.2:80 ''
            put /services/.critical/web/c '{"host":"10.0.0.3","node":"n3",
              "checks":[{"name":"http","status":"critical","reason":"500\n\u001b[0m"}]}'
            "$KVCTL" service weight WEB consul-a 5
            "$KVCTL" service drain web 10.0.0.2:80 -m 'kernel update'
            "$KVCTL" service drain web d/1 --force
            "$KVCTL" service list
            "$KVCTL" service show web
            "$KVCTL" -w json service list
            """#)
        #expect(
            output == #"""
                web/a has weight 5
                web/10.0.0.2:80 drained
                web/d/1 drained
                SERVICE  PASSING  WARNING  CRITICAL  MAINTENANCE  TAGS
                web      1        0        1         1            v1
                ID           ADDRESS      NODE  STATUS                    WEIGHT            TAGS
                10.0.0.2:80  10.0.0.2:80        drained (passing)         1
                a            10.0.0.1:80        passing                   5 (registered 1)  v1
                c            10.0.0.3     n3    critical                  1
                d/1                             drained (not registered)

                10.0.0.2:80: drained: kernel update
                c: check "http" is critical: 500\n\x1b[0m
                [{"name":"web","instances":3,"passing":1,"warning":0,"critical":1,"maintenance":1,"tags":["v1"]}]

                """#)
        let json: String = try harness.kvctl("service", "show", "web", "-w", "json").output
        #expect(json.contains(#""override":{"drained":true,"reason":"kernel update"}"#))
        let drained: String = try harness.kvctl("service", "drain", "web", "a").errors
        #expect(drained.contains("no instance in") && drained.contains("no agent owns web/a"))
        #expect(
            try harness.kvctl("service", "weight", "web", "a", "1").errors.contains(
                "ignore the weight"))
        #expect(try harness.kvctl("service", "resume", "web", "d/1", "-m", "retired").code == 0)
        #expect(try harness.kvctl("service", "resume", "web", "c").errors.contains("critical"))
        let history: String = try harness.kvctl("history", "/services/.override:", "--prefix")
            .output
        #expect(history.contains("kernel update") && history.contains("retired"), "\(history)")

        let unknown = try harness.kvctl("service", "drain", "web", "x")
        #expect(unknown.code == 1 && unknown.errors.contains("kvctl service show web"))
        #expect(try harness.kvctl("service", "show", "db").code == 1)
        #expect(try harness.kvctl("service", "weight", "web", "a").code == 2)
        #expect(try harness.kvctl("service", "weight", "web", "a", "65536").code == 2)
    }

    @Test(
        "overrides reach DNS, the client and the agent's record, and survive a restart",
        .needs(.dig))
    func agent() async throws {
        let harness: AgentHarness = try await AgentHarness()
        let cluster: ProcessCluster = harness.cluster
        try harness.write("service: {name: web, port: 80}", to: "services/web.yaml")
        try await harness.put("/services/web/foreign", "10.0.0.2:81")
        try harness.start("--leave")
        let latest: Latest = Latest()
        let store: KVClient = harness.store
        let following: Task<Void, any Error> = Task {
            for try await instances in store.instances(of: "web") {
                latest.servers.withLock {
                    $0 = instances.map { "\($0.weight) \($0.port)" }.sorted()
                }
            }
        }
        defer { following.cancel() }
        func expect(_ servers: [String], record key: String, containing text: String) async throws {
            try await eventually("\(servers), \(text) in \(key): \(harness.log)") {
                let answers: [String] = try run(
                    "dig",
                    [
                        "@127.0.0.1", "-p", "\(harness.dnsPort)", "+short", "+tries=1",
                        "web.service.consul", "SRV",
                    ]
                ).output.split(separator: "\n").map {
                    $0.split(separator: " ").dropFirst().prefix(2).joined(separator: " ")
                }
                let record: String? = try await store.get(key)?.valueText
                return answers.sorted() == servers && latest.servers.withLock { $0 } == servers
                    && record?.contains(text) == true
            }
        }
        let (inService, drained) = ("/services/web/n1", "/services/.critical/web/n1")
        try await expect(["1 80", "1 81"], record: inService, containing: "passing")
        _ = try kvctl(cluster, "service", "weight", "web", "n1", "7")
        _ = try kvctl(cluster, "service", "drain", "web", "foreign")
        try await expect(["7 80"], record: inService, containing: #""port":80,"weight":7"#)
        _ = try kvctl(cluster, "service", "resume", "web", "foreign")
        _ = try kvctl(cluster, "service", "drain", "web", "n1", "-m", "upgrade")
        try await expect(["1 81"], record: drained, containing: #""status":"maintenance""#)

        // The new registration must not be in service even for one revision.
        try await harness.stop()
        let versions: Int = try await store.history(of: inService).events.count
        try harness.start()
        try await expect(["1 81"], record: drained, containing: "upgrade")
        #expect(try await store.history(of: inService).events.count == versions)

        // The agent puts a drained instance back in service when its override has been removed.
        try await harness.stop()
        _ = try kvctl(cluster, "service", "resume", "web", "n1")
        _ = try kvctl(cluster, "service", "weight", "web", "n1", "--reset")
        try harness.start()
        try await expect(["1 80", "1 81"], record: inService, containing: #""port":80,"weight":1"#)
    }

    @Test("a client that may read only one service's instances still gets them", .needs(.etcdctl))
    func narrowPermission() async throws {
        let cluster: ProcessCluster = try await ProcessCluster.withUsers(size: 1)
        defer { withExtendedLifetime(cluster) {} }
        var configuration: KVClientConfiguration = KVClientConfiguration(
            endpoints: try Endpoint.list(cluster.endpoints))
        configuration.user = KVClientUser(name: "alice", password: "secret")
        let client: KVClient = KVClient(configuration)
        try await client.put("/alice/1", "10.0.0.1:80")
        var lists = client.instances(of: "alice", keys: InstanceKeys(prefix: "/"))
            .makeAsyncIterator()
        #expect(try await lists.next()?.map(\.address) == ["10.0.0.1:80"])
        lists = client.instances(of: "bob", keys: InstanceKeys(prefix: "/")).makeAsyncIterator()
        await #expect(throws: KVClientError.self) { try await lists.next() }
    }
}
