import Foundation
import MartletTestSupport
import Testing

@testable import MartletFleetSimulation
@testable import MartletRollingCore

extension FleetModel {
    /// `MARTLET_TEST_SEEDS` sets their number.
    static let seeds: Range<UInt64> =
        0..<(ProcessInfo.processInfo.environment["MARTLET_TEST_SEEDS"].flatMap(UInt64.init) ?? 24)
}

@Suite("A model of restarts and rolling changes") struct RollingModelTests {
    private static let seeds = FleetModel.seeds

    /// Runs a scenario on five ready instances, and checks that it has cost no request.
    private func fleet(
        _ seed: UInt64, signals: Bool = false, isBounded: Bool = true,
        _ scenario: (FleetModel, _ limit: Int) throws -> Void
    ) throws {
        let limit: Int = 1 + Int(seed % 3)
        let policy: ProgramPolicy = ProgramPolicy(
            name: "shop", reloadSignal: signals ? SIGHUP : nil, minimumUptime: .seconds(5),
            checksReadiness: true,
            registers: true, drain: .seconds(2), readyTimeout: .seconds(100))
        let model: FleetModel = FleetModel(seed: seed, limit: limit, policy: policy)
        for _ in 0..<5 { model.addInstance() }
        model.run(milliseconds: 15_000)
        try #require(model.outcome() == .applied)
        model.mostUnavailable = 0
        try scenario(model, limit)
        #expect(model.violations == [])
        if isBounded { #expect(model.mostUnavailable <= limit) }
        #expect(Set(model.instances.flatMap(\.cached)).isDisjoint(with: [.crashes, .hangs]))
    }

    private func fix(_ model: FleetModel, _ number: Int = 99) {
        model.change(to: .good(number), isDeletion: model.random.chance(50))
        #expect(model.outcome(seconds: 90) == .applied, "\(model.trace)")
        #expect(model.living.allSatisfy { $0.program == .good(number) && $0.isRegistered })
    }

    @Test(
        "any series of changes stays within the limit, and the last good one arrives",
        arguments: seeds)
    func series(seed: UInt64) throws {
        try fleet(seed) { model, _ in
            for number in 1...8 {
                let values: [FleetValue] = [
                    .good(0), .good(number), .good(number), .crashes, .hangs,
                ]
                model.change(to: values[model.random.below(5)], isDeletion: model.random.chance(30))
                model.run(
                    milliseconds: model.random.below(model.random.chance(50) ? 3_000 : 20_000))
                if model.random.chance(10) { model.retry() }
                if model.random.chance(10) { model.compact() }
            }
            fix(model)
            #expect(model.living.count == 5)
        }
    }

    @Test("a bad value costs one instance for each attempt, and spares a new one", arguments: seeds)
    func badValue(seed: UInt64) throws {
        try fleet(seed) { model, _ in
            for attempt in 1...2 {
                if attempt == 1 {
                    model.change(to: .crashes, isDeletion: seed % 2 == 0)
                } else {
                    model.retry()
                }
                #expect(model.outcome() == .failed)
                // A write that changes no result is no fix.
                model.change(to: .crashes)
                model.run(milliseconds: 15_000)
                #expect(model.starts(with: .crashes) == attempt && model.mostUnavailable == 1)
            }
            for instance in model.living where instance.history.contains(.crashes) {
                model.kill(instance)
            }
            model.addInstance()
            model.run(milliseconds: 20_000)
            #expect(model.outcome() == .failed && model.starts(with: .crashes) == 2)
            fix(model, seed % 4 < 2 ? 0 : 1)
        }
    }

    @Test("a program that never becomes ready stops the change", arguments: seeds.prefix(2))
    func timeout(seed: UInt64) throws {
        try fleet(seed) { model, _ in
            model.change(to: .hangs)
            #expect(model.outcome() == .failed && model.starts(with: .hangs) == 1)
        }
    }

    @Test("one lost turn does not stop a change, and the second does", arguments: seeds)
    func lostTurns(seed: UInt64) throws {
        try fleet(seed) { model, _ in
            model.change(to: .good(1))
            model.run(milliseconds: 20_000) { !model.store.keys.turns.isEmpty }
            model.kill(try #require(model.living.first { model.store.keys.turns[$0.id] != nil }))
            #expect(model.outcome() == .applied)
            model.change(to: .killsKvctl, isDeletion: seed % 2 == 0)
            #expect(model.outcome() == .failed)
            fix(model)
            #expect(model.living.count == 2)
        }
    }

    @Test(
        "a crash after the minimum uptime stops a change that is still spreading", arguments: seeds)
    func lateCrash(seed: UInt64) throws {
        try fleet(seed, isBounded: false) { model, limit in
            model.change(to: .crashesAfter(8_000))
            #expect(model.outcome() == .failed)
            model.run(milliseconds: 30_000)
            #expect(model.starts(with: .crashesAfter(8_000)) <= limit + 1)
            #expect(model.living.map(\.program) == Array(repeating: .good(0), count: 5))
        }
    }

    @Test("a fix reaches a stuck instance at once, whatever the limit is", arguments: seeds)
    func stuckHolder(seed: UInt64) throws {
        try fleet(seed * 3, isBounded: false) { model, _ in
            model.change(to: .hangs)
            model.run(milliseconds: 15_000)
            let stuck = try #require(model.living.first { $0.program == .hangs })
            model.addInstance().machine.isSick = true
            model.run(milliseconds: 5_000)
            model.change(to: .good(1))
            model.run(milliseconds: 15_000)
            #expect(stuck.program == .good(1), "\(model.trace)")
        }
    }

    @Test("an instance that has lost its lease has lost its turn", arguments: seeds)
    func lostLease(seed: UInt64) throws {
        try fleet(seed, isBounded: false) { model, _ in
            model.hasNetworkFaults = false
            model.run(milliseconds: 5_000)
            model.change(to: .hangs)
            model.run(milliseconds: 500)
            let holder = try #require(model.living.first { !$0.isRegistered })
            model.endLease(holder)
            model.run(milliseconds: 5_000)
            holder.hasLease = true
            #expect(model.outcome() == .failed && model.starts(with: .hangs) == 1, "\(model.trace)")
        }
    }

    @Test("a signalled instance stays registered", arguments: seeds)
    func signal(seed: UInt64) throws {
        try fleet(seed, signals: true) { model, _ in
            fix(model, 1)
            #expect(model.mostUnavailable == 0)
            model.change(to: .hangs)
            #expect(model.outcome() == .failed && model.starts(with: .hangs) == 1)
            fix(model)
        }
    }

    @Test(
        "without turns, all fall back or exit, and none caches a value that crashes",
        arguments: seeds)
    func alone(seed: UInt64) {
        let uptime: Duration = .seconds(seed % 2 * 3)
        let model: FleetModel = FleetModel(
            seed: seed, limit: nil, policy: ProgramPolicy(name: "shop", minimumUptime: uptime))
        for _ in 0..<3 { model.addInstance() }
        for value: FleetValue in [.good(1), .crashes, .crashes] {
            model.change(to: value)
            model.run(milliseconds: 6_000 + model.random.below(3_000))
        }
        #expect(model.starts(with: .crashes) == 3 && model.violations == [])
        #expect(
            model.living.map(\.program) == (uptime > .zero ? [.good(1), .good(1), .good(1)] : []))
        #expect(
            model.instances.allSatisfy {
                $0.cached.last == .good(1) && !$0.cached.contains(.crashes)
            })
    }

    @Test("the model notices a registration that precedes readiness")
    func checker() {
        let model: FleetModel = FleetModel(
            seed: 1, limit: 1, policy: ProgramPolicy(name: "shop", registers: true))
        model.addInstance()
        model.run(milliseconds: 5_000)
        #expect(model.violations.map(\.detail) == ["while unready"])
    }
}
