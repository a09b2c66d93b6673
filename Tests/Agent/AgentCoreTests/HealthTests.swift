import KVDiscovery
import Logging
import NIOPosix
import Synchronization
import Testing

@testable import AgentCore

@Suite("Health check state transitions") struct HealthTests {
    private let start = ContinuousClock.now

    private func check(_ change: (inout CheckDefinition) -> Void = { _ in }) -> CheckDefinition {
        var check = CheckDefinition(id: "c", name: "http", probe: .report(within: .seconds(1)))
        change(&check)
        return check
    }

    /// The state after each result: `p`, `w` or `c`.
    private func states(_ results: String, _ definition: CheckDefinition) -> String {
        var health = CheckHealth(definition, at: start)
        return String(
            results.map { letter in
                let status: ServiceInstance.Status =
                    letter == "p" ? .passing : letter == "w" ? .warning : .critical
                _ = health.take(CheckResult(status, ""), definition.rows, at: start)
                return health.status.rawValue.first ?? "?"
            })
    }

    @Test("by default, every result takes effect immediately")
    func atOnce() { #expect(states("pcwpc", check()) == "pcwpc") }

    @Test("a status change needs the configured consecutive results, except for the first result")
    func inARow() {
        let patient = check {
            $0.rows.successes = 2
            $0.rows.failuresBeforeWarning = 2
            $0.rows.failuresBeforeCritical = 3
        }
        #expect(states("pccc", patient) == "ppwc")
        #expect(states("cpcpp", patient) == "ccccp")
        #expect(states("pccpccc", patient) == "ppwwwwc")
    }

    @Test("a script timeout bypasses the failure threshold")
    func timeout() {
        var health = CheckHealth(check(), at: start)
        var rows = CheckDefinition.Rows()
        rows.failuresBeforeCritical = 3
        rows.failuresBeforeWarning = 3
        _ = health.take(CheckResult(.passing, ""), rows, at: start)
        let hasChanged = health.take(
            CheckResult(.critical, "late", countsAtOnce: true), rows, at: start)
        #expect(hasChanged && health.status == .critical && health.reason == "late")
    }

    @Test("a service has the status of its worst check, and is deregistered if it stays critical")
    func service() {
        let machine = ServiceDefinition.Machine(node: "n1", address: "10.0.0.1")
        var definition = ServiceDefinition(name: "web", id: "1", port: 80)
        definition.checks = [
            check { $0.removalAfter = .seconds(60) },
            check {
                $0.id = "d"
                $0.name = "tcp"
            },
        ]
        var health = ServiceHealth(definition, at: start)
        func status(_ time: Duration) -> ServiceInstance.Status? {
            health.instance(on: machine, at: start + time)?.status
        }
        #expect(status(.zero) == .critical)
        _ = health.take(CheckResult(.passing, ""), ofCheck: 0, at: start)
        _ = health.take(CheckResult(.warning, ""), ofCheck: 1, at: start)
        #expect(status(.seconds(100)) == .warning)
        _ = health.take(CheckResult(.critical, "500"), ofCheck: 0, at: start + .seconds(100))
        #expect(status(.seconds(159)) == .critical && status(.seconds(160)) == nil)
        #expect(
            health.instance(on: machine, at: start + .seconds(100))?.checks.map(\.reason) == [
                "500", "",
            ])
        _ = health.take(CheckResult(.passing, ""), ofCheck: 0, at: start + .seconds(200))
        #expect(status(.seconds(200)) == .warning)

        definition.isInMaintenance = true
        definition.checks[0].interval = .seconds(1)
        health.update(definition, at: start)
        #expect(status(.zero) == .maintenance)
        #expect(
            health.checks.map(\.status) == [.passing, .warning],
            "a changed definition keeps the checks' state")
    }

    @Test("the status from before a restart applies until the first result")
    func restart() {
        let earlier = ServiceInstance.Check(name: "http", status: .passing, reason: "200")
        var health = CheckHealth(check(), at: start)
        health.recall(earlier)
        #expect(health.status == .passing)
        let hasChanged = health.take(
            CheckResult(.critical, "500"), CheckDefinition.Rows(), at: start)
        #expect(hasChanged && health.status == .critical)
        health.recall(earlier)
        #expect(health.status == .critical, "a new result takes precedence")
    }

    @Test(
        "nothing is published until the definitions are loaded, and the previous status is restored"
    )
    func beginning() async {
        let heard = Mutex<[[ServiceInstance.Status]]>([])
        let machine = ServiceDefinition.Machine(node: "n1", address: "10.0.0.1")
        let runner = CheckRunner(on: MultiThreadedEventLoopGroup.singleton)
        let monitor = HealthMonitor(machine, runner, log: Logger(label: "test")) {
            instances, _ in
            heard.withLock { $0.append(instances.map(\.status)) }
        }
        var definition = ServiceDefinition(name: "web", id: "1", port: 80)
        definition.checks = [check { $0.probe = .report(within: .seconds(600)) }]
        var before = definition.instance(on: machine, [])
        before.checks = [ServiceInstance.Check(name: "http", status: .passing, reason: "200")]

        // The store is read before the directory, and defines no services.
        await monitor.watch([], .some)
        await monitor.recall([before])
        #expect(heard.withLock(\.self) == [])
        await monitor.watch([definition], .all)
        #expect(heard.withLock(\.self) == [[.passing]])
        await monitor.stop()

        // The store is unreachable at first, so the previous registrations are read last.
        heard.withLock { $0 = [] }
        let late = HealthMonitor(machine, runner, log: Logger(label: "test")) {
            instances, _ in
            heard.withLock { $0.append(instances.map(\.status)) }
        }
        await late.watch([definition], .all)
        await late.recall([before])
        #expect(heard.withLock(\.self) == [[.critical], [.passing]])
        await late.stop()
    }
}
