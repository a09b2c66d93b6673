import KVCore
import MartletRaftCore
import Testing

@testable import MartletSimulation

@Suite("A simulation run")
struct SimulationRunTests {
    /// Runs a seed's scenario with a fault phase of only a few seconds.
    private func run(_ seed: UInt64) -> RunResult {
        SimulationRun(
            seed: seed, scenario: Scenario(seed: seed, without: [], faultMicroseconds: 6_000_000)
        )
        .run()
    }

    @Test("a run is deterministic for a seed", arguments: [3, 40, 77] as [UInt64])
    func repeats(seed: UInt64) {
        let first = run(seed)
        let second = run(seed)
        #expect(first.traceHash == second.traceHash)
        #expect(first.events == second.events)
        #expect(first.violation == nil)
    }

    @Test("different seeds give different runs")
    func differs() {
        #expect(run(1).traceHash != run(2).traceHash)
    }

    @Test("a run without faults violates no invariant and completes requests")
    func faultFree() {
        var scenario = Scenario()
        scenario.faultMicroseconds = 10_000_000
        let result = SimulationRun(seed: 9, scenario: scenario).run()
        #expect(result.violation == nil)
        #expect(result.counts.writes > 50)
        #expect(result.counts.reads > 30)
        #expect(result.counts.leaseRequests > 10)
        // The final phase breaks a minority, so the requests in flight there get no response.
        #expect(result.counts.unknown <= scenario.work.sessions)
    }

    @Test("a run reports a lack of progress when requests time out without a fault")
    func noProgress() {
        var scenario = Scenario.steady(seed: 24)
        scenario.members = 3
        scenario.network.minDelayMicroseconds = 100_000
        scenario.network.maxDelayMicroseconds = 100_000
        scenario.settings.requestTimeoutMicroseconds = 150_000
        let violation = SimulationRun(seed: 24, scenario: scenario).run().violation
        #expect(
            violation.map { "\($0)" }?.contains("failed without a fault") == true,
            "\(violation as Any)")
    }

    @Test("a replicated field that a snapshot changes is reported")
    func changedField() throws {
        func view(removedIDs: [MemberID]) -> StoreView {
            var store = Store(
                limits: StoreLimits(),
                membership: MembershipRecord(members: [], removedIDs: removedIDs))
            return store.takeView()
        }
        try SnapshotRoundTrip.compare(view(removedIDs: [7]), view(removedIDs: [7]))
        #expect(throws: Violation.self) {
            try SnapshotRoundTrip.compare(view(removedIDs: [7]), view(removedIDs: []))
        }
    }

    @Test("requests fail without a violation while there is no majority")
    func rough() {
        var scenario = Scenario()
        scenario.machine.crashEveryMicroseconds = 500_000
        scenario.faultMicroseconds = 5_000_000
        let result = SimulationRun(seed: 10, scenario: scenario).run()
        #expect(result.violation == nil)
        #expect(result.counts.failures + result.counts.unknown > 0)
    }
}
