import Foundation
import KVDiscovery
import MartletTextDecoding
import Testing

@testable import MartletAgentCore

@Suite("Service definition files") struct ServiceFileTests {
    private func read(_ text: String) -> ParsedFile<ServiceDefinition> {
        ServiceFile(Array(text.utf8), node: "n1").content
    }

    @Test("services can share settings through anchors and merge keys")
    func mergeKeys() {
        let merged = read("services:\n- &web {name: a, port: 80}\n- {<<: *web, name: b}")
        let expanded = read("services:\n- {name: a, port: 80}\n- {name: b, port: 80}")
        #expect(merged.items.count == 2 && merged.items == expanded.items)
    }

    @Test("a Consul JSON file and its YAML equivalent define the same service")
    func formats() throws {
        let json = read(
            """
            {
            \t"service": {
            \t\t"name": "web", "id": "web-1", "port": 80, "tags": ["v1"], "Meta": {"zone": "b"},
            \t\t"weights": {"passing": 5, "warning": 1}, "token": "x", "enable_tag_override": false,
            \t\t"check": {
            \t\t\t"HTTP": "https://localhost:80/health", "Method": "head", "header": {"X-A": ["1", "2"]},
            \t\t\t"interval": "10s", "timeout": "1s", "DeregisterCriticalServiceAfter": "90m",
            \t\t\t"tls_skip_verify": true, "failures_before_critical": 3
            \t\t}
            \t}
            }
            """)
        let yaml = read(
            """
            # the same
            service:
              name: web
              id: web-1
              port: 80
              tags: v1
              meta: {zone: b}
              weights: {passing: 5, warning: 1}
              checks:
                - http: https://localhost:80/health
                  method: HEAD
                  header: {X-A: ["1", "2"]}
                  interval: 10s
                  timeout: 1s
                  deregister_critical_service_after: 90m
                  tls_skip_verify: yes
                  failures_before_critical: 3
            """)
        #expect(json.errors.isEmpty)
        let service = try #require(json.items.first)
        #expect(json.items == yaml.items, "\(yaml.errors)")
        #expect(service.qualifiedID == .init(service: "web", id: "web-1") && service.weight == 5)
        let check = try #require(service.checks.first)
        guard case .http(let request, let security) = check.probe else {
            Issue.record("unexpected probe: \(check.probe)")
            return
        }
        #expect(request.method == "HEAD" && request.header.map(\.value) == ["1", "2"])
        #expect(security.skipsVerification && check.timeout == .seconds(1))
        #expect(
            check.deregisterAfter == .seconds(5_400) && check.thresholds.failuresBeforeCritical == 3
        )
        #expect(check.thresholds.failuresBeforeWarning == 3 && check.id == "service:web-1")
    }

    @Test("a service needs only a name, and its ID defaults to the node name")
    func short() {
        #expect(read("name: web").items.map(\.qualifiedID) == [.init(service: "web", id: "n1")])
        #expect(read("{name: web, check: {ttl: 9s}}").items.first?.checks.count == 1)
        #expect(read("{\"services\": [{\"name\": \"a\"}, {\"name\": \"b\"}]}").items.count == 2)
    }

    @Test("a top-level check attaches to the service that it names")
    func looseChecks() throws {
        let file = read(
            """
            services: [{name: web, id: w}]
            checks:
            - {service_id: w, tcp: "localhost:80"}
            - {service_id: w, ttl: 30s}
            - {service_id: other, ttl: 30s}
            """)
        #expect(file.items.first?.checks.map(\.id) == ["service:w", "service:w:2"])
        #expect(file.errors.map(\.line) == [5])
    }

    @Test("short check durations are raised with a warning, and any ID is accepted, as in Consul")
    func consulLeniency() throws {
        let file = read(
            """
            name: pg
            id: pg/p 1
            check: {tcp: 'a:1', interval: 1ms, deregister_critical_service_after: 30s}
            """)
        let service = try #require(file.items.first)
        #expect(service.id == "pg%2Fp%201" && service.localID == "pg/p 1")
        let check = try #require(service.checks.first)
        #expect(check.id == "service:pg/p 1" && check.warnings.count == 2)
        #expect(check.interval == .seconds(1) && check.deregisterAfter == .seconds(60))
    }

    @Test(
        "an invalid service is reported with its line, and does not affect the others",
        arguments: [
            ("{name: b, prot: 80}", "closest match is port"), ("{name: b, port: 80000}", "65535"),
            ("{port: 80}", "no name"), ("{name: a/b}", "slash"), ("{name: b, check: {}}", "http"),
            ("{name: b, check: {http: x}}", "http://"), ("{name: b, check: {tcp: x}}", "HOST:PORT"),
            ("{name: b, check: {ttl: soon}}", "10s"), ("{name: b, proxy: {}, kind: x}", "mesh"),
            ("{name: b, check: {tcp: 'a:1', ttl: 3s}}", "two checks"),
            ("{name: b, name: c}", "already"), ("{name: b, meta: x}", "names to values"),
        ])
    func faults(service: String, part: String) throws {
        let file = read("services:\n- {name: a}\n- \(service)\n")
        #expect(file.items.map(\.name) == ["a"])
        let fault = try #require(file.errors.first)
        #expect(file.errors.count == 1 && fault.line == 3)
        #expect("\(fault)".contains(part), "\(fault)")
    }

    @Test("an unparsable file is reported with its line or cause")
    func broken() {
        #expect(read("{\n\"service\": {\n\"name\": \"a\"\n\"port\": 1}}").errors.first?.line == 4)
        #expect(read("service:\n\tname: a").errors.first?.cause.contains("tab") == true)
        #expect(read("").errors.first?.cause == "the file is empty")
        #expect(read("- a").errors.first?.cause.contains("no service") == true)
    }

    @Test("an invalid file keeps its last valid definitions, and the store takes precedence")
    func catalog() {
        func content(_ text: String) -> DefinitionDirectory.Contents { .success(Array(text.utf8)) }
        var catalog = DefinitionSet<ServiceDefinition>(storedPrefix: "/agents/") {
            ServiceFile($0, name: $1, node: "n1").content
        }
        catalog.replace(["/etc/a.yaml": content("name: web")], under: "/etc/")
        #expect(catalog.content.items.map(\.name) == ["web"])
        catalog.replace(["/etc/a.yaml": content("name: [")], under: "/etc/")
        #expect(catalog.content.items.map(\.name) == ["web"])
        #expect(catalog.content.errors.map(\.file) == ["/etc/a.yaml"])
        catalog.replace(["/agents/n1/x": content("{name: web, port: 7}")], under: "/agents/")
        #expect(catalog.content.items.map(\.port) == [7])
        catalog.replace([:], under: "/agents/")
        catalog.replace([:], under: "/etc/")
        #expect(catalog.content.items.isEmpty && catalog.content.errors.isEmpty)
        let twice = [
            "/etc/a.yaml".exact: content("name: web"), "/etc/b.yaml": content("name: web"),
        ]
        catalog.replace(twice, under: "/etc/")
        #expect(
            catalog.content.errors.first?.cause.contains("already defined in /etc/a.yaml") == true)
    }

    @Test("an invalid file makes the set incomplete only if it has never been valid")
    func coverage() {
        func content(_ text: String) -> DefinitionDirectory.Contents { .success(Array(text.utf8)) }
        var catalog = DefinitionSet<ServiceDefinition> {
            ServiceFile($0, name: $1, node: "n1").content
        }
        catalog.replace(["/etc/a.yaml": content("name: web")], under: "/etc/")
        #expect(catalog.isComplete)
        catalog.replace(["/etc/a.yaml": content("name: [")], under: "/etc/")
        #expect(catalog.isComplete)
        let broken = ["/etc/a.yaml".exact: content("name: web"), "/etc/b.yaml": content("name: [")]
        catalog.replace(broken, under: "/etc/")
        #expect(!catalog.isComplete)
        catalog.replace(["/etc/a.yaml": content("name: web")], under: "/etc/")
        #expect(catalog.isComplete)
    }

    @Test("an unreadable directory is reported, and its files are kept") func folders() async throws
    {
        let directory = FileManager.default.temporaryDirectory.appending(path: "\(UUID())").path
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var files = scans(of: DefinitionDirectory(directory, extensions: [".yaml"]))
            .makeAsyncIterator()
        #expect(await files.next()?.isEmpty == true, "the directory does not exist yet")
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: false)
        try Data("name: web".utf8).write(to: URL(filePath: "\(directory)/a.yaml"))
        #expect(await files.next()?.keys.sorted().map(\.text) == ["\(directory)/a.yaml"])
        try FileManager.default.removeItem(atPath: directory)
        try Data("no folder".utf8).write(to: URL(filePath: directory))
        let found = try #require(await files.next())
        #expect(found.keys.sorted().map(\.text) == ["\(directory)/", "\(directory)/a.yaml"])
        guard case .failure(let fault) = found["\(directory)/".exact] else {
            Issue.record("the directory has no error")
            return
        }
        #expect(fault.cause.contains("cannot read the directory"))
    }
}
