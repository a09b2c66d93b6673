import Foundation
import MartletTestSupport
import Testing

@testable import MartletFleetSimulation
@testable import MartletRollingCore

@Suite("Rolling changes in a fleet that does not stand still") struct FleetChurnTests {
    private static let prefixes = [FleetStore.shared] + FleetStore.regions

    private static let policy = ProgramPolicy(
        name: "shop", minimumUptime: .seconds(5), checksReadiness: true, registers: true,
        drain: .seconds(2), readyTimeout: .seconds(40))

    private func fleet(_ seed: UInt64, size: Int = 5) throws -> FleetModel {
        let model = FleetModel(seed: seed, limit: 1 + Int(seed % 3), policy: Self.policy)
        model.restartsInstances = true
        model.livenessLimit = seed % 2 == 0 ? 6_000 : nil
        for number in 0..<size { model.addInstance(on: FleetMachine(region: number % 2)) }
        model.run(milliseconds: 15_000)
        try #require(model.outcome() == .applied)
        model.run(milliseconds: 5_000)
        return model
    }

    /// Each region keeps its oldest instance, because without a reader no change is open.
    private func churn(_ model: FleetModel) {
        for _ in 0..<model.random.below(8) {
            model.run(milliseconds: model.random.below(model.random.chance(30) ? 50 : 6_000))
            let spare = (0..<2).flatMap { region in
                model.living.filter { $0.machine.region == region }.dropFirst()
            }
            let victim = spare.isEmpty ? nil : spare[model.random.below(spare.count)]
            switch (model.random.below(7), victim) {
            case (0, let victim?): model.terminate(victim)
            case (1, let victim?): model.kill(victim)
            case (2, let victim?): model.freeze(victim, for: model.random.below(25_000))
            case (3, let victim?):
                victim.isRetired = true
                model.terminate(victim)
            case (4, _): model.compact()
            default:
                if model.living.count < 7 {
                    model.addInstance(on: FleetMachine(region: model.random.below(2)))
                }
            }
        }
    }

    /// A good change stops only for lost turns.
    private func finish(_ model: FleetModel) throws {
        model.run(milliseconds: 40_000)
        if model.outcome() != .applied {
            try #require(model.lostTurns.count >= 2, "\(model.trace)")
            model.retry()
            try #require(model.outcome() == .applied, "\(model.trace)")
        }
        try #require(model.living.allSatisfy { model.runsNewest($0) }, "\(model.trace)")
    }

    @Test("a bad value costs one instance, or two if turns were lost", arguments: FleetModel.seeds)
    func badValues(seed: UInt64) throws {
        let model = try fleet(seed)
        for round in 1...3 {
            let prefix = Self.prefixes[model.random.below(3)]
            let kinds: [FleetValue] = [
                .crashes, .hangs, .hangs, .killsKvctl, .malformed, .failsCheck,
            ]
            let (bad, good) = (
                kinds[model.random.below(6)], model.store.version([prefix]).values.behavior
            )
            let before = model.starts(with: bad)
            model.lostTurns = []
            model.change(prefix, to: bad, isDeletion: model.random.chance(30))
            model.watchOutcome()
            churn(model)
            try #require(model.outcome() == .failed, "\(model.trace)")
            churn(model)
            model.run(milliseconds: 120_000)
            let bound =
                [.malformed, .failsCheck].contains(bad) ? 0 : model.lostTurns.isEmpty ? 1 : 2
            try #require(model.starts(with: bad) - before <= bound, "\(model.trace)")
            let proven = { (each: FleetInstance) in
                each.prefixes.map {
                    $0 == prefix ? good : model.store.version([$0]).values.behavior
                }
            }
            try #require(
                model.living.allSatisfy {
                    $0.isServing && $0.isRegistered && $0.values?.layers == proven($0)
                },
                "\(model.trace)")

            model.lostTurns = []
            model.change(
                prefix, to: model.random.chance(40) ? good : .good(round),
                isDeletion: model.random.chance(30))
            model.watchOutcome()
            churn(model)
            try finish(model)
        }
        #expect(model.violations == [], "\(model.trace)")
    }

    @Test("all serve after overlapping changes and restores", arguments: FleetModel.seeds)
    func restores(seed: UInt64) throws {
        let model = try fleet(seed)
        var backup = model.store
        for round in 1...5 {
            let kinds: [FleetValue] = [
                .good(round), .good(round), .good(0), .crashes, .hangs,
            ]
            model.change(Self.prefixes[model.random.below(3)], to: kinds[model.random.below(5)])
            model.watchOutcome()
            churn(model)
            if model.random.chance(30) { backup = model.store }
            if model.random.chance(40) { model.restore(backup) }
        }
        model.run(milliseconds: 300_000)
        try #require(model.living.allSatisfy { $0.isServing }, "\(model.trace)")
        model.lostTurns = []
        for prefix in Self.prefixes { model.change(prefix, to: .good(99)) }
        try finish(model)
        #expect(model.violations == [], "\(model.trace)")
    }

    @Test(
        "the only reader of a prefix loses two turns, and then serves", arguments: FleetModel.seeds)
    func onlyReader(seed: UInt64) throws {
        let model = try fleet(seed * 2, size: 1 + Int(seed % 2))
        model.change(FleetStore.regions[0], to: .hangs, isDeletion: seed % 4 < 2)
        #expect(model.outcome() == .failed, "\(model.trace)")
        model.run(milliseconds: 60_000)
        #expect(model.starts(with: .hangs) == 2 && model.living.allSatisfy { $0.isServing })
    }

    @Test(
        "a change within the first minimum uptime spares a new instance",
        arguments: FleetModel.seeds)
    func earlyChange(seed: UInt64) {
        let model = FleetModel(seed: seed, limit: 1, policy: Self.policy)
        model.addInstance()
        model.run(milliseconds: 2_000)
        model.change(to: .crashes)
        #expect(model.outcome() == .failed)
        model.addInstance()
        #expect(model.starts(with: .crashes) == 1)
    }

    @Test("a new instance starts with values that another has proven", arguments: FleetModel.seeds)
    func provenElsewhere(seed: UInt64) throws {
        let model = try fleet(seed * 3)
        model.change(to: .good(1))
        let change = model.store.keys.revision
        model.run(milliseconds: 60_000) {
            model.store.keys.statuses.contains { $0.state == .ready && $0.revision == change }
        }
        #expect(model.provenValue == .good(0) && model.addInstance().history == [.good(1)])
    }

    @Test("the turns that a canary loses do not stop another instance's catch-up")
    func catchUpBesideCanary() throws {
        let fleet = FleetCases[41840]
        let situation = "oldCache + oldCache + oldCache, a canary of hangs, a supervisor, limit 2"
        try #require(fleet.description == situation, "the cases were renumbered")
        #expect(fleet.run(listener: nil).violation == nil)
    }

    @Test("the last available instance waits for one that left during its turn")
    func lastInstance() throws {
        let model = try fleet(3, size: 2)
        model.restartsInstances = false
        model.change(to: .good(1))
        model.run(milliseconds: 20_000) { !model.store.keys.turns.isEmpty }
        model.kill(try #require(model.living.first { model.store.keys.turns[$0.id] != nil }))
        #expect(model.outcome(seconds: 45) == nil && model.starts(with: .good(1)) == 0)
        #expect(model.store.keys.stall == "waiting for an instance that left during its turn")
        #expect(model.outcome(seconds: 30) == .applied, "\(model.trace)")
    }

    @Test("with 25 %, the first instance goes alone, and all finish within seven turns")
    func percentage() {
        let model = FleetModel(seed: 1, limit: 25, policy: Self.policy)
        model.isLimitPercentage = true
        model.hasNetworkFaults = false
        for _ in 0..<21 { model.addInstance() }
        model.run(milliseconds: 15_000)
        model.mostUnavailable = 0
        model.change(to: .good(1))
        let turn = (Self.policy.drain + Self.policy.minimumUptime).milliseconds
        model.run(milliseconds: turn)
        #expect(model.starts(with: .good(1)) == 1)
        model.run(milliseconds: 6 * turn)
        #expect(model.provenValue == .good(1) && model.mostUnavailable == 5)
    }
}
