import Foundation
import KVClient
import MartletProcessSupport
import Testing

@testable import MartletClientGuide

@Suite("An agent with a zone", .serialized)
struct AgentZoneTests {
    @Test(
        "the agent keeps traffic in its zone while a local instance works",
        .needs(.curl, .dig, .python3))
    func preference() async throws {
        let harness: AgentHarness = try await AgentHarness()
        let ports: [Int] = try Ports.free(4)
        func get(_ port: Int) throws -> String {
            try run("curl", ["-s", "http://127.0.0.1:\(port)/"]).output
        }
        func backends(_ port: Int) throws -> Set<String> {
            Set(try (0..<4).map { _ in try get(port) })
        }
        var servers: [BackgroundCommand] = try ["near", "far"].enumerated().map { index, name in
            try BackgroundCommand(
                URL(fileURLWithPath: "/usr/bin/env"),
                ["python3", PythonScript.path("web_server.py"), "\(ports[index])", name, "/none"],
                in: harness.cluster.directory)
        }
        for port in ports[..<2] {
            try await eventually("port \(port) listens") { try !get(port).isEmpty }
        }
        try await harness.put(
            "/services/web/far", #"{"host":"127.0.0.1","port":\#(ports[1]),"zone":"b"}"#)
        try harness.write("service: {name: web, port: \(ports[0])}", to: "services/web.yaml")
        try harness.write("{service: web, listen: \(ports[2])}", to: "ports/local.yaml")
        try harness.write(
            "{service: web, listen: \(ports[3]), prefer_zone: false}", to: "ports/any.yaml")
        try harness.start("--zone", "city-a", "--prefer-zone")
        try await eventually("both proxies know both instances") {
            try harness.get("/status?text").ranges(of: "2 instances").count == 2
                && ports[2...].allSatisfy { try !get($0).isEmpty }
        }
        #expect(try backends(ports[2]) == ["near"])
        #expect(try backends(ports[3]) == ["near", "far"])
        let records: String = try run(
            "dig",
            ["@127.0.0.1", "-p", "\(harness.dnsPort)", "+short", "web.service.consul", "SRV"]
        ).output
        #expect(records.contains("1 1 \(ports[0]) ") && records.contains("2 1 \(ports[1]) "))
        #expect(try harness.get("/status?text").contains("zone       city-a, preferred"))
        #expect(try harness.get("/services/web").contains(#""zone":"city-a""#))
        #expect(try harness.get("/prometheus").contains(#""__meta_martlet_zone":"b""#))
        #expect(try await GuideExamples().balanceInZone(harness.store) == "127.0.0.1:\(ports[0])")

        // The instance stays registered, so only the failed connections reveal its death.
        servers.removeFirst()
        try await eventually("the local backend is gone") { try get(ports[0]).isEmpty }
        #expect(try backends(ports[2]) == ["far"])
        withExtendedLifetime(servers) {}
    }

    @Test(
        "invalid zone flags are rejected with a remedy",
        arguments: [
            (["--zone", "city a"], #"--zone: "city a" is not a valid zone; use 1 to 63"#),
            (["--prefer-zone"], "add --zone NAME"),
        ])
    func invalid(flags: [String], message: String) throws {
        let endpoint: String = "127.0.0.1:\(try Ports.free(1)[0])"
        let result = try run(
            ProcessCluster.program("kvagent").path,
            flags + ["--endpoints", endpoint, "--http", "none", "--dns", "none"])
        #expect(result.code == 2 && result.errors.contains(message), "\(result.errors)")
    }
}
