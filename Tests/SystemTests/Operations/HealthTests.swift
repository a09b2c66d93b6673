import Foundation
import MartletIPAddresses
import MartletProcessSupport
import Testing

@testable import KVServer

/// The endpoints for probes and load balancers, tested with curl.
@Suite("Health", .serialized)
struct HealthTests {
    private func get(_ path: String, port: Int) throws -> (status: Int, body: String) {
        let response = try run(
            "curl", ["-sS", "-w", "%{http_code}", "http://127.0.0.1:\(port)\(path)"])
        try #require(response.code == 0, "\(response.errors)")
        return (try #require(Int(response.output.suffix(3))), String(response.output.dropLast(3)))
    }

    private func object(_ text: String) throws -> [String: Any] {
        try #require(try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
    }

    @Test("a serving member is healthy on every endpoint", .needs(.curl))
    func serving() async throws {
        let ports = try Ports.free(1)
        let cluster = try await ProcessCluster.started(
            size: 1,
            extraArguments: ["--listen-metrics-urls", "http://127.0.0.1:\(ports[0])"])
        for port in [cluster.clientPorts[0], ports[0]] {
            for path in ["/health", "/health?serializable=true", "/actuator/health"] {
                let (status, body) = try get(path, port: port)
                #expect(status == 200)
                let health = try object(body)
                #expect(health["health"] as? String == "true")
                #expect(health["reason"] as? String == "")
                #expect(health["status"] as? String == "UP")
                let time = try #require(health["timestamp"] as? String)
                let moment = try Date(
                    time, strategy: Date.ISO8601FormatStyle(includingFractionalSeconds: true))
                #expect(abs(moment.timeIntervalSinceNow) < 60)
            }
            #expect(try get("/livez", port: port) == (200, "ok\n"))
            #expect(try get("/livez?verbose", port: port) == (200, "[+]serializable_read ok\nok\n"))
            #expect(
                try get("/readyz?verbose&exclude=data_corruption", port: port)
                    == (
                        200,
                        "[+]serializable_read ok\n[+]linearizable_read ok\n[+]disk_sync ok\n"
                            + "[+]data_directory ok\nok\n"
                    ))
            #expect(try get("/readyz/linearizable_read", port: port) == (200, "ok\n"))
            #expect(try get("/metrics", port: port).status == 200)
        }
        // The metrics port gives no access to data.
        #expect(try get("/v3/kv/range", port: ports[0]).status == 404)

        let health = try object(try get("/health?details", port: cluster.clientPorts[0]).body)
        let details = try #require(health["details"] as? [String: [String: Any]])
        #expect(
            details.keys.sorted() == ["appliedLag", "diskSync", "leader", "quorum", "space"])
        for (name, part) in details {
            #expect(part["status"] as? String == "UP", "\(name)")
            #expect(part["error"] is NSNull, "\(name)")
        }
        #expect(try #require(details["quorum"]?["latencyMs"] as? Double) > 0)
    }

    @Test("a member without a quorum is live but not ready", .needs(.curl))
    func withoutQuorum() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        cluster.kill9(1)
        cluster.kill9(2)
        let port = cluster.clientPorts[0]
        let ready = try get("/readyz", port: port)
        #expect(ready.status == 503)
        #expect(
            ready.body.hasPrefix(
                "[+]data_corruption ok\n[+]serializable_read ok\n[-]linearizable_read failed: "))
        // By now the member has detected that it has no quorum.
        let health = try get("/health", port: port)
        #expect(health.status == 503)
        #expect(try object(health.body)["status"] as? String == "DOWN")
        #expect(try object(health.body)["reason"] as? String == "RAFT NO LEADER")
        #expect(try get("/health?serializable=true", port: port).status == 200)
        #expect(try get("/livez", port: port) == (200, "ok\n"))
        let details = try object(try get("/health?details", port: port).body)["details"]
        let parts = try #require(details as? [String: [String: Any]])
        #expect(parts["leader"]?["status"] as? String == "DOWN")
        #expect(parts["quorum"]?["status"] as? String == "DOWN")
        #expect(parts["space"]?["status"] as? String == "UP")
    }

    @Test("health details require the API key or an allowed address", .needs(.curl))
    func detailsAccess() async throws {
        let file = FileManager.default.temporaryDirectory
            .appendingPathComponent("martlet-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: file) }
        try "open sesame\r\n".write(toFile: file, atomically: true, encoding: .utf8)
        let cluster = try await ProcessCluster.started(
            size: 1, extraArguments: ["--health-details-key-file", file])
        func status(_ arguments: String...) throws -> String {
            try run(
                "curl",
                ["-s", "-o", "/dev/null", "-w", "%{http_code}"] + arguments
                    + ["http://127.0.0.1:\(cluster.clientPorts[0])/health?details"]
            ).output
        }
        #expect(try status() == "403")
        #expect(try status("-H", "X-Api-Key: open") == "403")
        #expect(try status("-H", "X-Api-Key: open sesame") == "200")
        #expect(try get("/health", port: cluster.clientPorts[0]).status == 200)

        let arguments = cluster.arguments(0)
        for (networks, expected) in [("10.0.0.0/8,fd00::/8", "403"), ("::1,127.0.0.0/8", "200")] {
            _ = cluster.terminate(0)
            try cluster.start(0, arguments + ["--health-details-from", networks])
            try await cluster.waitUntilServing()
            #expect(try status() == expected, "\(networks)")
        }
    }

    @Test("networks are parsed from CIDR notation and from plain addresses")
    func networks() throws {
        func contains(_ network: String, _ address: String) throws -> Bool {
            try #require(IPNetwork(network)).contains(try #require(IPNetwork(address)))
        }
        #expect(try contains("10.0.0.0/8", "10.255.0.1"))
        #expect(try !contains("10.0.0.0/8", "11.0.0.1"))
        #expect(try contains("10.0.0.0/30", "::ffff:10.0.0.3"))
        #expect(try !contains("10.0.0.0/30", "10.0.0.4"))
        #expect(try contains("0.0.0.0/0", "192.0.2.1"))
        #expect(try !contains("0.0.0.0/0", "2001:db8::1"))
        #expect(try contains("2001:db8::/33", "2001:db8:7fff::1"))
        #expect(try !contains("2001:db8::/33", "2001:db8:8000::1"))
        #expect(try contains("192.0.2.1", "192.0.2.1"))
        for text in [
            "", "10.0.0", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/-1", "host", "1.2.3.4/8/8",
        ] {
            #expect(IPNetwork(text) == nil, "\(text)")
        }
    }

    @Test("an alarm makes a member unhealthy, unless it is excluded", .needs(.curl))
    func alarm() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let port = cluster.clientPorts[0]
        // Just after its start, a member has not yet learned that all members support alarms.
        try await eventually("an alarm can be raised") {
            try run(
                "curl",
                [
                    "-sSf", "http://127.0.0.1:\(port)/v3/maintenance/alarm", "-d",
                    #"{"action":"ACTIVATE","alarm":"NOSPACE"}"#,
                ]
            ).code == 0
        }
        let health = try get("/health", port: port)
        #expect(health.status == 503)
        #expect(try object(health.body)["reason"] as? String == "ALARM NOSPACE")
        #expect(try get("/health?exclude=NOSPACE", port: port).status == 200)
        #expect(try get("/readyz", port: port).status == 200)
    }
}
