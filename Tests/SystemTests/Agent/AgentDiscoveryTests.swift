import Foundation
import MartletProcessSupport
import Testing

/// Service discovery through third-party programs.
@Suite("Service discovery through the agent", .needs(.curl), .serialized)
struct AgentDiscoveryTests {
    private func dig(_ harness: AgentHarness, _ arguments: String...) throws -> [String] {
        try run(
            "dig", ["@127.0.0.1", "-p", "\(harness.dnsPort)", "+short", "+tries=1"] + arguments
        ).output.split(separator: "\n").map(String.init).sorted()
    }

    @Test(
        "dig resolves services of any size, and Prometheus discovers their targets",
        .needs(.dig, .prometheus))
    func finding() async throws {
        let harness = try await AgentHarness()
        for number in 1...200 {
            try await harness.put("/services/many/\(number)", "10.1.0.\(number):\(number)")
        }
        try await harness.put(
            "/services/web/a", #"{"host":"10.0.0.1","port":80,"tags":["v1"],"weight":5}"#)
        try await harness.put("/services/web/b", #"{"Addr":"10.0.0.2:80"}"#)
        try await harness.put("/services/web/broken", "{")
        try harness.start()
        try await eventually("the agent resolves the service: \(harness.log)") {
            try dig(harness, "web.service.consul") == ["10.0.0.1", "10.0.0.2"]
        }
        #expect(try dig(harness, "v1.web.service.consul") == ["10.0.0.1"])
        #expect(
            try dig(harness, "_web._tcp.service.consul", "SRV")
                == ["1 1 80 0a000002.addr.consul.", "1 5 80 0a000001.addr.consul."])
        // The UDP response is truncated, so dig retries over TCP.
        #expect(try dig(harness, "many.service.consul").count == 200)
        #expect(try dig(harness, "many.service.consul", "+ignore", "+noedns").count < 40)
        // HAProxy never retries over TCP, and needs all instances with their addresses at once.
        let large: [String] = try dig(
            harness, "_many._tcp.service.consul", "SRV", "+ignore", "+bufsize=16384", "+noshort",
            "+noall", "+answer", "+additional")
        #expect(large.count { $0.contains("SRV") } == 200 && large.count == 400)
        #expect(try dig(harness, "-x", "10.0.0.2") == ["web.service.dc1.consul."])
        #expect(try dig(harness, "consul", "NS") == ["ns.consul."])
        try await harness.put("/skydns/test/www", #"{"host":"n1.node.consul"}"#)
        try await eventually("the alias is followed") {
            try dig(harness, "www.test") == ["127.0.0.1", "n1.node.consul."]
        }
        #expect(try harness.get("/services/web").contains(#""address":"10.0.0.2:80""#))

        let configuration = harness.folder.appendingPathComponent("prometheus.yml")
        try """
        scrape_configs:
        - job_name: all
          http_sd_configs: [{url: "http://127.0.0.1:\(harness.httpPort)/prometheus/web"}]
          relabel_configs: [{source_labels: [__meta_martlet_id], target_label: id}]
        """.write(to: configuration, atomically: true, encoding: .utf8)
        let found = try run(
            ForeignTool.prometheusDirectory + "/promtool",
            ["check", "service-discovery", "--timeout=8s", configuration.path, "all"])
        #expect(
            found.output.contains("10.0.0.1:80") && found.output.contains(#""id": "b""#), "\(found)"
        )
    }

    @Test(
        "the TCP proxy balances over healthy instances and skips one that is down", .needs(.python3)
    )
    func ports() async throws {
        let harness = try await AgentHarness()
        let ports = try Ports.free(4)
        var servers = try ["a", "b"].enumerated().map { index, name in
            try BackgroundCommand(
                URL(fileURLWithPath: "/usr/bin/env"),
                ["python3", PythonScript.path("web_server.py"), "\(ports[index])", name, "/none"],
                in: harness.cluster.directory)
        }
        // A backend that refuses its first connection would open its circuit breaker.
        for port in ports[..<2] {
            try await eventually("the backend on port \(port) listens") {
                try run("curl", ["-s", "-m", "5", "http://127.0.0.1:\(port)/"]).code == 0
            }
        }
        // The third instance is registered, but nothing listens on its port.
        for (index, name) in ["a", "b", "c"].enumerated() {
            try await harness.put("/services/web/\(name)", "127.0.0.1:\(ports[index])")
        }
        try harness.write("{service: web, listen: \(ports[3])}", to: "ports/web.yaml")
        try harness.start()
        func get() throws -> String {
            try run("curl", ["-s", "http://127.0.0.1:\(ports[3])/"]).output
        }
        try await eventually("the proxy responds: \(harness.log)") { try !get().isEmpty }
        let answers = try (0..<20).map { _ in try get() }
        #expect(Set(answers) == ["a", "b"], "no request was lost: \(answers)")
        #expect((5...15).contains(answers.count { $0 == "a" }))

        servers.removeFirst()
        #expect(try (0..<10).map { _ in try get() }.allSatisfy { $0 == "b" })
        // A definition in the store replaces the proxy's filter.
        try await harness.put(
            "/agents/n1/ports/web", "{service: web, listen: \(ports[3]), tag: none}")
        try await eventually("no instance matches: \(harness.log)") { try get().isEmpty }
        #expect(
            try harness.get("/status?text").contains(
                "\(ports[3]) to web: 0 connections, 0 instances"))
    }

    /// Checks `--dry-run` and `--once`, which render files without running the agent.
    private func once(_ harness: AgentHarness) async throws {
        try harness.start("--dry-run")
        var agent = try #require(harness.agent)
        #expect(try await agent.exitCode() == 0, "\(agent.errors)")
        #expect(agent.output.hasSuffix("a.conf\n-a=bad\n+a=2\n"), "\(agent.output)")
        #expect(harness.read("a.conf") == "a=bad\n")
        try harness.start("--once")
        agent = try #require(harness.agent)
        #expect(try await agent.exitCode() == 0, "\(agent.errors)")
        #expect(harness.read("a.conf") == "a=2\n")
        try harness.write("{{key \"config/none\"}}", to: "templates/b.ctmpl")
        try harness.write(
            "template: {source: b.ctmpl, destination: ../b.conf}", to: "templates/b.yaml")
        try harness.start("--once", "--wait", "2s")
        agent = try #require(harness.agent)
        #expect(try await agent.exitCode() == 1)
        #expect(
            agent.errors.contains(#"b.conf: waiting for key "config/none""#), "\(agent.errors)")
    }

    @Test(
        "a failed reload restores the previous file, and is retried until it succeeds",
        .needs(.prometheus))
    func reload() async throws {
        let harness = try await AgentHarness()
        try await harness.put("config/a", "1")
        try harness.write("a={{key \"config/a\"}}\n", to: "templates/a.ctmpl")
        try harness.write("{{join (lookupIPV4 \"localhost\") \",\"}}\n", to: "templates/host.tmpl")
        try harness.write(
            "template: {source: host.tmpl, destination: ../host}", to: "templates/host.yaml")
        try harness.write(
            """
            template:
              source: a.ctmpl
              destination: ../a.conf
              command: "! grep -q bad '\(harness.folder.path)/a.conf' || test -e '\(harness.folder.path)/ready'"
            """, to: "templates/a.yaml")
        try harness.start()
        try await eventually("\(harness.log)") { harness.read("a.conf") == "a=1\n" }
        try await eventually("\(harness.log)") { harness.read("host") == "127.0.0.1\n" }
        try await harness.put("config/a", "bad")
        try await eventually("\(harness.log)") {
            try harness.get("/status?text").contains("exit code 1")
                && harness.read("a.conf") == "a=1\n"
        }
        try harness.write("", to: "ready")
        try await eventually("\(harness.log)") {
            try harness.read("a.conf") == "a=bad\n"
                && harness.get("/status?text").contains("up to date")
        }
        let metrics = try run(
            ForeignTool.prometheusDirectory + "/promtool",
            ["check", "metrics"], input: harness.get("/metrics"))
        #expect(metrics.code == 0, "\(metrics)")
        try await harness.put("config/a", "2")
        try await harness.stop()
        try await once(harness)
        try harness.start()
        // A missing key blocks the update, and the status names it.
        try await harness.store.delete(.key("config/a"))
        try await eventually("\(harness.log)") {
            try harness.get("/status?text").contains(#"waiting for key "config/a""#)
        }
        #expect(harness.read("a.conf") == "a=2\n")
        let trial = try run(
            ProcessCluster.program("kvagent").path,
            [
                "render", harness.folder.appendingPathComponent("templates/a.ctmpl").path,
                "--endpoints", harness.cluster.endpoints, "--wait", "100ms",
            ])
        #expect(trial.code == 1 && trial.errors.contains("config/a"), "\(trial)")
    }
}
