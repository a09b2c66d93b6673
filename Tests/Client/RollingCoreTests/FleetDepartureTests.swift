import Foundation
import MartletTestSupport
import Testing

@testable import MartletFleetSimulation
@testable import MartletRollingCore

@Suite("Rolling changes while instances leave") struct FleetDepartureTests {
    private static let stall: String =
        "the last available instance waits for the replacement of one that has left"

    private func fleet(_ seed: UInt64, size: Int, signals: Bool = false) throws -> FleetModel {
        let policy = ProgramPolicy(
            name: "shop", reloadSignal: signals ? SIGHUP : nil, minimumUptime: .seconds(5),
            checksReadiness: true, registers: true, drain: .seconds(2), readyTimeout: .seconds(100))
        let model = FleetModel(seed: seed, limit: 1, policy: policy)
        model.hasNetworkFaults = false
        for _ in 0..<size { model.addInstance() }
        model.run(milliseconds: 15_000)
        try #require(model.outcome() == .applied)
        return model
    }

    private func expectWait(_ model: FleetModel) {
        model.change(to: .good(1))
        #expect(model.outcome(seconds: 50) == nil && model.starts(with: .good(1)) == 0)
        #expect(model.store.keys.stall == Self.stall, "\(model.trace)")
    }

    @Test("the last available instance waits for a replacement", arguments: FleetModel.seeds)
    func eviction(seed: UInt64) throws {
        let model = try fleet(seed, size: 2)
        if seed % 2 == 0 { model.terminate(model.living[0]) } else { model.kill(model.living[0]) }
        model.run(milliseconds: 12_000)
        expectWait(model)
        switch seed % 3 {
        case 0: model.addInstance()
        case 1: #expect(model.retryIfAdvised())
        // After a scale-in, the wait ends by itself.
        default: model.run(milliseconds: 50_000)
        }
        #expect(model.outcome(seconds: 30) == .applied && model.violations == [], "\(model.trace)")
    }

    @Test("a replacement waits for the next one while nodes are drained in a row")
    func secondEviction() throws {
        let model = try fleet(1, size: 2)
        model.terminate(model.living[0])
        model.run(milliseconds: 20_000)
        model.addInstance()
        model.run(milliseconds: 10_000)
        model.terminate(model.living[0])
        model.run(milliseconds: 5_000)
        expectWait(model)
    }

    @Test("nobody waits for the replacement of an instance that has never served")
    func badImage() throws {
        let model = try fleet(1, size: 1)
        let machine = FleetMachine()
        machine.startupMilliseconds = 600_000
        let broken: FleetInstance = model.addInstance(on: machine)
        model.run(milliseconds: 5_000)
        model.terminate(broken)
        model.change(to: .good(1))
        #expect(model.outcome(seconds: 30) == .applied, "\(model.trace)")
    }

    @Test("a deployment stalls no later change", arguments: 1...3)
    func deployment(size: Int) throws {
        let model = try fleet(1, size: size)
        for old in model.living {
            old.machine.shutdownMilliseconds = 600_000
            model.addInstance()
            model.run(milliseconds: 10_000)
            model.terminate(old)
        }
        model.run(milliseconds: 5_000)
        model.change(to: .good(1))
        model.run(milliseconds: 30_000) { model.store.keys.stall != nil }
        #expect(model.store.keys.stall == nil, "\(model.trace)")
        #expect(model.starts(with: .good(1)) == size && model.provenValue == .good(1))
        #expect(model.living.count == 2 * size)
    }

    @Test(
        "the first instance to reach the store after an outage still drains",
        arguments: [
            (5177, "offline + offline + offline, crashes, good(0) after 6000 ms, limit 1"),
            (21605, "frozen + frozen, crashes, crashes after 90000 ms, a supervisor, limit 2"),
        ])
    func afterOutage(number: Int, situation: String) throws {
        let fleet = FleetCases[number]
        try #require(fleet.description == situation, "the cases were renumbered")
        #expect(fleet.run(listener: nil).violation == nil)
    }

    @Test("an instance that stays in service during its turn waits only briefly")
    func reload() throws {
        let model = try fleet(1, size: 2, signals: true)
        model.terminate(model.living[0])
        model.change(to: .good(1))
        #expect(model.outcome(seconds: 30) == .applied, "\(model.trace)")
    }

    @Test(
        "the only instance returns to the values whose turn it has lost", arguments: [true, false])
    func newCode(isKilled: Bool) throws {
        let model = try fleet(1, size: 1)
        let old: FleetInstance = model.living[0]
        old.machine.startupMilliseconds = 5_000
        model.change(to: .good(1))
        model.run(milliseconds: 1_500)
        try #require(old.program == .good(1), "it does not drain")
        if isKilled { model.kill(old) } else { model.terminate(old) }
        model.run(milliseconds: 1_000)
        old.machine.hangsWith = .initial
        model.addInstance(on: old.machine)
        #expect(model.outcome(seconds: 30) == .applied, "\(model.trace)")
    }
}
