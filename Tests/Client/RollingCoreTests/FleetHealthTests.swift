import Foundation
import MartletTestSupport
import Testing

@testable import MartletFleetSimulation
@testable import MartletRollingCore

@Suite("Rolling changes with instances that are sick whatever the values are")
struct FleetHealthTests {
    /// The last instance has become sick, or has been from its start.
    private func fleet(_ seed: UInt64, healthy: Int = 3, limit: Int) -> FleetModel {
        let policy = ProgramPolicy(
            name: "shop", reloadSignal: seed % 5 == 0 ? SIGHUP : nil, minimumUptime: .seconds(5),
            checksReadiness: true, registers: true, drain: .seconds(2), readyTimeout: .seconds(30))
        let model = FleetModel(seed: seed, limit: limit, policy: policy)
        for _ in 0...healthy { model.addInstance() }
        model.instances[healthy].machine.isSick = seed % 2 == 0 && healthy > 0
        model.run(milliseconds: 15_000)
        model.instances[healthy].machine.isSick = true
        model.run(milliseconds: 12_000 + model.random.below(10_000))
        model.mostUnavailable = 0
        return model
    }

    private func recover(_ model: FleetModel, with value: FleetValue) {
        for instance in model.instances { instance.machine.isSick = false }
        #expect(model.outcome() == .applied, "\(model.trace)")
        #expect(model.living.allSatisfy { $0.program == value })
        #expect(model.violations == [], "\(model.trace)")
    }

    @Test("a good change is proven without it, but the wait goes on", arguments: FleetModel.seeds)
    func goodChange(seed: UInt64) {
        let model = fleet(seed, limit: 2)
        model.change(to: .good(1), isDeletion: model.random.chance(30))
        for _ in 0..<model.random.below(4) {
            // Its supervisor replaces it.
            model.run(milliseconds: model.random.below(20_000))
            model.kill(model.instances[model.instances.count - 1])
            model.run(milliseconds: 11_000)
            model.addInstance()
            model.instances[model.instances.count - 1].machine.isSick = true
        }
        // A wait covers only the instances that have announced themselves.
        model.run(milliseconds: 60_000) {
            model.living.allSatisfy { model.store.keys.instances[$0.id] != nil }
        }
        #expect(model.outcome(seconds: 120) == nil, "\(model.trace)")
        #expect(model.living.allSatisfy { $0.program == .good(1) }, "\(model.trace)")
        #expect(model.provenValue == .good(1) && model.store.keys.stopReason == nil)
        #expect(model.store.keys.statuses.count { !$0.isHealthy } == 1)
        recover(model, with: .good(1))
    }

    @Test(
        "a reload that hangs gets four times the start, from 30 s up to --ready-timeout",
        arguments: [(1, 30), (20, 80), (100, 300)])
    func hungReload(start: Int, limit: Int) {
        let policy = ProgramPolicy(
            name: "shop", reloadSignal: SIGHUP, minimumUptime: .seconds(5), checksReadiness: true,
            readyTimeout: .seconds(300))
        let model = FleetModel(seed: 1, limit: 1, policy: policy)
        let machine = FleetMachine()
        machine.startupMilliseconds = 1_000 * start
        model.addInstance(on: machine)
        model.run(milliseconds: 1_000 * start + 10_000)
        // The measured start outlasts a reload.
        model.change(to: .good(1))
        #expect(model.outcome() == .applied, "\(model.trace)")
        model.change(to: .hangs)
        model.run(milliseconds: 1_000 * limit - 1_000)
        #expect(model.store.keys.stopReason == nil, "\(model.trace)")
        model.run(milliseconds: 7_000)
        #expect(model.store.keys.stopReason?.contains("did not pass") == true, "\(model.trace)")
        #expect(model.violations == [], "\(model.trace)")
    }

    @Test("it keeps a proven deletion, although nobody waits", arguments: FleetModel.seeds)
    func deletion(seed: UInt64) {
        let model = fleet(seed, limit: 2)
        // It hears of the deletion late, and so dates it later than the others.
        model.instances[3].channels[.values] = model.now + 1_000
        model.change(to: .good(1), isDeletion: true)
        model.run(milliseconds: 200_000)
        #expect(model.instances[3].history == [.good(0), .good(1)], "\(model.trace)")
    }

    @Test(
        "a new one returns from the newest values to the proven ones", arguments: FleetModel.seeds)
    func lastResort(seed: UInt64) {
        let model = fleet(seed, limit: 3)
        let bad: FleetValue = model.random.chance(50) ? .crashes : .hangs
        model.change(to: bad)
        #expect(model.outcome() == .failed, "\(model.trace)")
        model.addInstance()
        model.instances[4].machine.isSick = true
        model.run(milliseconds: 200_000)
        #expect(model.instances[4].history == [.good(0), bad, .good(0)], "\(model.trace)")
    }

    @Test("it counts against the limit, and proves nothing", arguments: FleetModel.seeds)
    func limit(seed: UInt64) {
        let model = fleet(seed, healthy: seed % 3 == 0 ? 0 : 2, limit: 1)
        model.change(to: .good(1))
        #expect(model.outcome(seconds: 40 + model.random.below(60)) == nil, "\(model.trace)")
        #expect(model.living.allSatisfy { $0.history.contains(.good(1)) == $0.machine.isSick })
        #expect(model.provenValue == .good(0) && model.mostUnavailable == 1)
        recover(model, with: .good(1))
    }

    @Test("one healthy instance judges a bad value", arguments: FleetModel.seeds)
    func badChange(seed: UInt64) {
        let model = fleet(seed, limit: 3)
        let bad: FleetValue = model.random.chance(50) ? .crashes : .hangs
        model.change(to: bad)
        #expect(model.outcome() == .failed, "\(model.trace)")
        model.run(milliseconds: 90_000)
        #expect(model.living.count { !$0.machine.isSick && $0.history.contains(bad) } == 1)
        #expect(model.living.map(\.program) == Array(repeating: .good(0), count: 4))
        model.change(to: .good(2))
        model.run(milliseconds: 60_000)
        #expect(model.store.keys.failure == nil && model.provenValue == .good(2), "\(model.trace)")

        // It has never been ready with the proven values, and still falls back to them.
        model.change(to: bad)
        #expect(model.outcome() == .failed, "\(model.trace)")
        model.run(milliseconds: 120_000)
        #expect(model.living.allSatisfy { $0.program == .good(2) }, "\(model.trace)")
        model.change(to: .good(3))
        recover(model, with: .good(3))
    }

    @Test("values that another one has proven cannot end it", arguments: FleetModel.seeds)
    func unsupportedValue(seed: UInt64) {
        let model = fleet(seed, healthy: 2, limit: 3)
        let others = model.instances.dropFirst()
        for instance in others {
            instance.machine.isSick = true
            instance.machine.unsupported = .good(1)
        }
        model.run(milliseconds: 10_000)
        model.change(to: .good(1))
        model.run(milliseconds: 30_000 + model.random.below(60_000))
        for instance in others { instance.machine.isSick = false }
        #expect(model.outcome() == .failed, "\(model.trace)")
        model.run(milliseconds: 60_000)
        #expect(model.living.count { $0.isServing } == 3, "\(model.trace)")
    }

    @Test("a short outage does not spread a value that hangs", arguments: FleetModel.seeds)
    func shortOutage(seed: UInt64) {
        let model = fleet(seed * 5 + 1, limit: 1)
        recover(model, with: .good(0))
        model.change(to: .hangs)
        model.run(milliseconds: 10_000)
        let others = model.instances.filter(\.isServing)
        for instance in others { instance.machine.isSick = true }
        model.run(milliseconds: 5_000)
        for instance in others { instance.machine.isSick = false }
        #expect(model.outcome() == .failed && model.starts(with: .hangs) == 1, "\(model.trace)")
    }

    @Test("once it has recovered, it judges the change", arguments: FleetModel.seeds)
    func recovery(seed: UInt64) {
        let model = fleet(seed, healthy: 0, limit: 1)
        model.change(to: seed % 2 == 0 ? .crashes : .hangs)
        model.run(milliseconds: 5_000 + model.random.below(100_000))
        model.instances[0].machine.isSick = false
        #expect(model.outcome() == .failed, "\(model.trace)")
        model.run(milliseconds: 60_000)
        #expect(model.living.map(\.isServing) == [true] && model.violations == [])
    }
}
