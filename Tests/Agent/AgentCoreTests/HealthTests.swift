import KVDiscovery
import Logging
import NIOPosix
import Synchronization
import Testing

@testable import MartletAgentCore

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
            results.map { character in
                let status: ServiceInstance.Status =
                    character == "p" ? .passing : character == "w" ? .warning : .critical
                _ = health.record(CheckResult(status, ""), definition.thresholds, at: start)
                return health.status.rawValue.first ?? "?"
            })
    }

    @Test("by default, every result takes effect immediately")
    func atOnce() { #expect(states("pcwpc", check()) == "pcwpc") }

    @Test("a status change needs the configured consecutive results, except for the first result")
    func inARow() {
        let patient = check {
            $0.thresholds.successes = 2
            $0.thresholds.failuresBeforeWarning = 2
            $0.thresholds.failuresBeforeCritical = 3
        }
        #expect(states("pccc", patient) == "ppwc")
        #expect(states("cpcpp", patient) == "ccccp")
        #expect(states("pccpccc", patient) == "ppwwwwc")
    }

    @Test("a script timeout bypasses the failure threshold")
    func timeout() {
        var health = CheckHealth(check(), at: start)
        var thresholds = CheckDefinition.Thresholds()
        thresholds.failuresBeforeCritical = 3
        thresholds.failuresBeforeWarning = 3
        _ = health.record(CheckResult(.passing, ""), thresholds, at: start)
        let hasChanged = health.record(
            CheckResult(.critical, "late", bypassesThreshold: true), thresholds, at: start)
        #expect(hasChanged && health.status == .critical && health.reason == "late")
    }

    @Test("a service has the status of its worst check, and is deregistered if it stays critical")
    func service() {
        let machine = ServiceDefinition.Machine(node: "n1", address: "10.0.0.1")
        var definition = ServiceDefinition(name: "web", id: "1", port: 80)
        definition.checks = [
            check { $0.deregisterAfter = .seconds(60) },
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
        _ = health.record(CheckResult(.passing, ""), ofCheck: 0, at: start)
        _ = health.record(CheckResult(.warning, ""), ofCheck: 1, at: start)
        #expect(status(.seconds(100)) == .warning)
        _ = health.record(CheckResult(.critical, "500"), ofCheck: 0, at: start + .seconds(100))
        #expect(status(.seconds(159)) == .critical && status(.seconds(160)) == nil)
        #expect(
            health.instance(on: machine, at: start + .seconds(100))?.checks.map(\.reason) == [
                "500", "",
            ])
        _ = health.record(CheckResult(.passing, ""), ofCheck: 0, at: start + .seconds(200))
        #expect(status(.seconds(200)) == .warning)

        definition.isInMaintenance = true
        definition.checks[0].interval = .seconds(1)
        health.update(definition, at: start)
        #expect(status(.zero) == .maintenance)
        #expect(
            health.checks.map(\.status) == [.passing, .warning],
            "a changed definition keeps the checks' state")
    }

    @Test("the deregistration timer counts for its own check, and restarts with a registration")
    func deregistrationTimer() {
        var definition = ServiceDefinition(name: "web", id: "1", port: 80)
        definition.checks = [check { $0.deregisterAfter = .seconds(60) }, check { $0.id = "d" }]
        var health = ServiceHealth(definition, at: start)
        #expect(health.deregistrationTime == nil, "the initial status starts no timer")
        var silent = health
        _ = silent.record(.expired, ofCheck: 0, at: start + .seconds(600))
        #expect(silent.deregistrationTime == start + .seconds(660))
        _ = health.record(CheckResult(.passing, ""), ofCheck: 0, at: start)
        #expect(health.deregistrationTime == nil)
        _ = health.record(CheckResult(.critical, ""), ofCheck: 0, at: start + .seconds(100))
        #expect(health.deregistrationTime == start + .seconds(160))
        health.noteRegistration(ofCheck: 0, at: start + .seconds(150))
        #expect(health.deregistrationTime == start + .seconds(210))
    }

    @Test("the status from before a restart applies until the first result")
    func restart() {
        let earlier = ServiceInstance.Check(name: "http", status: .passing, reason: "200")
        var health = CheckHealth(check(), at: start)
        health.restore(earlier)
        #expect(health.status == .passing)
        let hasChanged = health.record(
            CheckResult(.critical, "500"), CheckDefinition.Thresholds(), at: start)
        #expect(hasChanged && health.status == .critical)
        health.restore(earlier)
        #expect(health.status == .critical, "a new result takes precedence")
    }

    @Test(
        "nothing is published until the definitions are loaded, and the previous status is restored"
    )
    func beginning() async {
        let published = Mutex<[[ServiceInstance.Status]]>([])
        let machine = ServiceDefinition.Machine(node: "n1", address: "10.0.0.1")
        let runner = CheckRunner(on: MultiThreadedEventLoopGroup.singleton)
        let monitor = HealthMonitor(machine, runner, log: Logger(label: "test")) {
            instances, _ in
            published.withLock { $0.append(instances.values.compactMap { $0?.status }) }
        }
        var definition = ServiceDefinition(name: "web", id: "1", port: 80)
        definition.checks = [check { $0.probe = .report(within: .seconds(600)) }]
        var before = definition.instance(on: machine, [])
        before.checks = [ServiceInstance.Check(name: "http", status: .passing, reason: "200")]

        // The store is read before the directory, and defines no services.
        await monitor.watch([], .partial)
        await monitor.restore([before])
        #expect(published.withLock(\.self) == [])
        await monitor.watch([definition], .complete)
        #expect(published.withLock(\.self) == [[.passing]])
        await monitor.stop()

        // The store is unreachable at first, so the previous registrations are read last.
        published.withLock { $0 = [] }
        let late = HealthMonitor(machine, runner, log: Logger(label: "test")) {
            instances, _ in
            published.withLock { $0.append(instances.values.compactMap { $0?.status }) }
        }
        await late.watch([definition], .complete)
        await late.restore([before])
        #expect(published.withLock(\.self) == [[.critical], [.passing]])
        await late.stop()
    }
}
