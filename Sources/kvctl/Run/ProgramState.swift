import ClientCommand

/// Decides how `kvctl run` keeps a program running with the latest values that work. It is pure:
/// `ProgramRunner` supplies the events and the time, and executes the effects.
struct ProgramState<Values: ProgramValues> {
    typealias Version = ProgramVersion<Values>

    enum Event: Sendable {
        /// `changedAt` is the revision of the newest key.
        case values(Version)
        case invalid(String, revision: Int64)
        /// Answers `validate`, `start` and `reload`, before any other event.
        case done(CommandFailure?)
        case exited(Int32, isCausedByUser: Bool)
        /// Follows `done` if the reload signal cannot reach the program.
        case signalIgnored
        case treeGone(exitStatus: Int32)
        case checked(passed: Bool)
        /// A signal has asked the program to exit.
        case terminating(signal: Int32)
        case tick
        case rolling(RollingState<Values>.Event)
    }

    enum Effect {
        case validate(Values)
        case start(Values, validates: Bool)
        case reload(Values)
        /// `treeGone` follows.
        case stop
        /// Shortens the grace period of a stop to `stuckGrace`.
        case hurry
        case register(Bool)
        case recall(Application.Failure)
        case write(Application.Write)
        case applied(revision: Int64)
        case failed(String, revision: Int64)
        case cache(Values)
        case note(String, isRoutine: Bool = false)
        case exit(CommandFailure)
    }

    private enum Phase {
        case idle, launching
        case running(Run)
        case validating(Run)
        case reloading(Run)
        case stopping(stuckWith: Values?)
        case ended
    }

    /// A program since its last start or reload.
    private struct Run {
        /// Nil once it has been ready, or its time is up.
        var startingSince: Duration?
        var readySince: Duration?
        var failedChecks: Int = 0
        var wasReloaded: Bool = false
        var isCached: Bool = false
    }

    /// How the program came to its values. With the last two, it has run for the minimum uptime.
    private enum Standing { case first, fallback, change, spreading, settled }

    private let policy: ProgramPolicy
    private(set) var rolling: RollingState<Values>?
    /// When to send `tick`.
    private(set) var wakeAt: Duration?
    /// Whether the program has a change and is not ready with it, so that leaving loses the turn.
    private(set) var losesTurn: Bool = false
    private var now: Duration = .zero
    private var effects: [Effect] = []

    private var phase: Phase = .idle
    /// The values that the program has, or starts with unless it may take newer ones.
    private var current: Version
    private var standing: Standing = .first
    /// What to try if `current` fails, in order.
    private var fallbacks: [Version]
    private var target: ProgramTarget<Values>
    private var endSignal: Int32?
    private var hasAdvisedExec: Bool = false

    /// - Parameter versions: the values to start with, and their fallbacks.
    init(
        _ policy: ProgramPolicy, versions: [Version], newest: Version?,
        rolling: RollingState<Values>?
    ) {
        (self.policy, self.rolling) = (policy, rolling)
        (current, fallbacks) = (versions[0], Array(versions.dropFirst()))
        target = ProgramTarget(newest ?? current, after: current)
        if !isBehind { current = target.version }
    }

    mutating func step(_ event: Event, at time: Duration) -> [Effect] {
        (now, effects, wakeAt) = (time, [], nil)
        handle(event)
        switch phase {
        case .idle: launch()
        case .running(let run): supervise(run)
        case .stopping(let stuck?) where stuck != target.values:
            enter(.stopping(stuckWith: nil), .hurry)
        default: break
        }
        coordinate()
        precondition(!isChange || !fallbacks.isEmpty, "a change must have a way back")
        return effects
    }

    private mutating func enter(_ next: Phase, _ effect: Effect) {
        phase = next
        effects.append(effect)
    }

    private mutating func note(_ text: String, isRoutine: Bool = false) {
        effects.append(.note(text, isRoutine: isRoutine))
    }

    private var isBehind: Bool { current.values != target.values }
    private var isChange: Bool { standing == .change || standing == .spreading }
    private var isProven: Bool { standing == .spreading || standing == .settled }
    private var isOnProbation: Bool { endSignal == nil && standing != .settled }

    // MARK: - Events

    private mutating func handle(_ event: Event) {
        switch (event, phase) {
        case (.terminating(let signal), _): endSignal = signal
        case (.done(nil), .launching):
            phase = .running(
                policy.checksReadiness ? Run(startingSince: now) : Run(readySince: now))
        case (.done(let error?), .launching): fail(error.text, orExit: error)
        case (.done(nil), .validating(let run)): (phase, target.isValidated) = (.running(run), true)
        case (.done(nil), .reloading):
            adoptTarget()
            phase = .running(Run(readySince: now, wasReloaded: true))
        case (.done(let error?), .validating(let run)), (.done(let error?), .reloading(let run)):
            phase = .running(run)
            // The signal may have ended the check.
            guard endSignal == nil else { return }
            reject(target.version, error.text, good: current, isTransient: rolling == nil)
            note("\(error.text); the program keeps its previous values")
        case (.treeGone(let status), .stopping):
            phase = .idle
            if endSignal != nil { enter(.ended, .exit(CommandFailure("", status: status))) }
        case (.done, _), (.treeGone, _), (_, .launching), (_, .validating), (_, .reloading):
            preconditionFailure("an effect and its answer are out of order")
        case (.values(let version), _): receive(version)
        case (.invalid(let reason, let revision), _):
            if reason != target.invalidity?.reason {
                note("\(reason); the program keeps its previous values")
            }
            target.invalidity = (reason, revision)
            effects.append(.failed(reason, revision: revision))
        case (.exited(let status, let isCausedByUser), .running(let run)):
            handleExit(of: run, status, isCausedByUser: isCausedByUser)
        case (.signalIgnored, .running): restartAfterReload("is ignored under nohup by")
        case (.checked(let passed), .running(let run)): handleCheck(of: run, passed)
        case (.rolling(let event), _):
            let retry: Int64? = rolling?.application.retry
            effects += rolling?.handle(event, at: now) ?? []
            if retry != rolling?.application.retry { target.rejection = nil }
        case (.exited, _), (.signalIgnored, _), (.checked, _), (.tick, _): break
        }
    }

    private mutating func receive(_ new: Version) {
        if let endSignal, new.values != target.values {
            note("ignoring a change, because signal \(endSignal) has asked \(policy.name) to exit")
        }
        target.update(new)
        if let reason = target.objection { effects.append(.failed(reason, revision: new.revision)) }
        guard !isBehind else { return }
        current = target.version
        if isProven { effects.append(.applied(revision: new.revision)) }
        guard case .running(var run) = phase else { return }
        run.isCached = false
        phase = .running(run)
    }

    private mutating func handleCheck(of earlier: Run, _ passed: Bool) {
        var run: Run = earlier
        run.failedChecks = passed ? 0 : run.failedChecks + 1
        if passed { (run.startingSince, run.readySince) = (nil, run.readySince ?? now) }
        let isLost: Bool =
            run.failedChecks >= ProgramPolicy.failedCheckLimit && run.readySince.take() != nil
        phase = .running(run)
        if passed || endSignal == nil { losesTurn = !passed && standing == .change }
        // Only a check that ends after the minimum uptime shows that the program has not hung.
        if passed, hasPassed(policy.minimumUptime, since: run.readySince) { prove() }
        guard isLost else { return }
        let reason: String = "\(policy.name) fails its readiness check"
        if isOnProbation { fail(reason) } else { note(reason) }
    }

    private mutating func handleExit(of run: Run, _ status: Int32, isCausedByUser: Bool) {
        if !isCausedByUser, run.wasReloaded, policy.reloadSignal == status - 128 {
            return restartAfterReload("has terminated")
        }
        let result: CommandFailure = CommandFailure("", status: status)
        // A program that ends successfully has done its work, unless a change has made it end.
        guard isCausedByUser || status == ExitStatus.success && !isChange else {
            let verb: String = status == ExitStatus.success ? "ended" : "failed"
            return fail("\(policy.name) \(verb) with exit code \(status)", orExit: result)
        }
        if !isCausedByUser { prove() }
        if isProven, !run.isCached { effects.append(.cache(current.values)) }
        enter(.ended, .exit(result))
    }

    private mutating func restartAfterReload(_ outcome: String) {
        let advice: String =
            hasAdvisedExec ? "" : ". If it is a script, it must start the server with exec"
        note("the reload signal \(outcome) \(policy.name); starting it again\(advice)")
        hasAdvisedExec = true
        stop()
    }

    // MARK: - Failures

    /// - Parameter result: ends kvctl if nothing is left to try; nil if the program still runs.
    private mutating func fail(_ reason: String, orExit result: CommandFailure? = nil) {
        if isChange || !isBehind {
            let isTransient: Bool = if case .launching = phase { rolling == nil } else { false }
            reject(current, reason, good: isChange ? fallbacks[0] : nil, isTransient: isTransient)
        }
        let others: [Version] = fallbacks.filter { $0.values != current.values }
        if isOnProbation, standing == .first, isBehind, target.objection == nil {
            // New code or a rotated secret may need them.
            note("\(reason); trying the newest values")
            stop()
            (current, fallbacks) = (target.version, others)
        } else if isOnProbation, !others.isEmpty {
            note("\(reason); restarting it with the previous values")
            stop()
            fallbacks = others
            fallBack()
        } else if let result {
            enter(.ended, .exit(result))
        } else {
            enter(.running(Run()), .note("\(reason), and there are no previous values"))
        }
    }

    /// - Parameter good: nil unless a change is to blame, which then stops for all instances.
    private mutating func reject(
        _ version: Version, _ reason: String, good: Version?, isTransient: Bool
    ) {
        effects.append(.failed(reason, revision: version.revision))
        if version.values == target.values { target.rejection = (reason, isTransient) }
        if let good { rolling?.report(reason, of: version, good: good, target) }
    }

    private mutating func fallBack() {
        (current, standing, losesTurn) = (fallbacks.removeFirst(), .fallback, false)
        if !isBehind { current = target.version }
    }

    // MARK: - Progress

    /// Whether there are newer values that nothing but the lack of a turn holds back.
    private var isChangeDue: Bool {
        isBehind && target.objection == nil && endSignal == nil && rolling?.allows(target) != false
    }

    private var mayChange: Bool { isChangeDue && rolling?.hasTurn(for: target) != false }

    /// Also asks to be woken at that time.
    private mutating func hasPassed(_ span: Duration, since start: Duration?) -> Bool {
        guard let time = start.map({ $0 + span }) else { return false }
        if time > now { wakeAt = min(wakeAt ?? time, time) }
        return time <= now
    }

    private mutating func adoptTarget() {
        precondition(isBehind && rolling?.hasTurn(for: target) != false, "a change needs a turn")
        // A reload proves nothing about a start, so the last values that started stay.
        if standing != .change { fallbacks = [current] + fallbacks.suffix(1) }
        (current, standing, losesTurn) = (target.version, .change, policy.checksReadiness)
    }

    private mutating func launch() {
        let validates: Bool = mayChange ? !target.isValidated : standing == .first
        if mayChange { adoptTarget() }
        enter(.launching, .start(current.values, validates: validates))
    }

    private mutating func supervise(_ earlier: Run) {
        var run: Run = earlier
        if !policy.checksReadiness, hasPassed(policy.minimumUptime, since: run.readySince) {
            prove()
        }
        if standing == .spreading, rolling?.isSpreading != true { standing = .settled }
        if standing == .settled, !run.wasReloaded { fallbacks = [] }
        let uptime: Duration = policy.minimumUptime > .zero ? .zero : ProgramPolicy.cacheUptime
        if isProven, !run.isCached, hasPassed(uptime, since: run.readySince) {
            run.isCached = true
            enter(.running(run), .cache(current.values))
        }
        if isChangeDue, run.readySince ?? run.startingSince == nil {
            rolling?.seizeTurn(for: target)
        }
        guard mayChange else {
            guard hasPassed(policy.readyTimeout, since: run.startingSince) else { return }
            return fail("\(policy.name) was not ready within --ready-timeout")
        }
        guard target.isValidated else { return enter(.validating(run), .validate(target.values)) }
        // An unready program has no requests to lose, and may not react to a signal.
        if run.readySince != nil {
            if policy.reloadSignal != nil { return enter(.reloading(run), .reload(target.values)) }
            if policy.registers, !hasPassed(policy.drain, since: rolling?.withdrawnAt) { return }
        }
        let isAlone: Bool = rolling?.others.isEmpty == true
        note(
            "restarting \(policy.name) for revision \(target.version.changedAt)"
                + (isAlone ? "; it is the only instance, so the application has downtime" : ""),
            isRoutine: true)
        stop()
        // If the change is withdrawn meanwhile, the program must not return to unproven values.
        if standing == .change { fallBack() }
    }

    private mutating func stop() {
        guard case .running(let run) = phase else { return phase = .idle }
        let isStuck: Bool = isOnProbation && (run.readySince == nil || run.failedChecks > 0)
        enter(.stopping(stuckWith: isStuck ? current.values : nil), .stop)
    }

    private mutating func prove() {
        guard !isProven else { return }
        standing = standing == .change ? .spreading : .settled
        guard !isBehind else { return }
        target.rejection = nil
        if target.invalidity == nil { effects.append(.applied(revision: current.revision)) }
    }

    private mutating func coordinate() {
        var run: Run = Run()
        switch phase {
        case .running(let running): run = running
        case .stopping: break
        default: return
        }
        // A new instance first gets the time to become ready with the proven version.
        let isPatient: Bool =
            standing == .first && target.rejection == nil && run.startingSince != nil
            && !hasPassed(ProgramPolicy.startupPatience, since: run.startingSince)
        let program: RollingState<Values>.Program = .init(
            current: current, good: standing == .change ? fallbacks[0] : current, target: target,
            wantsTurn: isChangeDue && !isPatient,
            isReady: run.readySince != nil && endSignal == nil,
            isProven: isProven, isOnTrial: standing == .change, registers: policy.registers)
        effects += rolling?.coordinate(program) ?? []
    }
}
