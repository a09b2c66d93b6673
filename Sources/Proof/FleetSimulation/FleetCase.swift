import Glibc
import MartletRollingCore
import MartletTestSupport

/// One of all small cases of a rolling change: up to three instances, each in some condition, and
/// one or two changes. The limit and the latencies are drawn from the case's index.
struct FleetCase: FleetScenario {
    /// An instance's situation when the first change arrives.
    private enum Condition: CaseIterable {
        case settled, startingSlowly, justRecovered, sick
        /// It has failed its last check, but not yet three.
        case fallingSick
        /// It restarts just afterwards, and the first start fails.
        case failingOnce
        /// Until after the second change.
        case frozen
        /// It has just returned with an old cache, and the first start fails.
        case oldCache
        /// It runs from an old cache, and cannot reach the store until after the second change.
        case offline
        /// It is starting with new code, which is never ready with the initial value.
        case needingChange
    }

    private typealias SecondChange = (value: FleetValue?, delay: Int)

    /// The choices with or without `--ready`.
    private struct Choices {
        private static let switchCount: Int = 3

        /// Instances are interchangeable, so their conditions are in ascending order.
        let fleets: [[Condition]]
        let firstValues: [FleetValue]
        /// None; or one in the middle of the first change, or after it.
        let secondChanges: [SecondChange]

        init(_ conditions: [Condition], badValues: [FleetValue]) {
            let secondValues: [FleetValue] = [.good(2), .initial] + badValues
            fleets = (1...3).flatMap { combinations(of: $0, from: conditions[...]) }
            firstValues = [.good(1)] + badValues
            secondChanges = [(nil, 0)] + secondValues.flatMap { [($0, 6_000), ($0, 90_000)] }
        }

        var count: Int {
            fleets.count * firstValues.count * secondChanges.count * (1 << Self.switchCount)
        }
    }

    private static let checked = Choices(Condition.allCases, badValues: [.crashes, .hangs])
    /// Without a check, kvctl sees only exits.
    private static let unchecked = Choices(
        [.settled, .failingOnce, .frozen, .oldCache, .offline], badValues: [.crashes])
    /// Enough for an attempt and a turn with a value that hangs, and for three slow restarts.
    private static let settlingTime: Int = 270_000
    /// Longer than `--ready-timeout`, after which a sick instance switches its values.
    private static let watchingTime: Int = 75_000
    /// How long an operator watches the status of the last change.
    private static let adviceSeconds: Int = 30

    static let count: Int = checked.count + unchecked.count

    private let index: Int
    private let checksReadiness: Bool
    private let conditions: [Condition]
    private let first: FleetValue
    private let second: SecondChange
    private let hasSupervisor: Bool
    private let signals: Bool
    private let hasCanary: Bool
    private let limit: Int

    init(index: Int) {
        self.index = index
        checksReadiness = index < Self.checked.count
        let all: Choices = checksReadiness ? Self.checked : Self.unchecked
        var choices = CaseIndex(checksReadiness ? index : index - Self.checked.count)
        conditions = choices.pick(all.fleets)
        first = choices.pick(all.firstValues)
        second = choices.pick(all.secondChanges)
        hasSupervisor = choices.pick([false, true])
        signals = choices.pick([false, true])
        hasCanary = choices.pick([false, true])
        var random = Seeded(seed: UInt64(index))
        limit = 1 + random.below(2)
        precondition(choices.rest == 0, "`count` must match the choices")
    }

    private static func combinations(of size: Int, from choices: ArraySlice<Condition>)
        -> [[Condition]]
    {
        guard size > 0 else { return [[]] }
        return choices.indices.flatMap { index in
            combinations(of: size - 1, from: choices[index...]).map { [choices[index]] + $0 }
        }
    }

    var description: String {
        var parts: [String] = [conditions.map { "\($0)" }.joined(separator: " + ")]
        parts.append(hasCanary ? "a canary of \(first)" : "\(first)")
        if let value = second.value { parts.append("\(value) after \(second.delay) ms") }
        if hasSupervisor { parts.append("a supervisor") }
        if !checksReadiness { parts.append("no --ready") }
        if signals { parts.append("--signal") }
        return (parts + ["limit \(limit)"]).joined(separator: ", ")
    }

    func run(listener: ((String) -> Void)?) -> FleetResult {
        let policy = ProgramPolicy(
            name: "shop", reloadSignal: signals ? SIGHUP : nil, minimumUptime: .seconds(5),
            checksReadiness: checksReadiness, registers: checksReadiness, drain: .seconds(2),
            readyTimeout: .seconds(40))
        let model = FleetModel(seed: UInt64(index), limit: limit, policy: policy)
        let promises = Promises(model)
        defer { model.finish() }
        model.promises = promises
        model.hasNetworkFaults = false
        model.restartsInstances = hasSupervisor
        model.livenessLimit = hasSupervisor ? 25_000 : nil

        let changeTime: Int = 40_000
        for (index, condition) in conditions.enumerated() {
            let instance: FleetInstance = model.addInstance()
            instance.machine.isCanary = index > 0 || conditions.count == 1
            arrange(condition, for: instance, in: model, changeTime: changeTime)
        }
        model.run(milliseconds: changeTime)
        if hasCanary { model.stage(first) } else { model.change(to: first) }
        model.run(milliseconds: second.delay)
        if let value = second.value { model.change(to: value) }
        model.run(milliseconds: Self.settlingTime)
        promises.judgeEnd(watchingFor: Self.watchingTime, settlingFor: Self.watchingTime)

        for instance in model.instances { instance.machine.isSick = false }
        model.run(milliseconds: 5_000)
        model.change(to: .good(3))
        // The start of an instance that needs a change is a fault that only this one can end.
        for _ in 0..<(conditions.contains(.needingChange) ? Self.adviceSeconds : 0) {
            model.run(milliseconds: 1_000)
            guard model.retryIfAdvised() else { continue }
            model.excuses.insert(.advisedRetry)
            break
        }
        model.run(milliseconds: Self.watchingTime)
        promises.judgeRecovery()
        return model.result(listener: listener)
    }

    private func arrange(
        _ condition: Condition, for instance: FleetInstance, in model: FleetModel, changeTime: Int
    ) {
        let machine: FleetMachine = instance.machine
        let absence: Int = second.delay + 20_000
        let oldCache = FleetValues(prefixes: machine.prefixes, layers: [.ancient, .initial])
        func at(_ offset: Int, _ action: @escaping () -> Void) {
            model.after(changeTime + offset, action)
        }
        func restart(at offset: Int, offlineFor: Int = 0, _ prepare: @escaping () -> Void) {
            instance.isRetired = true
            at(offset - 3_000) { model.terminate(instance) }
            at(offset) {
                prepare()
                model.addInstance(on: machine, offlineFor: offlineFor)
            }
        }
        switch condition {
        case .settled: break
        case .startingSlowly: restart(at: -3_000) { machine.startupMilliseconds = 15_000 }
        case .justRecovered:
            at(-20_000) { machine.isSick = true }
            at(-2_000) { machine.isSick = false }
        case .sick: at(-20_000) { machine.isSick = true }
        case .fallingSick: at(-1_000) { machine.isSick = true }
        case .failingOnce: restart(at: 1_500) { machine.failsNextStart = true }
        case .frozen: at(-1_000) { model.freeze(instance, for: absence) }
        case .oldCache:
            restart(at: -2_000) {
                machine.cache = oldCache
                machine.failsNextStart = true
            }
        case .offline: restart(at: -2_000, offlineFor: absence) { machine.cache = oldCache }
        case .needingChange: restart(at: -22_000) { machine.hangsWith = .initial }
        }
    }
}
