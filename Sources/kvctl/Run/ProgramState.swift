import ClientCommand

/// Values for a program, and where they stand in the store's history.
struct ProgramVersion<Values: Equatable & Sendable>: Sendable {
    let values: Values
    /// The last revision that is known to have them; 0 for the cache file.
    let revision: Int64
    /// The revision at which they last changed.
    var changedAt: Int64
}

/// The options of `kvctl run` that affect its decisions.
struct ProgramPolicy: Sendable {
    /// Without a minimum uptime, values are cached after this time.
    static let cacheUptime: Duration = .seconds(2)
    /// The grace period of a program that is stuck with a change, once newer values have arrived.
    static let stuckGrace: Duration = .seconds(2)
    /// A ready program becomes unready after this many failed checks in a row.
    static let failedCheckLimit: Int = 3

    var name: String
    var reloadSignal: Int32?
    var minimumUptime: Duration = .zero
    var hasCheck: Bool = false
    /// Whether the registration follows the program's readiness.
    var registers: Bool = false
    var drain: Duration = .zero
    var readyTimeout: Duration = .zero
}

/// Decides how `kvctl run` keeps a program running with the latest values that work. It is pure:
/// `ProgramRunner` supplies the events and the time, and executes the effects.
struct ProgramState<Values: Equatable & Sendable> {
    typealias Version = ProgramVersion<Values>

    enum Event: Sendable {
        /// `changedAt` is the revision of the newest key.
        case values(Version)
        case invalid(String, revision: Int64)
        case unreachable
        /// Answers `start` and `reload`, before any other event.
        case delivered(CommandFailure?)
        /// Answers `findFallbacks`, before any other event.
        case fallbacks([Version])
        case exited(Int32, isCausedByUser: Bool)
        /// Follows `delivered` if the reload signal cannot reach the program.
        case signalIgnored
        case treeGone
        case checked(passed: Bool)
        case registered(Bool)
        /// A signal has asked the program to exit.
        case terminating(signal: Int32)
        case tick
        case application(Application)
        case recalled(RollingState<Values>.Recollection)
        case written(RollingState<Values>.WriteResult)
    }

    enum Effect {
        case start(Values)
        case reload(Values)
        /// `treeGone` follows.
        case stop
        /// Shortens the grace period of a stop to `stuckGrace`.
        case hurry
        case register(Bool)
        case findFallbacks
        case recall(Application.Failure)
        case write(Application.Write)
        case applied(revision: Int64)
        case failed(String, revision: Int64)
        case cache(Values)
        case note(String)
        case exit(CommandFailure)
    }

    private enum Phase {
        case idle
        case delivering(Version, isReload: Bool)
        case running
        case searching(reason: String, exitStatus: Int32?)
        case stopping(isStuck: Bool)
        case ended
    }

    /// How the program came to its values.
    private enum Origin { case start, change, settledChange, fallback }

    private let policy: ProgramPolicy
    private(set) var rolling: RollingState<Values>?
    /// When to send `tick`.
    private(set) var wakeAt: Duration?
    private var now: Duration = .zero
    private var effects: [Effect] = []

    private var phase: Phase = .idle
    /// The values that the program has, or starts with unless there are newer ones.
    private var current: Version
    private var origin: Origin = .start
    /// The newest valid values.
    private var target: Version
    /// The last version before `current` that ran for the minimum uptime, or else the first one.
    private var previous: Version?
    /// Why `target` is not tried again. An obstacle to its delivery may be gone by the next write.
    private var rejection: (reason: String, isTransient: Bool)?
    /// Why the newest values are invalid.
    private var invalidity: String?
    private var seenRevision: Int64
    private var endSignal: Int32?
    private var lastStatus: Int32 = ExitStatus.failure
    /// Whether the first start waits to learn of a stopped change.
    private var awaitsApplication: Bool

    private var readySince: Duration?
    private var readyDeadline: Duration?
    private var failedChecks: Int = 0
    /// Whether the program has run for the minimum uptime with its values.
    private var isProven: Bool = false
    private var isCached: Bool = false
    private var wasSignalled: Bool = false
    private var hasAdvisedExec: Bool = false
    private var notedFailure: Application.Failure?
    private var wantsRegistration: Bool = false
    /// When the store confirmed `wantsRegistration`.
    private var confirmedAt: Duration? = .zero

    init(_ policy: ProgramPolicy, first: Version, rolling: RollingState<Values>?) {
        (self.policy, self.rolling) = (policy, rolling)
        (current, target, seenRevision) = (first, first, first.revision)
        awaitsApplication = rolling != nil && first.revision > 0
    }

    mutating func step(_ event: Event, at time: Duration) -> [Effect] {
        (now, effects, wakeAt) = (time, [], nil)
        handle(event)
        switch phase {
        case .idle: startNext()
        case .running: supervise()
        case .stopping, .delivering, .searching, .ended: break
        }
        if case .stopping(isStuck: true) = phase, isChangeDue {
            effects.append(.hurry)
            phase = .stopping(isStuck: false)
        }
        coordinate()
        return effects
    }

    // MARK: - Events

    private mutating func handle(_ event: Event) {
        switch event {
        case .values(let version): receive(version)
        case .invalid(let reason, let revision):
            if reason != invalidity, seenRevision > 0 {
                effects.append(.note("\(reason); the program keeps its previous values"))
            }
            (invalidity, seenRevision) = (reason, revision)
            effects.append(.failed(reason, revision: revision))
        case .unreachable: awaitsApplication = false
        case .delivered(let error): finishDelivery(error)
        case .fallbacks(let versions): fallBack(toOneOf: versions)
        case .exited(let status, let isCausedByUser):
            lastStatus = status
            if case .running = phase { handleExit(status, isCausedByUser: isCausedByUser) }
        case .signalIgnored:
            if case .running = phase { restartAfterReload("is ignored under nohup by") }
        case .treeGone: phase = .idle
        case .checked(let passed): if case .running = phase { handleCheck(passed) }
        case .registered(let isRegistered):
            confirmedAt = isRegistered == wantsRegistration ? now : nil
        case .terminating(let signal): endSignal = signal
        case .tick: break
        case .application(let application):
            if application.retry != rolling?.application.retry { rejection = nil }
            if let failure = rolling?.update(application) { effects.append(.recall(failure)) }
        case .recalled(let recollection): rolling?.recollection = recollection
        case .written(let result): rolling?.finishWrite(result)
        }
    }

    private mutating func receive(_ new: Version) {
        var version: Version = new
        let isSameHistory: Bool = target.revision > 0 && target.revision <= new.revision
        if new.values != target.values {
            // No key shows the revision of a deletion, or of a step of a rollout.
            if isSameHistory, new.changedAt <= target.revision { version.changedAt = new.revision }
            rolling?.differedAt = isSameHistory ? target.revision : 0
            rejection = nil
            if let endSignal {
                effects.append(
                    .note(
                        "ignoring a change, because signal \(endSignal) has asked \(policy.name) to exit"
                    ))
            }
        } else if isSameHistory {
            version.changedAt = target.changedAt
        }
        if rejection?.isTransient == true { rejection = nil }
        (target, invalidity, seenRevision) = (version, nil, new.revision)
        if let rejection { effects.append(.failed(rejection.reason, revision: new.revision)) }
        guard version.values == current.values else { return }
        (current, isCached) = (version, false)
        if isProven { effects.append(.applied(revision: new.revision)) }
    }

    private mutating func finishDelivery(_ error: CommandFailure?) {
        guard case .delivering(let version, let isReload) = phase else { return }
        let isChange: Bool = version.values != current.values
        rolling?.granted = nil
        if let error {
            reject(version, error.text, good: isChange ? current : nil, isTransient: rolling == nil)
            guard isChange else { return end(error) }
            effects.append(.note("\(error.text); the program keeps its previous values"))
            phase = isReload ? .running : .idle
            return
        }
        if isChange {
            if isProven || previous == nil { previous = current }
            (current, origin, isProven) = (version, .change, false)
        }
        (phase, wasSignalled, failedChecks, isCached) = (.running, isReload, 0, false)
        readySince = isReload || !policy.hasCheck ? now : nil
        readyDeadline = readySince == nil && !isProven ? now + policy.readyTimeout : nil
    }

    private mutating func handleCheck(_ passed: Bool) {
        failedChecks = passed ? 0 : failedChecks + 1
        if passed {
            (readySince, readyDeadline) = (readySince ?? now, nil)
            // Only a check that ends after the minimum uptime shows that the program has not hung.
            if hasRun(for: policy.minimumUptime) { prove() }
        } else if failedChecks >= ProgramPolicy.failedCheckLimit, readySince.take() != nil {
            let reason: String = "\(policy.name) fails its readiness check"
            if isOnProbation { fail(reason) } else { effects.append(.note(reason)) }
        }
    }

    private mutating func handleExit(_ status: Int32, isCausedByUser: Bool) {
        if !isCausedByUser, wasSignalled, policy.reloadSignal == status - 128 {
            return restartAfterReload("has terminated")
        }
        // A program that ends successfully after its first start has done its work.
        let isDone: Bool = !isCausedByUser && status == ExitStatus.success && origin == .start
        if isDone { prove() }
        if isDone || isCausedByUser && isProven { cache() }
        if isCausedByUser || status == ExitStatus.success && !isOnProbation {
            return end(CommandFailure("", status: status))
        }
        let verb: String = status == ExitStatus.success ? "ended" : "failed"
        fail("\(policy.name) \(verb) with exit code \(status)", exitStatus: status)
    }

    private mutating func restartAfterReload(_ outcome: String) {
        let advice: String =
            hasAdvisedExec ? "" : ". If it is a script, it must start the server with exec"
        effects.append(
            .note("the reload signal \(outcome) \(policy.name); starting it again\(advice)"))
        hasAdvisedExec = true
        stop()
    }

    // MARK: - Failures

    private var isOnProbation: Bool { endSignal == nil && (!isProven || origin == .change) }

    private mutating func fail(_ reason: String, exitStatus: Int32? = nil) {
        reject(current, reason, good: origin == .change ? previous : nil)
        (phase, readySince, readyDeadline) = (
            .searching(reason: reason, exitStatus: exitStatus), nil, nil
        )
        guard isOnProbation else { return fallBack(toOneOf: []) }
        guard let previous, previous.values != current.values else {
            return effects.append(.findFallbacks)
        }
        fallBack(toOneOf: [previous])
    }

    /// - Parameter good: nil unless a change is to blame, which then stops for all instances.
    private mutating func reject(
        _ version: Version, _ reason: String, good: Version?, isTransient: Bool = false
    ) {
        effects.append(.failed(reason, revision: version.revision))
        if version.values == target.values { rejection = (reason, isTransient) }
        guard let good, let name = rolling?.name else { return }
        rolling?.unreported = Application.Failure(
            instance: name, reason: reason, revision: min(version.revision, seenRevision),
            goodRevision: good.revision)
    }

    private mutating func fallBack(toOneOf versions: [Version]) {
        guard case .searching(let reason, let exitStatus) = phase else { return }
        guard let fallback = versions.first(where: { $0.values != current.values }) else {
            if let exitStatus { return end(CommandFailure("", status: exitStatus)) }
            phase = .running
            return effects.append(.note("\(reason), and there are no previous values"))
        }
        effects.append(.note("\(reason); restarting it with the previous values"))
        stop()
        // A failure with these values ends kvctl, and their success needs no new report.
        (current, origin, isProven) = (fallback, .fallback, true)
        if fallback.values == target.values, rejection == nil {
            current = target
            effects.append(.applied(revision: target.revision))
        }
    }

    private mutating func end(_ result: CommandFailure) {
        phase = .ended
        effects.append(.exit(result))
    }

    // MARK: - Progress

    /// Whether there are newer values that nothing but the lack of a slot holds back.
    private var isChangeDue: Bool {
        guard target.values != current.values, rejection == nil, endSignal == nil else {
            return false
        }
        guard let rolling else { return true }
        return invalidity == nil && rolling.isInformed && rolling.failure(of: target) == nil
            && !rolling.hasLostSlots(during: target)
    }

    /// Also asks to be woken at that time.
    private mutating func hasPassed(_ time: Duration?) -> Bool {
        guard let time else { return false }
        if time > now { wakeAt = min(wakeAt ?? time, time) }
        return time <= now
    }

    private mutating func hasRun(for uptime: Duration) -> Bool {
        hasPassed(readySince.map { $0 + uptime })
    }

    private mutating func startNext() {
        guard endSignal == nil else { return end(CommandFailure("", status: lastStatus)) }
        if awaitsApplication {
            guard let rolling, rolling.isInformed else { return }
            (awaitsApplication, current) = (false, target)
            if let failure = rolling.failure(of: target) {
                let good: Version? = rolling.recollection?.good.first
                (current, notedFailure) = (good ?? target, failure)
                effects.append(
                    .note(
                        "a change has stopped (\(failure.summary)); starting with "
                            + (good == nil
                                ? "it, because the last good values are gone"
                                : "the last good values")))
            }
        }
        let next: Version = isChangeDue ? target : current
        if isChangeDue { rolling?.holdsSlot = true }
        phase = .delivering(next, isReload: false)
        effects.append(.start(next.values))
    }

    private mutating func supervise() {
        if !policy.hasCheck, hasRun(for: policy.minimumUptime) { prove() }
        if isProven, hasRun(for: policy.minimumUptime > .zero ? .zero : ProgramPolicy.cacheUptime) {
            cache()
        }
        if isProven, origin == .change, rolling?.isSpreading != true { origin = .settledChange }
        guard isChangeDue else {
            if hasPassed(readyDeadline) {
                fail("\(policy.name) was not ready within --ready-timeout")
            }
            return
        }
        // An unready program has no requests to lose, and may not react to a signal.
        if readySince != nil {
            guard rolling == nil || rolling?.granted == target.values else { return }
            if policy.reloadSignal != nil {
                phase = .delivering(target, isReload: true)
                return effects.append(.reload(target.values))
            }
            guard
                !policy.registers
                    || !wantsRegistration && hasPassed(confirmedAt.map { $0 + policy.drain })
            else { return }
        }
        let isAlone: Bool = rolling?.others.isEmpty == true
        effects.append(
            .note(
                "restarting \(policy.name) for revision \(target.changedAt)"
                    + (isAlone ? "; it is the only instance, so the application has downtime" : ""))
        )
        rolling?.holdsSlot = true
        stop()
    }

    private mutating func stop() {
        phase = .stopping(
            isStuck: policy.hasCheck && isOnProbation && (readySince == nil || failedChecks > 0))
        readySince = nil
        effects.append(.stop)
    }

    private mutating func prove() {
        guard !isProven else { return }
        isProven = true
        if current.values == target.values { rejection = nil }
        if invalidity == nil { effects.append(.applied(revision: current.revision)) }
    }

    private mutating func cache() {
        if !isCached { effects.append(.cache(current.values)) }
        isCached = true
    }

    // MARK: - Rolling changes

    /// Brings the registration, the slot and the published status in line with the program.
    private mutating func coordinate() {
        guard var shared = rolling else { return }
        switch phase {
        case .idle, .running, .stopping: break
        case .delivering, .searching, .ended: return
        }
        let isReady: Bool = readySince != nil && endSignal == nil
        let isGranted: Bool = isChangeDue && shared.granted == target.values
        let keepsTurn: Bool =
            isGranted || isChangeDue && shared.holdsSlot && shared.mayClaim(for: target)
        let registers: Bool = isReady && !isGranted && (wantsRegistration || !keepsTurn)
        if policy.registers, registers != wantsRegistration {
            (wantsRegistration, confirmedAt) = (registers, nil)
            effects.append(.register(registers))
        }
        let isAvailable: Bool =
            isReady && (!policy.registers || wantsRegistration && confirmedAt != nil)
        if !isGranted { shared.granted = nil }
        if isAvailable, !keepsTurn, isProven || isChangeDue { shared.holdsSlot = false }

        let failure: Application.Failure? = shared.failure(of: target)
        let isBehind: Bool = target.values != current.values
        if let failure, isBehind, rejection == nil, failure != notedFailure {
            notedFailure = failure
            effects.append(
                .note("a change has stopped (\(failure.summary)); the program keeps its values"))
        }
        let isStopped: Bool = invalidity != nil || rejection != nil || isBehind && failure != nil
        let health: Application.Instance.State =
            !isProven ? .starting : isAvailable ? .ready : .unready
        let status: Application.Instance = Application.Instance(
            name: shared.name,
            state: shared.holdsSlot
                ? .updating : isStopped ? .stopped : isBehind ? .waiting : health,
            available: isAvailable, revision: current.changedAt,
            probe: seenRevision >= shared.application.probe ? shared.application.probe : 0,
            reason: invalidity ?? rejection?.reason ?? failure?.summary)
        if let write = shared.write(
            status, current: current, target: target, wantsSlot: isChangeDue && isReady)
        {
            effects.append(.write(write))
        }
        rolling = shared
    }
}
