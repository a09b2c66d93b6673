import Glibc
import MartletRollingCore

/// An everyday event at some point of a change. It runs with and without the change, and judges the
/// sixth promise by the number of instances that a balancer can use in each second.
struct HarmCase: FleetScenario {
    enum Mode: CaseIterable {
        case registration, probes, signal
        /// As in the README, without `--ready`.
        case unchecked
    }

    enum Event: CaseIterable {
        case scaleIn, scaleInByKill, scaleOut, codeDeploy, routineExit
        /// The old code crashes with the change, and the new code without it.
        case renamedKey
        /// Every program fails its check for some seconds.
        case outage, longOutage
        /// After an outage, one instance recovers long before the others.
        case unevenRecovery
        /// Instances are added that are never ready without the change.
        case newKey
        /// The values from before the change stop working.
        case expiredPassword
        /// The same while a sick instance stalls the change.
        case expiredPasswordDuringStall
        /// The change stops working everywhere while the last instance has its turn.
        case sharedFailure
        /// A start takes longer than a kubelet's liveness probe allows.
        case slowStart
        /// The opposite cases, whose values are bad. A kubelet watches the last two.
        case lateHang, hang, hangOnMostMachines

        var needsCheck: Bool {
            ![.scaleIn, .scaleInByKill, .scaleOut, .codeDeploy, .routineExit, .renamedKey]
                .contains(self)
        }
    }

    private static let situations: [(mode: Mode, event: Event)] = Mode.allCases.flatMap { mode in
        Event.allCases.filter { mode != .unchecked || !$0.needsCheck }.map { (mode, $0) }
    }
    private static let fleets: [(size: Int, limit: Int)] = [(2, 1), (4, 1), (6, 2)]
    /// In seconds after the change.
    private static let times: [Int] = Array(stride(from: 1, through: 59, by: 2))
    /// Starts and polls differ by up to this many seconds between the two runs.
    private static let jitter: Int = 4

    static let count: Int = situations.count * fleets.count * times.count

    let index: Int
    let mode: Mode
    let event: Event
    let size: Int
    let limit: Int
    let time: Int

    init(index: Int) {
        var choices = CaseIndex(index)
        self.index = index
        (mode, event) = choices.pick(Self.situations)
        (size, limit) = choices.pick(Self.fleets)
        time = choices.pick(Self.times)
        precondition(choices.rest == 0, "`count` must match the choices")
    }

    var description: String {
        "\(event) after \(time) s, \(size) instances with \(mode), limit \(limit)"
            + (checksLiveness ? ", --live" : "")
    }

    /// Every other case with `--probes` has `--live`.
    private var checksLiveness: Bool { mode == .probes && time % 4 == 1 }

    /// Whether a liveness probe watches the instances. Only kvctl's can tolerate an outage.
    var hasKubelet: Bool {
        [.slowStart, .hang, .hangOnMostMachines].contains(event)
            || (mode == .probes && event == .longOutage)
    }

    var policy: ProgramPolicy {
        let drain: Duration = .seconds(mode == .probes ? 5 : 2)
        return ProgramPolicy(
            name: "shop", reloadSignal: mode == .signal ? SIGHUP : nil,
            minimumUptime: .seconds(mode == .probes ? 1 : 5), checksReadiness: mode != .unchecked,
            checksLiveness: checksLiveness, registers: mode != .unchecked, drain: drain,
            rejoinTime: mode == .probes ? drain : .zero, readyTimeout: .seconds(120))
    }

    /// How long to watch. A replacement that hangs holds the change for `--ready-timeout`.
    var seconds: Int { event == .hangOnMostMachines ? 600 : 330 }

    var value: FleetValue {
        if event == .lateHang { return .hangsAfter(policy.minimumUptime.milliseconds + 1_500) }
        return event == .hang ? .hangs : .good(1)
    }

    func run(listener: ((String) -> Void)?) -> FleetResult {
        let control = HarmRun(self, hasChange: false)
        let changed = HarmRun(self, hasChange: true)
        defer { for run in [control, changed] { run.model.finish() } }
        judgeCapacity(changed, beside: control)
        judgeOutcome(changed)
        return changed.model.result(listener: listener)
    }

    private func judgeCapacity(_ run: HarmRun, beside control: HarmRun) {
        if event == .sharedFailure || event == .expiredPasswordDuringStall {
            let downtime: Int = run.capacity.count { $0 == 0 }
            if downtime > 45 { run.model.violate("An end", "none serves for \(downtime) s") }
            return
        }
        // These values pass a trial, so nothing can keep them to one instance.
        guard event != .lateHang, event != .hangOnMostMachines else { return }
        // To an instance that still waits for the change, this looks like an expired password.
        guard event != .unevenRecovery else {
            if run.mostFallbacks > limit { run.model.violate("No harm", "too many fall back") }
            return
        }
        for (second, serving) in run.capacity.enumerated() {
            let window: Range<Int> = (second - Self.jitter..<second + Self.jitter + 1)
                .clamped(to: control.capacity.indices)
            guard let usual = control.capacity[window].min(), usual - serving > limit else {
                continue
            }
            return run.model.violate("No harm", "\(serving) serve at \(second) s, not \(usual)")
        }
        if mode == .probes, run.livenessKills > 0 {
            run.model.violate("No harm", "the kubelet kills a pod that kvctl restarts")
        }
    }

    private func judgeOutcome(_ run: HarmRun) {
        let model: FleetModel = run.model
        let hasStopped: Bool = model.store.keys.stopReason != nil
        let allServe: Bool = model.living.allSatisfy(\.isServing)
        let mayStop: Bool
        switch event {
        case .expiredPasswordDuringStall: return
        case .hang, .lateHang, .sharedFailure:
            if !hasStopped || !allServe || model.living.contains(where: model.runsNewest) {
                model.violate("A verdict", "\(value) is not taken back")
            }
            return
        case .hangOnMostMachines:
            if size > 2, !hasStopped { model.violate("A verdict", "it keeps costing instances") }
            return
        case .slowStart where run.livenessKills > 0:
            if !allServe { model.violate("An end", "the kubelet still kills pods") }
            return
        case .outage, .longOutage: mayStop = run.hasHitTrial
        case .unevenRecovery: mayStop = true
        case .scaleIn, .scaleInByKill, .codeDeploy: mayStop = !run.wasProvenAtEvent
        case .scaleOut, .routineExit, .renamedKey, .newKey, .expiredPassword, .slowStart:
            mayStop = false
        }
        if hasStopped, mayStop, model.retryIfAdvised() { model.excuses.insert(.advisedRetry) }
        if model.outcome() != .applied || !model.living.allSatisfy(model.runsNewest) {
            model.violate("No harm", "a good change does not finish")
        }
        if .milliseconds(run.longestDowntime) >= policy.readyTimeout {
            model.violate("No harm", "an instance waits for --ready-timeout")
        }
    }
}
