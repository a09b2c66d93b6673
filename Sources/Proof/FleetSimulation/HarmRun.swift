import MartletRollingCore

/// One run of a `HarmCase`, with a balancer, a kubelet and a deployment controller.
final class HarmRun {
    private static let startup: Int = 10_000
    /// The balancer polls this often, in seconds.
    private static let pollInterval: Int = 4
    private static let livenessLimit: Int = 25_000

    let model: FleetModel
    /// The number of usable instances in each second since the change.
    private(set) var capacity: [Int] = []
    private(set) var livenessKills: Int = 0
    private(set) var longestDowntime: Int = 0
    /// The largest number of instances that were falling back together.
    private(set) var mostFallbacks: Int = 0
    private(set) var wasProvenAtEvent: Bool = false
    /// Whether the event found a program serving with values that were still on trial.
    private(set) var hasHitTrial: Bool = false

    private let scenario: HarmCase
    private var rotation: [String: Bool] = [:]
    /// When each instance last passed its liveness probe. A startup probe covers the time before.
    private var lastLive: [String: Int] = [:]

    init(_ scenario: HarmCase, hasChange: Bool) {
        self.scenario = scenario
        model = FleetModel(
            seed: UInt64(scenario.index), limit: scenario.limit, policy: scenario.policy)
        model.hasNetworkFaults = false
        model.restartsInstances = true
        // A kubelet's second restart.
        model.restartDelay = 10_000
        for index in 0..<scenario.size {
            addInstance { machine in
                if scenario.event == .renamedKey { machine.unsupported = scenario.value }
                if scenario.event == .hangOnMostMachines, index > 0 {
                    machine.hangsWith = scenario.value
                }
            }
        }
        model.run(milliseconds: 60_000)
        if scenario.event == .expiredPasswordDuringStall {
            for instance in model.living.prefix(scenario.limit) { instance.machine.isSick = true }
            model.run(milliseconds: 10_000)
        }
        if hasChange { model.change(to: scenario.value) }
        for second in 0..<scenario.seconds {
            if second == scenario.time { beginEvent() }
            if scenario.event == .sharedFailure { failOnceAllAreUpdated() }
            pollReadiness(at: second)
            pollLiveness()
            sample()
            model.run(milliseconds: 1_000)
        }
    }

    @discardableResult
    private func addInstance(_ prepare: (FleetMachine) -> Void = { _ in }) -> FleetInstance {
        let machine = FleetMachine()
        let startup: Int = scenario.event == .slowStart ? 40_000 : Self.startup
        machine.startupMilliseconds = scenario.mode == .unchecked ? 0 : startup
        prepare(machine)
        return model.addInstance(on: machine)
    }

    // MARK: - The balancer and the kubelet

    private func isUsable(_ instance: FleetInstance) -> Bool {
        let isListed: Bool =
            scenario.mode == .probes ? rotation[instance.id] == true : instance.isRegistered
        return instance.isAlive && instance.isServing && isListed && !instance.isTerminating
    }

    /// Each instance is polled at its own time.
    private func pollReadiness(at second: Int) {
        for (index, instance) in model.instances.enumerated()
        where second == 0 || (second + index).isMultiple(of: Self.pollInterval) {
            rotation[instance.id] = instance.state.probes.isReady
        }
    }

    private func pollLiveness() {
        guard scenario.hasKubelet else { return }
        for instance in model.living where !instance.isTerminating {
            let isLive: Bool =
                scenario.mode == .probes ? instance.state.probes.isLive : instance.isServing
            if isLive { lastLive[instance.id] = model.now }
            guard let last = lastLive[instance.id], model.now - last >= Self.livenessLimit else {
                continue
            }
            livenessKills += 1
            model.terminate(instance)
        }
    }

    private func sample() {
        // A deployment's surplus instance comes and goes at other times in each run.
        let isDeploy: Bool = scenario.event == .codeDeploy || scenario.event == .renamedKey
        capacity.append(min(model.living.count(where: isUsable), isDeploy ? scenario.size : .max))
        let fallbacks: Int = model.living.count {
            !$0.isServing && $0.program == .initial && $0.history.contains(scenario.value)
        }
        mostFallbacks = max(mostFallbacks, fallbacks)
        for instance in model.living where !instance.isServing {
            longestDowntime = max(longestDowntime, model.now - instance.servingChangedAt)
        }
    }

    // MARK: - Events

    private func hasPassedTrial(_ instance: FleetInstance) -> Bool {
        let trial: Duration = max(model.policy.minimumUptime, model.policy.rejoinTime)
        let uptime: Int = model.now - max(instance.servingChangedAt, instance.loadedAt)
        return instance.isServing && uptime > trial.milliseconds + FleetModel.checkInterval
    }

    private func beginEvent() {
        let updated: [FleetInstance] = model.living.filter { $0.program == scenario.value }
        let machines: [FleetMachine] = model.living.map(\.machine)
        wasProvenAtEvent = updated.contains(where: hasPassedTrial)
        hasHitTrial = updated.contains { $0.isServing && !hasPassedTrial($0) }
        model.record("the event begins")
        switch scenario.event {
        case .scaleIn, .scaleInByKill: for _ in 0..<scenario.size / 2 { removeOne(of: machines) }
        case .scaleOut: for _ in 0..<3 { addInstance() }
        case .newKey: for _ in 0..<2 { addInstance { $0.hangsWith = .initial } }
        case .codeDeploy, .renamedKey: replace(machines, remaining: machines.count)
        case .routineExit:
            guard let worker = (updated + model.living).first(where: hasPassedTrial) else { return }
            model.exit(worker, status: 0)
        case .outage, .longOutage, .unevenRecovery:
            model.hasOutages = true
            for (index, machine) in machines.enumerated() {
                let isLate: Bool = scenario.event == .unevenRecovery && index > 0
                machine.isSick = true
                let length: Int = scenario.event == .longOutage ? 60_000 : 8_000
                model.after(isLate ? 20_000 : length) { machine.isSick = false }
            }
        case .expiredPassword, .expiredPasswordDuringStall:
            for machine in machines { machine.hangsWith = .initial }
        case .slowStart, .lateHang, .hang, .hangOnMostMachines, .sharedFailure: break
        }
    }

    private func failOnceAllAreUpdated() {
        guard model.living.allSatisfy({ $0.program == scenario.value }) else { return }
        for instance in model.living { instance.machine.hangsWith = scenario.value }
    }

    /// As a ReplicaSet, it prefers an instance that is out of service.
    private func removeOne(of machines: [FleetMachine]) {
        let candidates: [FleetInstance] = model.living.filter { instance in
            !instance.isRetired && machines.contains { $0 === instance.machine }
        }
        guard let victim = candidates.first(where: { !isUsable($0) }) ?? candidates.last else {
            return
        }
        victim.isRetired = true
        if scenario.event == .scaleInByKill { model.kill(victim) } else { model.terminate(victim) }
    }

    /// Adds an instance, removes an old one once the new one is usable, and repeats that.
    private func replace(_ old: [FleetMachine], remaining: Int) {
        guard remaining > 0 else { return }
        let new: FleetInstance = addInstance {
            if scenario.event == .renamedKey { $0.unsupported = .initial }
        }
        func proceed() {
            guard isUsable(new) else { return model.after(1_000, proceed) }
            removeOne(of: old)
            replace(old, remaining: remaining - 1)
        }
        model.after(2_000, proceed)
    }
}
