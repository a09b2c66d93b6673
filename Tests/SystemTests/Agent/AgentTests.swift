import Foundation
import MartletProcessSupport
import Testing

/// Runs `kvagent` as an operator does.
@Suite("The agent", .needs(.curl), .serialized)
struct AgentTests {
    private func webServer(
        _ harness: AgentHarness, port: Int, name: String
    ) throws -> BackgroundCommand {
        try BackgroundCommand(
            URL(fileURLWithPath: "/usr/bin/env"),
            [
                "python3", PythonScript.path("web_server.py"), "\(port)", name,
                harness.folder.appendingPathComponent("\(name).status").path,
            ], in: harness.cluster.directory)
    }

    @Test(
        "a service is registered with its health, and stays registered across agent restarts",
        .needs(.python3))
    func registration() async throws {
        let harness = try await AgentHarness(members: 3)
        let port = try Ports.free(1)[0]
        var server: BackgroundCommand? = try webServer(harness, port: port, name: "a")
        try harness.write(
            """
            service:
              name: web
              id: web-1
              port: \(port)
              tags: [v1]
              check: {http: "http://127.0.0.1:\(port)/", interval: 1s, timeout: 10s}
            """, to: "services/web.yaml")
        try harness.start()
        let key = "/services/web/web-1"
        try await eventually("it is registered: \(harness.log)") {
            try await harness.stored("/services/")[key]?.contains(#""status":"passing""#) == true
        }
        #expect(
            try await harness.stored("/services/")[key]?.contains("\"Addr\":\"127.0.0.1:\(port)\"")
                == true)

        // Neither a member's crash nor an agent restart deletes the key.
        let revision = try #require(try await harness.store.get(key)).createRevision
        harness.cluster.kill9(0)
        try await harness.stop()
        try harness.start()
        try await eventually("the agent reports its service: \(harness.log)") {
            try harness.get("/status?text").contains("web/web-1: passing")
        }
        #expect(try await harness.store.get(key)?.createRevision == revision, "\(harness.log)")

        // Nor does a restart while the cluster has no quorum.
        harness.cluster.kill9(1)
        try await harness.stop()
        try harness.start()
        try await eventually("the agent reports the outage: \(harness.log)") {
            try harness.get("/status?text").contains("not reachable")
        }
        try harness.cluster.start(1)
        try await eventually("the service is reported again: \(harness.log)") {
            try harness.get("/status?text").contains("web/web-1: passing")
        }
        #expect(try await harness.store.get(key)?.createRevision == revision, "\(harness.log)")

        // A critical instance moves to a prefix that health-unaware readers do not see.
        server = nil
        try await eventually("it is critical: \(harness.log)") {
            let stored = try await harness.stored("/services/")
            return stored[key] == nil && stored["/services/.critical/web/web-1"] != nil
        }
        server = try webServer(harness, port: port, name: "a")
        try await eventually("it is back: \(harness.log)") {
            try await harness.stored("/services/").keys.sorted() == [key]
        }
        #expect(harness.log.components(separatedBy: "web/web-1 is critical").count == 2)
        _ = server

        // Removing a definition deregisters its instance. So does stopping an agent with --leave.
        try harness.write("service: {name: db, port: 5432}", to: "services/web.yaml")
        try await eventually("the other service: \(harness.log)") {
            try await harness.stored("/services/").keys.sorted() == ["/services/db/n1"]
        }
        try await harness.stop()
        #expect(try await harness.stored("/services/").count == 1)
        try harness.start("--leave")
        try await eventually("it works") { try !harness.get("/status").isEmpty }
        try await harness.stop()
        #expect(try await harness.stored("/services/").isEmpty)
    }

    @Test("definitions in the store apply immediately, and an invalid one affects no others")
    func storedSettings() async throws {
        let harness = try await AgentHarness()
        try harness.write("service: {name: web, port: 80}", to: "services/web.yaml")
        try harness.write("service: {nam: x}", to: "services/bad.yaml")
        try harness.start()
        try await eventually("\(harness.log)") {
            try await harness.stored("/services/").keys.sorted() == ["/services/web/n1"]
        }
        #expect(harness.log.contains("bad.yaml:1: the service has no name"))
        try await harness.put(
            "/agents/n1/services/web", "{name: web, port: 80, weights: {passing: 7}}")
        try await eventually("\(harness.log)") {
            try await harness.stored("/services/")["/services/web/n1"]?.contains(#""weight":7"#)
                == true
        }
        try await harness.put("/agents/n1/services/web", "{name: web, port: 80, maintenance: true}")
        try await eventually("\(harness.log)") {
            try await harness.stored("/services/").keys.sorted() == ["/services/.critical/web/n1"]
        }
        // Write access to the store must not allow running programs on every machine.
        try await harness.put("/agents/n1/services/x", "{name: x, check: {script: 'touch x'}}")
        try await harness.put("/agents/n1/templates/x", "template: {contents: a, destination: /x}")
        try await harness.put("/services/web/broken", "{")
        try await eventually("\(harness.log)") {
            let status = try harness.get("/status?text")
            return ["n1 of x has a check", "/x writes a file", "web/broken: expected a value"]
                .allSatisfy(status.contains)
        }
        try await harness.store.delete(.prefix("/services/web/broken"))
        // Two machines with the same definition each get their own instance.
        try await harness.put("/services/web/n1", #"{"host":"10.0.0.9","port":80,"node":"other"}"#)
        try await harness.put("/agents/n1/services/web", "{name: web, port: 80}")
        try await eventually("\(harness.log)") {
            try await harness.stored("/services/").keys.sorted() == [
                "/services/web/n1", "/services/web/n1@n1",
            ]
        }
    }

    @Test("instances re-register after a lost lease, and a template can keep its last instance")
    func losses() async throws {
        let harness = try await AgentHarness()
        try harness.write(
            "services: [{name: web, id: a, port: 1}, {name: web, id: b, port: 2}]",
            to: "services/web.yaml")
        try harness.write("{{range service \"web\"}}{{.ID}}{{end}}\n", to: "templates/a.ctmpl")
        try harness.write(
            """
            templates:
            - {source: a.ctmpl, destination: ../kept, allow_empty: false}
            - {source: a.ctmpl, destination: ../emptied}
            """, to: "templates/a.yaml")
        try harness.write(
            """
            template {
              contents = "{{range service \\"web\\"}}{{.NodeMeta.rack}}{{end}}."
              destination = "../consul"
            }
            """, to: "templates/b.hcl")
        try harness.start("--labels", "rack=1")
        try await eventually("\(harness.log)") {
            harness.read("kept") == "ab\n" && harness.read("emptied") == "ab\n"
                && harness.read("consul") == "11."
        }
        let lease = try #require(try await harness.store.get("/services/web/a")).lease
        _ = try await harness.store.leaseRevoke(lease)
        try await eventually("the instances are registered again: \(harness.log)") {
            let pair = try await harness.store.get("/services/web/b")
            return pair != nil && pair?.lease != lease && harness.read("emptied") == "ab\n"
        }
        try harness.write("services: []", to: "services/web.yaml")
        try await eventually("no instance is left: \(harness.log)") {
            try harness.read("emptied") == "\n" && harness.read("consul") == "."
                && harness.get("/status?text").contains("no instance of web is healthy")
        }
        // The instances are removed one by one, and the file can be rendered in between.
        #expect(["ab\n", "b\n"].contains(harness.read("kept")))
    }

    @Test("every kind of health check reports a status and a reason")
    func checks() async throws {
        let harness = try await AgentHarness()
        let port = harness.cluster.clientPorts[0]
        let closed = try Ports.free(1)[0]
        try harness.write(
            """
            services:
            - {name: a, id: grpc, checks: [{grpc: "127.0.0.1:\(port)", interval: 1s}]}
            - {name: a, id: grpc-none, checks: [{grpc: "127.0.0.1:\(port)/none", interval: 1s}]}
            - {name: a, id: tcp, checks: [{tcp: "127.0.0.1:\(port)", interval: 1s}]}
            - {name: a, id: closed, checks: [{tcp: "127.0.0.1:\(closed)", interval: 1s}]}
            - {name: a, id: warning, checks: [{script: "echo slow; exit 1", interval: 1s}]}
            - {name: a, id: late, checks: [{args: [sleep, "60"], interval: 1s, timeout: 100ms}]}
            - {name: a, id: tls, checks: [{http: "https://127.0.0.1:\(port)/health", interval: 1s}]}
            - {name: a, id: told, checks: [{ttl: 1h}]}
            """, to: "services/a.yaml")
        try harness.start()
        let expected = [
            "a/grpc: passing", "a/grpc-none: critical", "a/tcp: passing", "a/closed: critical",
            "a/warning: warning", "a/late: critical", "a/tls: critical", "a/told: critical",
            "Connection refused", "exit code 1: slow", "the command timed out",
        ]
        try await eventually("\(harness.log)") {
            let status = try harness.get("/status?text")
            return expected.allSatisfy(status.contains)
        }
        let report = "http://127.0.0.1:\(harness.httpPort)/v1/agent/check"
        for (path, state) in [
            ("pass/service:told?note=all%20is+well", "passing"), ("warn/service:told", "warning"),
        ] {
            #expect(try run("curl", ["-s", "-X", "PUT", "\(report)/\(path)"]).output.isEmpty)
            #expect(try harness.get("/status?text").contains("a/told: \(state)"))
        }
        #expect(
            try run("curl", ["-s", "-X", "PUT", "\(report)/pass/none"]).output.contains(
                "no TTL check"))
        #expect(harness.log.contains(#"a/told is passing check=ttl reason="all is well""#))
    }

    @Test(
        "nginx's upstream tracks the healthy instances without losing a request",
        .needs(.nginx, .python3))
    func nginx() async throws {
        let harness = try await AgentHarness(members: 3)
        let ports = try Ports.free(4)
        let names = ["a", "b", "c"]
        var servers = try zip(ports, names).map { try webServer(harness, port: $0, name: $1) }
        for (port, name) in zip(ports, names) {
            try harness.write(
                """
                service:
                  name: web
                  id: \(name)
                  port: \(port)
                  check: {http: "http://127.0.0.1:\(port)/", interval: 1s, timeout: 2s}
                """, to: "services/\(name).yaml")
        }
        let nginx = try Nginx(harness.folder, port: ports[3])
        try harness.write(nginx.template, to: "templates/web.ctmpl")
        try harness.write(
            """
            template:
              source: web.ctmpl
              destination: \(nginx.upstreamFile)
              check: \(nginx.command) -t
              command: \(nginx.reload)
            """, to: "templates/web.yaml")
        try harness.start()

        // Each fault waits for nginx, because the file changes before the reload: until then, the
        // instance that fails may be the only one that nginx knows.
        func waitForUpstream(_ instances: [String]) async throws {
            let addresses = zip(names, ports)
                .filter { name, _ in instances.contains(name) }
                .map { _, port in "127.0.0.1:\(port)" }
            try await eventually("the upstream \(instances): \(harness.log)\(nginx.log)") {
                try nginx.activeAddresses() == addresses.sorted()
            }
        }
        try await waitForUpstream(names)
        let visitor = nginx.visitor()

        servers[0].send(SIGKILL)
        try await waitForUpstream(["b", "c"])
        servers[0] = try webServer(harness, port: ports[0], name: "a")
        try await waitForUpstream(names)

        try harness.write("500", to: "b.status")
        try await waitForUpstream(["a", "c"])
        try FileManager.default.removeItem(at: harness.folder.appendingPathComponent("b.status"))
        try await waitForUpstream(names)

        servers[2].send(SIGSTOP)
        try await waitForUpstream(["a", "b"])
        servers[2].send(SIGCONT)
        try await waitForUpstream(names)

        // Quorum loss does not affect nginx.
        harness.cluster.kill9(0)
        harness.cluster.kill9(1)
        #expect(try nginx.get().code == "200")
        visitor.cancel()
        let visits = await visitor.value
        #expect(visits.failures.isEmpty, "of \(visits.count): \(harness.log)\(nginx.log)")
        _ = servers
    }
}
