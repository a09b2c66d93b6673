import Foundation
import KVDiscovery
import Logging
import MartletTextDecoding
import NIOPosix
import Testing

@testable import MartletAgentCore

@Suite("Service definitions across files and the store") struct ServiceDefinitionSetTests {
    private static let web = #"{"service": {"name": "web", "id": "w", "port": 80}}"#

    private func catalog() -> DefinitionSet<ServiceDefinition> {
        let trust = TrustPolicy(prefix: "/agents/", isFull: false)
        return DefinitionSet(storedPrefix: "/agents/") {
            trust.limit(services: ServiceFile($0, name: $1, node: "n1").unresolvedContent, of: $1)
        }
    }

    private func contents(_ files: [String: String]) -> [ExactText: DefinitionDirectory.Contents] {
        files.reduce(into: [:]) { $0[$1.key.exact] = .success(Array($1.value.utf8)) }
    }

    private func read(_ files: [String: String]) -> ParsedFile<ServiceDefinition> {
        var catalog = catalog()
        catalog.replace(contents(files), under: "all")
        return catalog.content
    }

    private func kinds(_ content: ParsedFile<ServiceDefinition>) -> [[String]] {
        content.items.map { $0.checks.map { $0.probe.kind.isEmpty ? "rejected" : $0.probe.kind } }
    }

    @Test("a top-level check attaches to its service in another file, and a node check to all")
    func topLevelChecks() {
        let content = read([
            "a.json": #"{"check": {"name": "up", "service_id": "w", "tcp": ":80"}}"#,
            "b.json": Self.web, "c.yaml": "name: db",
            "d.hcl": #"check { name = "disk" args = ["true"] }"#,
        ])
        #expect(content.errors.isEmpty && kinds(content) == [["tcp", "script"], ["script"]])
        #expect(content.items.first?.checks.map(\.id) == ["up", "disk"])
    }

    @Test("a file can be a bare check, and a service without a name does not become a node check")
    func bareFiles() {
        let content = read([
            "a.json": Self.web, "b.json": #"{"Name": "up", "ServiceID": "w", "TTL": "1m"}"#,
            "c.yaml": "{nmae: db, port: 1, check: {tcp: 'a:1'}}",
        ])
        #expect(kinds(content) == [["ttl"]] && content.errors.map(\.file) == ["c.yaml"])
    }

    @Test("a check prefers the service in its own file")
    func repeatedIDs() {
        let content = read([
            "a.yaml": "{name: a, id: x}",
            "b.yaml": "service: {name: b, id: x}\ncheck: {service_id: x, ttl: 1m}",
        ])
        #expect(kinds(content) == [[], ["ttl"]])
    }

    @Test(
        "a rejected check keeps its service critical",
        arguments: [
            ("c.yaml", "check: {service_id: w, htp: x}"),
            ("c.yaml", "check: {service_id: w, ttl: 1m, status: passing, ttl: 2m}"),
            ("c.yaml", "check: {name: node, tcp: nowhere}"),
            ("c.json", #"{"check": {"ServiceID": "w", "tcp": "#),
            ("/agents/c", "check: {service_id: w, args: [rm], status: passing}"),
        ])
    func rejectedChecks(name: String, text: String) throws {
        let content = read(["web.json": Self.web, name: text])
        #expect(content.errors.map(\.file) == [name] && kinds(content) == [["rejected"]])
        let health = ServiceHealth(try #require(content.items.first), at: .now)
        #expect(health.checks.map(\.status) == [.critical])
    }

    @Test("too many checks keep the service critical")
    func tooManyChecks() {
        let checks = (0...20).map { "- {service_id: w, id: c\($0), ttl: 1m}" }
        let content = read([
            "web.json": Self.web, "c.yaml": "checks:\n" + checks.joined(separator: "\n"),
        ])
        #expect(content.errors.count == 1 && kinds(content).first?.last == "rejected")
    }

    @Test("the last valid contents stay in effect while a file is invalid, also after a restart")
    func lastValid() {
        var first = catalog()
        let check = "check: {service_id: w, ttl: 1m}"
        first.replace(contents(["web.json": Self.web, "c.yaml": check]), under: "all")
        let broken = contents([
            "web.json": #"{"service": {"check": {"service_id": "w""#,
            "c.yaml": "check: {service_id: w, tl: 1m}",
        ])
        first.replace(broken, under: "all")
        var second = catalog()
        second.restored = first.snapshot
        second.replace(broken, under: "all")
        for content in [first.content, second.content] {
            #expect(content.errors.count == 2 && kinds(content) == [["ttl"]])
        }
    }

    @Test(
        "a definition in the store keeps the file's checks, and without a port its other settings")
    func overrides() throws {
        func merged(_ stored: String) throws -> ServiceDefinition {
            let local = "{name: web, port: 80, tags: [a], check: {args: [x]}}"
            let content = read(["web.yaml": local, "/agents/web": stored])
            try #require(content.errors.isEmpty && content.items.count == 1)
            return content.items[0]
        }
        let weighted = try merged("{name: web, weights: {passing: 5}}")
        #expect(weighted.weight == 5 && weighted.port == 80)
        #expect(weighted.tags == ["a"] && weighted.checks.count == 1)
        #expect(try merged("{name: web, maintenance: true}").isInMaintenance)
        let moved = try merged("{name: web, port: 81}")
        #expect(moved.port == 81 && moved.tags.isEmpty && moved.checks.count == 1)
        #expect(try merged("{name: web, port: 81, checks: []}").checks.isEmpty)

        let content = read(["web.json": Self.web, "/agents/web": "{name: web, tags: [a]}"])
        #expect(content.items.map(\.id) == ["w"])
        #expect(content.errors.first?.remedy.contains("id: w") == true)
    }

    @Test(
        "the definition forms that Consul accepts are parsed",
        arguments: [
            (#"data_dir = "/d"  service { name = "a" check { ttl = "1m" } }"#, [["ttl"]]),
            (#"services = { name = "a" } services = { name = "b" }"#, [[], []]),
            (
                #"{"service": {"name": "a", "meta": [{"k": "v"}], "weights": [{"passing": 2.0}]}}"#,
                [[]]
            ),
            (#"service { name = "a" kind = "" connect {} namespace = "default" }"#, [[]]),
            (
                #"service { name = "a" check = { udp = ":53" } check = { h2ping = ":1" } }"#,
                [["udp", "h2ping"]]
            ),
            (
                #"service { name = "a" check { tcp = ":1" http = "" ttl = "0s" method = "GET" token = "t" } }"#,
                [["tcp"]]
            ),
            (
                #"service { name = "a" check { docker_container_id = "c" shell = "sh" args = ["x"] } }"#,
                [["script"]]
            ),
            (
                #"service { name = "a" check { ttl = "1m" } } service { name = "b" check { alias_service = "a" } }"#,
                [["ttl"], ["ttl"]]
            ),
            (#"service { name = "b" check { alias_service = "gone" } }"#, [["rejected"]]),
            ("server = true", []), ("# only a comment", []),
        ] as [(String, [[String]])])
    func consulForms(text: String, expected: [[String]]) {
        let content = read(["a.hcl": text])
        #expect(content.errors.isEmpty && kinds(content) == expected, "\(content.errors)")
        #expect(content.warnings.isEmpty == (!expected.isEmpty && !text.contains("data_dir")))
    }

    @Test("a zero timeout is the default, and an invalid address is reported without its password")
    func checkSettings() {
        let content = read([
            "a.yaml": "{name: a, check: {tcp: 'a:1', timeout: 0s}}",
            "b.yaml": "{name: b, check: {http: 'u:sesame@host/'}}",
            "c.yaml": "{name: c, check: {tcp: 'u:sesame@host:1'}}",
        ])
        #expect(content.items.flatMap(\.checks).map(\.timeout) == [.seconds(10)])
        #expect(content.errors.count == 2 && !"\(content.errors)".contains("sesame"))
    }

    @Test("a node's check also applies to services from the Consul API")
    func registeredServices() throws {
        let (web, _) = try RegistrationBody.service(Array(#"{"Name":"web"}"#.utf8), node: "n1")
        var registrations = Registrations()
        try registrations.register(web, checks: [], replacesChecks: false)
        let nodeChecks = read(["a.yaml": "check: {id: n, ttl: 5m}"]).fragments.nodeChecks
        let services = registrations.merged(with: [], nodeChecks: nodeChecks)
        #expect(services.flatMap(\.checks).map(\.id) == ["n"])
    }

    @Test(
        "no request can define a check that runs a program",
        arguments: [
            #""Check":{"DockerContainerID":"c","Args":["x"]}"#, #""Check":{"OSService":"x"}"#,
            #""Che-ck":{"Args":["x"]}"#, #""Check":{"Script-Args":["x"]}"#,
        ])
    func remotePrograms(check: String) {
        #expect(throws: ConsulError.self) {
            try RegistrationBody.service(Array(#"{"Name":"web",\#(check)}"#.utf8), node: "n1")
        }
    }

    @Test("a namespace that is ignored causes a warning", arguments: ["default", "team"])
    func namespace(name: String) {
        let content = ServiceFile(Array("{name: a, namespace: \(name)}".utf8), node: "n1").content
        #expect(content.items.count == 1 && content.warnings.count == (name == "team" ? 1 : 0))
    }

    @Test("an update of a node's TTL check applies to every service")
    func nodeReport() async {
        let content = read(["a.yaml": "services: [{name: a}, {name: b}]\ncheck: {id: n, ttl: 5m}"])
        let monitor = HealthMonitor(
            .init(node: "n1", address: "127.0.0.1"),
            CheckRunner(on: MultiThreadedEventLoopGroup.singleton),
            log: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        ) { _, _ in }
        await monitor.watch(content.items, .complete)
        #expect(await monitor.report(CheckResult(.passing, ""), check: "n") == .accepted)
        #expect(await monitor.state.flatMap(\.health.checks).map(\.status) == [.passing, .passing])
        await monitor.stop()
    }
}
