import Foundation
import KVDiscovery
import Logging
import NIOPosix
import Testing

@testable import MartletAgentCore

@Suite("The state of TTL checks across restarts and registrations")
final class TTLStateTests {
    private let directory = FileManager.default.temporaryDirectory.appending(path: "\(UUID())")
    private let machine = ServiceDefinition.Machine(node: "n1", address: "10.0.0.1")
    private let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    private let services: [ServiceDefinition] = ServiceFile(
        Array("{name: web, check: {id: c, ttl: 1h, status: passing}}".utf8), node: "n1"
    ).content.items
    private var file: TTLStateFile { TTLStateFile(path: directory.path + "/ttl-checks") }

    init() throws {
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    }

    deinit { try? FileManager.default.removeItem(at: directory) }

    private func makeMonitor() -> HealthMonitor {
        HealthMonitor(
            machine, CheckRunner(on: MultiThreadedEventLoopGroup.singleton), stateFile: file,
            log: log
        ) { _, _ in }
    }

    private func save(_ status: ServiceInstance.Status, ageSeconds: Double) {
        let state = TTLStateFile.State(result: CheckResult(status, ""), updated: .now - ageSeconds)
        file.write(["web/n1/c": state], log)
    }

    private func statuses(_ monitor: HealthMonitor) async -> [ServiceInstance.Status] {
        await monitor.state.flatMap(\.health.checks).map(\.status)
    }

    @Test("a reported failure survives a crash, whatever the store has")
    func crash() async {
        let first = makeMonitor()
        await first.watch(services, .complete)
        #expect(await first.report(CheckResult(.critical, "disk"), check: "c") == .accepted)
        let second = makeMonitor()
        await second.watch([], .partial)
        await second.restore([
            services[0].instance(on: machine, [.init(name: "ttl", status: .passing)])
        ])
        await second.watch(services, .complete)
        #expect(await second.state.flatMap(\.health.checks).map(\.reason) == ["disk"])
        #expect(await statuses(second) == [.critical])
        for monitor in [first, second] { await monitor.stop() }
    }

    @Test("a TTL runs while the agent is down", arguments: [3_500.0, 3_700.0])
    func downtime(seconds: Double) async {
        save(.warning, ageSeconds: seconds)
        let monitor = makeMonitor()
        await monitor.watch(services, .complete)
        #expect(await statuses(monitor) == [seconds < 3_600 ? .warning : .critical])
        await monitor.stop()
    }

    @Test("a check that was removed starts with its initial status")
    func removal() async {
        save(.critical, ageSeconds: 0)
        let monitor = makeMonitor()
        for definitions in [services, [], services] { await monitor.watch(definitions, .complete) }
        #expect(await statuses(monitor) == [.passing])
        await monitor.stop()
    }

    @Test("an unchanged registration restarts the TTL, and keeps the status")
    func registration() async throws {
        var settings = AgentSettings(machine: machine, stateDirectory: directory.path)
        settings.consul = ConsulAccess()
        let (web, checks) = try RegistrationBody.service(
            Array(#"{"Name":"web","Check":{"CheckID":"c","TTL":"1h"}}"#.utf8), node: "n1")
        for _ in 1...2 {
            save(.warning, ageSeconds: 3_000)
            let monitor = makeMonitor()
            let local = LocalServices(monitor, settings, log: log)
            await local.define([], .partial)
            try await local.change { (registrations, _) throws(ConsulError) in
                try registrations.register(web, checks: checks, replacesChecks: false)
            }
            await monitor.stop()
            let state = try #require(file.read()["web/n1/c"])
            #expect(state.result(ttl: .seconds(3_600), at: .now + 3_000).status == .warning)
        }
    }
}
