import Foundation
import MartletProcessSupport
import Testing

@Suite("Canary rollouts for Consul clients", .needs(.curl), .serialized)
struct ConsulRolloutTests {
    private struct Response: Equatable {
        let index: Int64
        /// The values of a tree, joined by commas, or the value of a key.
        let values: String

        init(_ output: String) throws {
            let header = try #require(output.firstMatch(of: /(?i)x-consul-index: (\d+)/))
            index = try #require(Int64(header.1))
            values = output.matches(of: /"Value": ?"([^"]*)"/)
                .map {
                    String(decoding: Data(base64Encoded: String($0.1)) ?? Data(), as: UTF8.self)
                }
                .joined(separator: ",")
        }
    }

    private let harness: AgentHarness

    init() async throws {
        harness = try await AgentHarness()
        // The later key keeps the tree's newest revision from revealing a change of the other.
        try await harness.put("app/a", "1")
        try await harness.put("app/z", "z")
    }

    private func startAgent(servesRollouts: Bool = true) async throws {
        if servesRollouts {
            try harness.start("--consul-api", "--labels=tier=canary", "--consul-rollouts")
        } else {
            try harness.start("--consul-api", "--labels=tier=canary")
        }
        try await eventually("the agent serves") {
            try harness.get("/v1/kv/app/z?raw") == "z"
        }
    }

    @discardableResult
    private func kvctl(_ line: String) throws -> String {
        let result = try run(
            ProcessCluster.program("kvctl").path, line.split(separator: " ").map(String.init),
            environment: ["MARTLET_ENDPOINTS": harness.cluster.endpoints])
        #expect(result.code == 0, "\(line): \(result.errors)")
        return result.output
    }

    private func url(_ query: String) -> String {
        "http://127.0.0.1:\(harness.httpPort)/v1/kv/\(query)"
    }

    private func read(_ query: String) throws -> Response {
        try Response(try run("curl", ["-si", url(query)]).output)
    }

    private func block(_ query: String, after last: Response) throws -> BackgroundCommand {
        try BackgroundCommand(
            URL(fileURLWithPath: "/usr/bin/env"),
            ["curl", "-si", url("\(query)&index=\(last.index)&wait=10m")],
            in: harness.cluster.directory)
    }

    /// Runs a command while a query is blocked, and returns the response that it causes.
    private func wake(_ query: String, after last: Response, by line: String) async throws
        -> Response
    {
        let client: BackgroundCommand = try block(query, after: last)
        try await eventually("the query blocks") {
            try kvctl("rollout status -w json").contains(#""revision":\#(last.index),"#)
        }
        try kvctl(line)
        #expect(try await client.exitCode() == 0)
        let response: Response = try Response(client.output)
        #expect(response.index > last.index, "\(line)")
        return response
    }

    @Test(
        "blocking queries wake with a higher index at start, abort, widen, failure and promote",
        arguments: [("app/?recurse", ",z"), ("app/a?", "")])
    func lifecycle(query: String, rest: String) async throws {
        try await startAgent()
        var last: Response = try read(query)
        func step(_ line: String, gives value: String) async throws {
            last = try await wake(query, after: last, by: line)
            #expect(last.values == value + rest, "\(line)")
        }
        try await step("rollout start app/a 2 --to tier=canary", gives: "2")
        try await step("rollout abort app/a", gives: "1")

        try kvctl("rollout start app/a 3 --to tier=canary,region=eu")
        #expect(try read(query) == last, "a rollout that selects other nodes changes nothing")
        try kvctl("put app/z z")
        last = try read(query)
        try await step("rollout widen app/a --to tier=canary", gives: "3")

        let record = try #require(try await harness.store.get("martlet/rollouts/to/app/a"))
        let failure: String = #"{"rollout":\#(record.modRevision),"reason":"no"}"#
        try await step("put martlet/rollouts/refusals/app/a/other \(failure)", gives: "1")
        try await step("rollout widen app/a --to 100% --no-require-applied", gives: "3")
        #expect(try kvctl("rollout list").contains("0 of 1 applied"))
        try await step("rollout promote app/a --wait --timeout \(hangLimitSeconds)s", gives: "3")
        #expect(try kvctl("get app/a --raw") == "3")
    }

    @Test(
        "a client notices an abort that happened while the agent was down",
        arguments: ["app/?recurse", "app/a?"], [false, true])
    func restart(query: String, hidesLatestWrite: Bool) async throws {
        try await startAgent()
        try kvctl("rollout start app/a 2 --to 100%")
        if hidesLatestWrite { try await harness.put("app/a", "1") }
        let staged: Response = try read(query)
        #expect(staged.values.hasPrefix("2"))
        try await harness.stop()
        try kvctl("rollout abort app/a")
        try await startAgent()
        let client: BackgroundCommand = try block(query, after: staged)
        #expect(try await client.exitCode() == 0)
        let stable: Response = try Response(client.output)
        #expect(stable.values.hasPrefix("1") && stable.index > staged.index)
    }

    @Test("staged values need the flag, respect hidden keys, and do not affect writes")
    func scope() async throws {
        try kvctl("rollout start app/a 2 --to 100%")
        try kvctl("rollout start app/new 3 --to 100%")
        try kvctl("rollout start /hidden 4 --to 100%")
        try await startAgent(servesRollouts: false)
        #expect(try read("?recurse").values == "1,z")
        try await harness.stop()
        try await startAgent()
        #expect(try read("?recurse").values == "2,3,z")
        #expect(try harness.get("/v1/kv/?keys").contains("app/new"))
        // A write of the staged value is a change of the stable one.
        #expect(try run("curl", ["-sXPUT", "-d2", url("app/a")]).output == "true")
        #expect(try kvctl("get app/a --raw") == "2")
    }
}
