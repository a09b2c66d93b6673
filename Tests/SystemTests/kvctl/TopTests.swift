import Foundation
import KVClient
import MartletProcessSupport
import Testing

/// `kvctl top`, and its table in the web UI.
@Suite("kvctl top", .serialized)
struct TopTests {
    private typealias Object = [String: Any]

    private static func report(_ text: String, _ part: String) throws -> [Object] {
        let json: Any = try JSONSerialization.jsonObject(with: Data(text.utf8))
        return try #require((json as? Object)?[part] as? [Object], "\(text)")
    }

    private static func client(
        _ user: String, of cluster: ProcessCluster, on position: Int
    ) throws -> KVClient {
        KVClient(
            KVClientConfiguration(
                endpoints: [try Endpoint("127.0.0.1:\(cluster.clientPorts[position])")],
                commandTimeout: hangLimit, user: KVClientUser(name: user, password: "secret")))
    }

    @Test("shows each user's load on its member, to root only", .needs(.etcdctl))
    func users() async throws {
        let cluster: ProcessCluster = try await ProcessCluster.withUsers()
        let root: KVClient = try Self.client("root", of: cluster, on: 1)
        let alice: KVClient = try Self.client("alice", of: cluster, on: 2)
        try await root.put(Array("big".utf8), [UInt8](repeating: 1, count: 200_000))
        for _ in 0..<30 { try await alice.put(Array("/alice/a".utf8), [1]) }

        // One endpoint is enough to find all members.
        let login: String = "--user=root:secret"
        let patience: String = "--command-timeout=\(hangLimitSeconds)s"
        let all = try cluster.control("top", login, patience, "-w", "json", on: 0)
        #expect(all.code == 0, "\(all.errors)")
        let rows: [Object] = try Self.report(all.output, "clients")
        func total(_ field: String, _ user: String, _ member: String) -> Int {
            rows.filter { $0["user"] as? String == user && $0["member"] as? String == member }
                .compactMap { $0[field] as? Int }.reduce(0, +)
        }
        #expect(total("requests", "alice", "n2") >= 30 && total("requests", "alice", "n1") == 0)
        #expect(total("received_bytes", "root", "n1") > 200_000)
        #expect(total("received_bytes", "root", "n2") < 200_000)
        #expect(rows.allSatisfy { $0["address"] as? String == "127.0.0.1" })
        #expect(rows.contains { $0["requests_per_second"] as? Double ?? 0 > 0 })

        for user in [["--user=alice:secret"], []] {
            let denied = try run(
                ProcessCluster.program("kvctl").path,
                ["top", "--endpoints", cluster.endpoints, patience] + user)
            #expect(denied.code == 1 && denied.output.isEmpty)
            #expect(denied.errors.contains("needs the root role"), "\(denied.errors)")
        }

        for client in [root, alice] { await client.shutdown() }
        cluster.kill9(2)
        try await eventually("a leader") { try cluster.control("get", "big", login).code == 0 }
        let partial = try cluster.control("top", login, "--limit=1", on: 0)
        #expect(partial.code == 1 && partial.errors.contains("n2: unreachable"), "\(partial)")
        #expect(partial.output.contains("n1  client memory") && partial.output.contains("more row"))
    }

    @Test("the web UI shows the load to root", .needs(.etcdctl, .browser, .pythonClients))
    func page() async throws {
        let cluster: ProcessCluster = try await ProcessCluster.withUsers(size: 1)
        let root: KVClient = try Self.client("root", of: cluster, on: 0)
        _ = try await root.userAdd("<b>bold", password: "secret")
        await root.shutdown()
        // A request counts even if it is denied.
        try cluster.control("get", "a", "--user=<b>bold:secret")
        let result = try run(
            PythonScript.interpreter,
            [PythonScript.path("page.py"), "\(cluster.clientPorts[0])", "shows_the_load_to_root"],
            limitSeconds: scriptLimitSeconds)
        #expect(result.output == "ok\n", "\(result.errors)")
    }
}
