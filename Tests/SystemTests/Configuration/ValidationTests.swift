import Foundation
import MartletProcessSupport
import Testing

/// `CheckValues` returns the same validation errors as a write.
@Suite("Values checked without being written", .needs(.curl), .serialized)
struct ValidationTests {
    private func call(
        _ path: String, _ body: [String: Any], _ cluster: ProcessCluster, token: String = ""
    ) throws -> [String: Any] {
        let text = try JSONSerialization.data(withJSONObject: body)
        let response = try run(
            "curl",
            [
                "-s", "http://127.0.0.1:\(cluster.clientPorts[0])/v3/\(path)", "--data-binary",
                "@-",
                "-H", "Authorization: \(token)",
            ], input: String(decoding: text, as: UTF8.self))
        return try #require(
            try JSONSerialization.jsonObject(with: Data(response.output.utf8)) as? [String: Any])
    }

    private func pairs(_ values: [(String, String)]) -> [String: Any] {
        ["kvs": values.map { ["key": base64($0.0), "value": base64($0.1)] }]
    }

    @Test("CheckValues names the invalid values, and stops early on expensive input")
    func faults() async throws {
        let harness = try await KvctlHarness()
        let cluster = harness.cluster
        _ = try harness.kvctl("rules", "set", "config/port", "integer", "1..65535")
        let values = [("config/port", "80"), ("config/port", "no"), ("other", "no")]
        let response = try call("memory/checkvalues", pairs(values), cluster)
        #expect(response["checked"] as? String == "3")
        let faults = try #require(response["faults"] as? [[String: String]])
        #expect(faults.map { $0["key"] } == [base64("config/port")])
        let written = try harness.kvctl("put", "config/port", "no")
        #expect(written.errors.contains(faults[0]["reason"] ?? "?"))
        #expect(try harness.kvctl("get", "config/port").code == 1)

        // Each of these values is expensive to match.
        let pattern = "(a|aa|aaa)+(a|aa|aaa)+(a|aa|aaa)+$"
        _ = try harness.kvctl("rules", "set", "slow/", "pattern", pattern)
        let slow = [(String, String)](
            repeating: ("slow/a", String(repeating: "a", count: 50_000) + "b"), count: 20)
        let part = try call("memory/checkvalues", pairs(slow), cluster)
        let checked = try #require((part["checked"] as? String).flatMap { Int($0) })
        #expect((1..<20).contains(checked), "\(part.description.prefix(500))")
        #expect((part["faults"] as? [Any])?.count == checked)
    }

    @Test("the recorded latency of CheckValues is no longer than the client has waited")
    func latency() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let waited = try ContinuousClock().measure {
            for _ in 1...5 { _ = try call("memory/checkvalues", pairs([("a", "1")]), cluster) }
        }
        let metrics = try ProcessCluster.probe(cluster.clientPorts[0], "/metrics").body
        let line = metrics.split(separator: "\n").first {
            $0.hasPrefix("grpc_server_handling_seconds_sum") && $0.contains("CheckValues")
        }
        let seconds = try #require(line?.split(separator: " ").last.flatMap { Double($0) })
        #expect(.seconds(seconds) <= waited)
    }

    @Test("CheckValues requires write permission on the keys", .needs(.etcdctl)) func rights()
        async throws
    {
        let cluster = try await ProcessCluster.withUsers(size: 1)
        let login = ["name": "alice", "password": "secret"]
        let token = try #require(
            try call("auth/authenticate", login, cluster)["token"] as? String)
        let own = try call("memory/checkvalues", pairs([("/alice/a", "1")]), cluster, token: token)
        #expect(own["checked"] as? String == "1")
        let others = try call("memory/checkvalues", pairs([("/bob/a", "1")]), cluster, token: token)
        #expect(others["message"] as? String == "etcdserver: permission denied")
        let stranger = try call("memory/checkvalues", pairs([("/alice/a", "1")]), cluster)
        #expect(stranger["message"] as? String == "etcdserver: user name is empty")
    }
}
