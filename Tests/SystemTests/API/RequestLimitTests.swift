import EtcdWire
import Foundation
import MartletHTTP2
import MartletProcessSupport
import NIOCore
import Testing

@testable import KVServer

/// Rate limits that keep one client from starving the others.
@Suite("Request rate limits", .serialized)
struct RequestLimitTests {
    @Test("a token bucket refills over time, and idle buckets are evicted")
    func buckets() {
        var buckets = TokenBuckets<Int>(rate: 10)
        let start = NIODeadline.uptimeNanoseconds(1_000_000_000)
        func take(_ key: Int, after milliseconds: Int64) -> Bool {
            buckets.take(key, now: start + .milliseconds(milliseconds))
        }
        #expect((0..<12).map { _ in take(1, after: 0) }.count { $0 } == 10)
        #expect(take(2, after: 0))
        #expect(!take(1, after: 99))
        #expect(take(1, after: 200))
        #expect((0..<20).map { _ in take(1, after: 3_600_000) }.count { $0 } == 10)
        for key in 10..<100_000 { _ = take(key, after: Int64(key)) }
        #expect(buckets.count < 2_100)
    }

    /// Sends 100 concurrent puts. Returns how many succeeded, and the errors of the others.
    private func burst(_ client: RawClient) async throws -> (served: Int, refusals: Set<String>) {
        try await withThrowingTaskGroup(of: String?.self) { group in
            for _ in 0..<100 {
                group.addTask {
                    do throws(GRPCCallError) {
                        _ = try await client.put("k", "v")
                        return nil
                    } catch {
                        return "\(error.status.code) \(error.status.message)"
                    }
                }
            }
            return try await group.reduce(into: (0, [])) { result, refusal in
                if let refusal { result.1.insert(refusal) } else { result.0 += 1 }
            }
        }
    }

    @Test("a connection over its rate limit is rejected without affecting other connections")
    func connections() async throws {
        let cluster = try await ProcessCluster.started(
            size: 1, extraArguments: ["--connection-rate-limit", "5"])
        let eager = try await cluster.connect()
        let other = try await cluster.connect()
        let (served, refusals) = try await burst(eager)
        // The initial burst, plus the tokens that were added during it.
        #expect(served >= 5 && served < 100)
        #expect(refusals == ["resourceExhausted etcdserver: too many requests"])
        #expect(try await other.put("k", "v") > 0)

        let gateway = try await GatewayClient.connect(port: cluster.clientPorts[0])
        var statuses: [Int] = []
        try await eventually("a request is rejected") {
            statuses.append(try await gateway.call("/v3/kv/range", "{\"key\":\"aw==\"}").status)
            return statuses.last != 200
        }
        #expect(Set(statuses) == [200, 429])
        #expect(statuses.prefix(5).allSatisfy { $0 == 200 })
    }

    @Test("a user's rate limit applies across all connections", .needs(.curl))
    func users() async throws {
        let cluster = try await ProcessCluster.started(
            size: 1, extraArguments: ["--user-rate-limit", "20"])
        func kvctl(_ arguments: String...) throws -> (output: String, errors: String, code: Int32) {
            try run(
                ProcessCluster.program("kvctl").path, arguments,
                environment: ["MARTLET_ENDPOINTS": cluster.endpoints])
        }
        #expect(try kvctl("user", "add", "root:r").code == 0)
        #expect(try kvctl("auth", "enable").code == 0)
        let login = try await GatewayClient.connect(port: cluster.clientPorts[0])
        let response = try await login.call(
            "/v3/auth/authenticate", "{\"name\":\"root\",\"password\":\"r\"}")
        let token = try #require(response.body["token"] as? String)
        var served = 0
        for _ in 0..<40 {
            // A new connection each time.
            let response = try run(
                "curl",
                [
                    "-sS", "-o", "/dev/null", "-w", "%{http_code}", "-H", "Authorization: \(token)",
                    "-d", "{\"key\":\"aw==\"}",
                    "http://127.0.0.1:\(cluster.clientPorts[0])/v3/kv/range",
                ])
            if response.output == "200" { served += 1 } else { #expect(response.output == "429") }
        }
        #expect(served >= 20)
    }

    @Test("an overloaded cluster responds to health probes and keeps its leader", .needs(.curl))
    func overload() async throws {
        let cluster = try await ProcessCluster.started(
            size: 3, extraArguments: [ProcessCluster.slowElections])
        let term = try await cluster.connect().status().raftTerm
        let stop = StopFlag()
        let value = String(repeating: "x", count: 1_000)
        try await withThrowingTaskGroup(of: Int.self) { group in
            for connection in 0..<32 {
                let port = cluster.clientPorts[connection % 3]
                group.addTask {
                    let client = try await RawClient.connect(port: port)
                    return try await withThrowingTaskGroup(of: Int.self) { calls in
                        for lane in 0..<32 {
                            calls.addTask {
                                var count = 0
                                while !stop.isSet {
                                    // Rejections are expected under overload.
                                    _ = try? await client.put("\(connection)/\(lane)", value)
                                    count += 1
                                }
                                return count
                            }
                        }
                        return try await calls.reduce(0, +)
                    }
                }
            }
            defer { stop.set() }
            let observer = try await cluster.connect()
            try await eventually("the load runs") {
                try await observer.status().header.revision > 1_100
            }
            for round in 0..<20 {
                // Not `run`, which on one core would block the thread that generates the load.
                let probe = try BackgroundCommand(
                    URL(fileURLWithPath: "/usr/bin/env"),
                    ["curl", "-sS", "http://127.0.0.1:\(cluster.clientPorts[round % 3])/health"],
                    in: cluster.directory)
                #expect(try await probe.exitCode() == 0, "\(probe.errors)")
                #expect(probe.output.contains("\"health\":\"true\""), "\(probe.output)")
            }
            stop.set()
            #expect(try await group.reduce(0, +) > 1_000)
        }
        #expect(try await cluster.connect().status().raftTerm == term)
    }
}
