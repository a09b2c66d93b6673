import KVDiscovery
import Logging
import NIOPosix
import Testing

@testable import MartletAgentCore

@Suite("TTL check IDs") struct CheckIDTests {
    private let services = ServiceFile(
        Array(
            """
            services:
            - {name: a, check: {ttl: 5m}}
            - {name: b, checks: [{ttl: 5m}, {ttl: 5m}]}
            - {name: c, id: c1, checks: [{ttl: 5m}, {ttl: 5m, id: own}]}
            check: {name: disk, service_id: c1, ttl: 5m}
            """.utf8), node: "n1"
    ).content.items

    @Test(
        "an update reaches the check with that Consul ID",
        arguments: [
            ("service:a", [0]), ("service:b:1", [1]), ("service:b:2", [2]), ("service:c1:1", [3]),
            ("own", [4]), ("disk", [5]), ("service:n1:2", []), ("service:c1", []),
            ("service:n1", []), ("service:c", []),
        ] as [(String, [Int])])
    func reports(id: String, passing: [Int]) async {
        let monitor = HealthMonitor(
            .init(node: "n1", address: "127.0.0.1"),
            CheckRunner(on: MultiThreadedEventLoopGroup.singleton),
            log: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        ) { _, _ in }
        await monitor.watch(services, .complete)
        let outcome = await monitor.report(CheckResult(.passing, ""), check: id)
        let checks = await monitor.state.flatMap(\.health.checks)
        #expect(checks.indices.filter { checks[$0].status == .passing } == passing)
        #expect(outcome == (passing.isEmpty ? .unknown : .accepted))
        await monitor.stop()
    }

    @Test("a service that is added later has the current state of the node's checks")
    func nodeCheck() async throws {
        let monitor = HealthMonitor(
            .init(node: "n1", address: "127.0.0.1"),
            CheckRunner(on: MultiThreadedEventLoopGroup.singleton),
            log: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        ) { _, _ in }
        var registrations = Registrations()
        try registrations.register(RegistrationBody.check(Array(#"{"Name":"n","TTL":"1h"}"#.utf8)))
        let node: ServiceDefinition = registrations.node(with: [])
        await monitor.watch([], .complete, node: node)
        #expect(await monitor.report(CheckResult(.warning, ""), check: "n") == .accepted)
        let web = ServiceDefinition(name: "web", id: "1")
        await monitor.watch(
            registrations.merged(with: [web], nodeChecks: []), .complete, node: node)
        #expect(await monitor.state.flatMap(\.health.checks).map(\.status) == [.warning])
        await monitor.stop()
    }

    @Test("after a restart, checks with the same name keep their own status")
    func restart() {
        var health = ServiceHealth(services[1], at: .now)
        let before: [ServiceInstance.Status] = [.passing, .critical]
        health.restore(before.map { .init(name: "ttl", status: $0, reason: "") })
        #expect(health.checks.map(\.status) == before)
    }
}
