import MartletRollingCore

/// A broken promise, or another fault that `FleetModel` has seen.
package struct FleetViolation: Equatable, Sendable {
    package let check: String
    package let detail: String
}

/// Judges the promises of `docs/internals/rolling-changes.md`, for changes of the shared prefix.
///
/// It sees what each program runs, whether it serves, and what the status tells an operator. It never
/// asks an instance about its health, its turn or the proven version.
final class Promises {
    /// What has been seen of one instance.
    struct Observation {
        /// The last value that it has served for the minimum uptime, or its first if that is proven.
        var ownValue: FleetValue?
        /// It has failed with a good value or its first one, and has not served since.
        var hasFailed: Bool = false
        /// kvctl has interrupted it while it served, and it has neither recovered nor failed by itself.
        var isInTurn: Bool = false
        /// Why the first promise let it take its value besides another instance.
        var exemption: FleetExcuse?
        var recentWrites: Int = 0
    }

    /// News takes at most this long to reach the other instances.
    private static let latency: Int = 200
    /// An instance that can reach the store reacts within this time, if it needs no turn.
    private static let reaction: Int = 3_000
    private static let maxRecentWrites: Int = 30
    /// Each of three instances can catch up, take a canary, and leave it.
    private static let maxInterruptions: Int = 9

    private unowned let model: FleetModel
    private let minimumUptime: Int
    private let readyTimeout: Int
    private var provenSomewhere: Set<FleetValue> = [.ancient, .initial]
    /// The last stable value that all serving instances have proven.
    private var provenEverywhere: FleetValue = .initial
    /// The values that an instance has failed with in its turn, or was lost with.
    private var condemned: Set<FleetValue> = []
    private var losses: [FleetValue: Int] = [:]
    private var turns: [FleetValue: Int] = [:]
    /// When kvctl has interrupted a serving program, since the last write.
    private var interruptions: [Int] = []
    private var stopped: Set<FleetValue> = []
    /// The last write, if no instance was running. It is no rolling change, until an instance is
    /// healthy with other values or the change has stopped.
    private var unreadWrite: FleetValue?

    init(_ model: FleetModel) {
        self.model = model
        minimumUptime = model.policy.minimumUptime.milliseconds
        readyTimeout = model.policy.readyTimeout.milliseconds
    }

    private func newestValue(for instance: FleetInstance) -> FleetValue {
        model.store.version(for: instance.machine).values.behavior
    }

    private func hasServed(_ instance: FleetInstance, for time: Int) -> Bool {
        instance.isServing && model.now - max(instance.servingChangedAt, instance.loadedAt) >= time
    }

    /// The instances that the others can know to be ready.
    private var ready: [FleetInstance] {
        model.living.filter {
            hasServed($0, for: Self.latency) && model.store.keys.instances[$0.id] != nil
        }
    }

    private var isOutage: Bool {
        model.living.allSatisfy { !$0.isServing && !$0.observation.isInTurn }
    }

    /// Whether others serve a proven value that has replaced this one.
    private func isOutdated(_ value: FleetValue) -> Bool {
        let history: [FleetValue] = [.ancient, .initial] + model.store.writes.map(\.value)
        guard let own = history.lastIndex(of: value),
            let proven = history.firstIndex(of: provenEverywhere)
        else { return false }
        let isReplaced: Bool =
            own < proven
            && ready.contains {
                $0.program == provenEverywhere && $0.isRegistered
                    && hasServed($0, for: Self.reaction)
            }
        // The verdict of an instance that cannot run it takes precedence.
        return isReplaced
            && !isExcused(.provenVersionFailed, if: condemned.contains(provenEverywhere))
    }

    /// Whether a write has brought this value back after an instance proved another. That one may
    /// have become the proven version, and a new instance then has this one on trial.
    private func isRevert(_ value: FleetValue) -> Bool {
        let history: [FleetValue] = [.initial] + model.store.writes.map(\.value)
        guard let first = history.firstIndex(of: value), let last = history.lastIndex(of: value)
        else { return false }
        return history[first...last].contains { $0 != value && provenSomewhere.contains($0) }
    }

    /// Counts an excuse. Call it only where a check would otherwise fail.
    private func isExcused(_ excuse: FleetExcuse, if applies: Bool) -> Bool {
        if applies { model.excuses.insert(excuse) }
        return applies
    }

    // MARK: - Events

    func noteWrite() {
        turns = [:]
        interruptions = []
        unreadWrite = model.living.isEmpty ? model.store.writes.last?.value : nil
        guard isOutage else { return }
        // One that is stopping has a right to its grace.
        for instance in model.living where instance.program != .hangs && instance.hasLease {
            let fix: FleetValue = newestValue(for: instance)
            // Writing the same value again is no fix.
            guard fix.isGood || (!stopped.contains(fix) && losses[fix] == nil) else { continue }
            model.after(Self.reaction) { [self] in
                guard instance.isAlive, isOutage, !instance.history.contains(fix) else {
                    return
                }
                model.violate("One instance", "nobody serves, but \(instance.id) waits for \(fix)")
            }
        }
    }

    func noteInterruption(of instance: FleetInstance) {
        guard instance.isServing else { return }
        instance.observation.isInTurn = true
        interruptions.append(model.now)
        if interruptions.count > Self.maxInterruptions {
            model.violate("An end", "one change keeps interrupting programs")
        }
        let interrupted: Int = model.living.count {
            $0 !== instance && $0.observation.isInTurn && !$0.isServing && $0.hasLease
        }
        if let limit = model.limit, interrupted >= limit {
            model.violate("Limit", "\(instance.id) is interrupted besides \(interrupted) others")
        }
    }

    func noteLoad(of value: FleetValue, by instance: FleetInstance) {
        let isFirst: Bool = instance.history.count == 1
        if isFirst, value == provenEverywhere { instance.observation.ownValue = value }
        if value == .ancient, !isFirst, model.policy.reloadSignal == nil, isOutdated(value),
            instance.history[0] != .ancient
        {
            model.violate("No way backwards", "\(instance.id) returns to its old cache")
        }
        guard !provenSomewhere.contains(value) else { return }
        instance.observation.exemption =
            instance.observation.hasFailed || ready.isEmpty
            ? .unreadyTakesValue : isFirst && value == unreadWrite ? .unreadWrite : nil
        for rival in model.living where rival !== instance && rival.program == value {
            if let excuse = instance.observation.exemption ?? rival.observation.exemption {
                model.excuses.insert(excuse)
                continue
            }
            model.violate("One instance", "\(instance.id) takes \(value) besides \(rival.id)")
        }
        guard instance.observation.isInTurn, !value.isGood else { return }
        turns[value, default: 0] += 1
        if turns[value, default: 0] > (losses[value] == nil ? 1 : 2) {
            model.violate("A verdict", "\(value) costs another serving instance, \(instance.id)")
        }
    }

    func noteCheck(of instance: FleetInstance, hasResponded: Bool) {
        guard let value = instance.program else { return }
        if instance.isServing {
            instance.observation.hasFailed = false
            if hasServed(instance, for: minimumUptime) { noteProof(of: value, by: instance) }
            return
        }
        let reloadTimeout: Duration = model.policy.reloadTimeout(
            afterStartOf: instance.timeToStart.map { .milliseconds($0) })
        let timeout: Int = instance.wasReloaded ? reloadTimeout.milliseconds : readyTimeout
        let isOverdue: Bool = model.now - instance.loadedAt + FleetModel.checkInterval >= timeout
        let hasFailedReload: Bool = hasResponded && instance.servingChangedAt > instance.loadedAt
        if instance.hasServedSinceLoad || hasFailedReload || isOverdue {
            noteFailure(of: instance, with: value)
        }
    }

    private func noteProof(of value: FleetValue, by instance: FleetInstance) {
        provenSomewhere.insert(value)
        if value != unreadWrite { unreadWrite = nil }
        instance.observation.ownValue = value
        instance.observation.isInTurn = false
        guard value != provenEverywhere, value == model.store.writes.last?.value else { return }
        let isEverywhere: Bool = model.living.allSatisfy {
            let isAbsent: Bool = !$0.hasLease || !($0.isServing || $0.observation.isInTurn)
            return isAbsent || ($0.program == value && hasServed($0, for: 2 * minimumUptime))
        }
        if isEverywhere { provenEverywhere = value }
    }

    func noteCrash(of instance: FleetInstance) {
        guard let value = instance.program else { return }
        noteFailure(of: instance, with: value)
        // If it returns to its first value, that is a trial.
        if instance.history.count == 1 { instance.observation.ownValue = nil }
        model.after(Self.latency) { [model] in
            guard let status = model.store.keys.instances[instance.id]?.status else { return }
            if status.lastFailure == nil {
                model.violate("A verdict", "the status hides the crash of \(instance.id)")
            }
        }
    }

    private func noteFailure(of instance: FleetInstance, with value: FleetValue) {
        guard instance.observation.isInTurn, value != instance.observation.ownValue else {
            if value.isGood || instance.history.count == 1 { instance.observation.hasFailed = true }
            // A return to its first value can be a change too, which may then stop.
            if instance.observation.isInTurn, value == newestValue(for: instance) {
                condemned.insert(value)
            }
            instance.observation.isInTurn = false
            return
        }
        guard condemned.insert(value).inserted else { return }
        model.after(Self.reaction) { [self] in
            guard instance.isAlive, newestValue(for: instance) == value else { return }
            if !stopped.contains(value) { model.violate("A verdict", "\(value) has not stopped") }
        }
    }

    func noteEnd(of instance: FleetInstance) {
        guard let value = instance.history.last, !instance.isServing else { return }
        losses[value, default: 0] += 1
        if instance.observation.isInTurn { condemned.insert(value) }
    }

    /// A failure was recorded, or a canary has failed.
    func noteStop(of values: FleetValues) {
        let value: FleetValue = values.behavior
        stopped.insert(value)
        if value == unreadWrite { unreadWrite = nil }
        guard value.isGood, !condemned.contains(value) else { return }
        let worksElsewhere: Bool = ready.contains { $0.program == value }
        let isHopeless: Bool = model.instances.contains { $0.machine.isFaulty(with: value) }
        if worksElsewhere || !isHopeless || losses[value, default: 0] < 2 {
            model.violate("A verdict", "\(value) stops, although no serving instance has failed")
        }
    }

    /// Two instances that disagree could keep undoing each other's writes.
    func noteStatusWrite(of instance: FleetInstance) {
        instance.observation.recentWrites += 1
        model.after(Self.reaction) { instance.observation.recentWrites -= 1 }
        guard instance.observation.recentWrites > Self.maxRecentWrites else { return }
        model.violate("An end", "\(instance.id) keeps writing")
    }

    func noteShortGrace(of instance: FleetInstance) {
        guard let value = instance.program, value == instance.observation.ownValue else { return }
        if isExcused(.revertedValue, if: instance.history.count == 1 && isRevert(value)) { return }
        model.violate("Grace", "\(instance.id) loses its grace with values that are not on trial")
    }

    // MARK: - The end

    /// The instances whose machines can run both the proven and the newest value.
    private var sound: [FleetInstance] {
        model.living.filter {
            !$0.machine.isFaulty(with: provenEverywhere)
                && !$0.machine.isFaulty(with: newestValue(for: $0))
        }
    }

    /// Watches a fleet that has had time to settle, and then follows the status's advice.
    func judgeEnd(watchingFor time: Int, settlingFor settling: Int) {
        var advice: Application?
        for _ in 0..<time / Self.reaction {
            model.run(milliseconds: Self.reaction)
            judgeSettledFleet()
            let keys: Application = model.store.keys
            if keys.stopReason != nil || keys.stall != nil { advice = keys }
        }
        let waiting: [FleetInstance] = sound.filter { !model.runsNewest($0) }
        guard let first = waiting.first else { return }
        guard let advice else {
            return model.violate("An end", "\(first.id) is behind, and the status does not say why")
        }
        let change: FleetValue = newestValue(for: first)
        guard change.isGood else { return }
        model.retry(skipsUnready: advice.waitsForUnready)
        model.run(milliseconds: settling)
        // A stop hides a stall, which has a command of its own.
        let revealsStall: Bool = advice.stopReason != nil && model.store.keys.waitsForUnready
        if isExcused(.stallAfterStop, if: revealsStall) {
            model.retry(skipsUnready: true)
            model.run(milliseconds: settling)
        }
        guard let held = sound.first(where: { !model.runsNewest($0) }) else { return }
        if !isExcused(.goodValueFailed, if: condemned.contains(change)) {
            model.violate("An end", "the status's command does not release \(held.id)")
        }
    }

    private func judgeSettledFleet() {
        for instance in model.living where instance.program.map(isOutdated) == true {
            model.violate("No way backwards", "\(instance.id) stays on older values")
        }
        // A stalled change can get its turn late, while a supervisor replaces the unready instances.
        let isRecent: Bool =
            model.now - (interruptions.last ?? 0) <= 2 * readyTimeout + FleetModel.grace
        for instance in sound where !instance.isServing && !isExcused(.recentTurn, if: isRecent) {
            model.violate("A verdict", "a change still keeps \(instance.id) from serving")
        }
    }

    /// After all faults have ended, a good change needs no command, and leaves no alert.
    func judgeRecovery() {
        let isApplied: Bool = model.living.isEmpty || model.outcome() == .applied
        model.run(milliseconds: Self.reaction)
        let isQuiet: Bool = model.store.keys.statuses.allSatisfy {
            $0.reason == nil && $0.stall == nil
        }
        if !isApplied || !isQuiet || !model.living.allSatisfy(model.runsNewest) {
            model.violate("An end", "a good change does not finish in a sound fleet")
        }
    }
}
