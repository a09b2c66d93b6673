/// Decides how `kvctl run` keeps a program running with the latest values that work. It is pure:
/// `ProgramRunner` supplies the events and the time, and executes the effects.
///
/// Invariants:
/// - A program that runs a change has values to fall back to.
/// - In an application, it takes a change only in its turn, or as a last resort.
/// - Only a program that was healthy before a change reports a failure of that change.
package struct ProgramState<Values: ProgramValues> {
    package typealias Version = ProgramVersion<Values>
    private typealias Run = ProgramRun

    package enum Event: Sendable {
        /// `changedAt` is the revision of the newest key.
        case values(Version)
        case invalid(String, revision: Int64)
        /// Answers `validate`, `start` and `reload`, before any other event.
        case done(ProgramExit?)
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

    package enum Effect {
        case validate(Values)
        case start(Values, validates: Bool)
        case reload(Values)
        /// `treeGone` follows.
        case stop
        /// Shortens the grace period of a stop to `stuckGrace`.
        case hurry
        case register(Bool)
        /// Reads the values again, although no change is known.
        case reread
        case recall(Application.Failure)
        case write(Application.Write)
        case applied(revision: Int64)
        case failed(String, revision: Int64)
        case cache(Values)
        case note(String, isRoutine: Bool = false)
        case exit(ProgramExit)
    }

    private enum Phase {
        case idle, launching
        case running(Run)
        case validating(Run)
        case reloading(Run)
        case stopping(stuckWith: Values?)
        case ended
    }

    /// How the program came to its values.
    private enum Standing {
        /// kvctl has started with them.
        case first
        /// They are known to work: the program had them before a failed change, or it is unhealthy
        /// and the other instances have proven them.
        case fallback
        /// They are on trial, until the program has been ready for the minimum uptime.
        case change
        /// They have passed that trial, and other instances still wait for them.
        case spreading
        /// A failure from now on is the program's own.
        case settled
    }

    /// The part that the program plays in its latest change.
    private enum Role {
        /// It was healthy before, so its failure is a verdict on the values.
        case judge
        /// It was unhealthy, and follows the verdict of the others.
        case follower
        /// It has not become ready with the proven values, and tries the newest ones despite any
        /// verdict.
        case lastResort
    }

    private let policy: ProgramPolicy
    package private(set) var rolling: RollingState<Values>?
    /// Whether the program has a change and is not ready with it, so that leaving loses the turn.
    package private(set) var losesTurn: Bool = false
    private var now: Duration = .zero
    private var effects: [Effect] = []

    private var phase: Phase = .idle
    /// The values that the program has, or starts with unless it may take newer ones.
    private var current: Version
    private var standing: Standing = .first
    /// What to try if `current` fails, in order.
    private var fallbacks: [Version]
    private var target: ProgramTarget<Values>
    /// False until the program is first ready, and after it has become unready without a change to
    /// blame. It may then fail with any values.
    private var isHealthy: Bool
    private var role: Role = .follower
    private var endSignal: Int32?
    private var hasAdvisedExec: Bool = false

    /// - Parameter versions: the values to start with, and their fallbacks.
    package init(
        _ policy: ProgramPolicy, versions: [Version], newest: Version?,
        rolling: RollingState<Values>?
    ) {
        self.policy = policy
        self.rolling = rolling
        current = versions[0]
        fallbacks = Array(versions.dropFirst())
        target = ProgramTarget(newest ?? current, after: current)
        isHealthy = !policy.checksReadiness
        if !isBehind { current = target.version }
    }

    package mutating func step(_ event: Event, at time: Duration) -> [Effect] {
        now = time
        effects = []
        handle(event)
        switch phase {
        case .idle: launch()
        case .running(let run): supervise(run)
        case .stopping(let stuck?) where stuck != target.values:
            enter(.stopping(stuckWith: nil), .hurry)
        case .launching, .validating, .reloading, .stopping, .ended: break
        }
        coordinate()
        precondition(!isChange || !fallbacks.isEmpty, "a change must have a way back")
        precondition(isHealthy || policy.checksReadiness, "only a check shows ill health")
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
    /// Whether a failure makes kvctl try other values.
    private var isOnProbation: Bool { endSignal == nil && standing != .settled }
    /// The values before the change that is on trial, or else the current ones.
    private var good: Version { standing == .change ? fallbacks[0] : current }

    // MARK: - Deadlines

    /// When to send `tick`.
    package var wakeAt: Duration? {
        guard case .running(let run) = phase else { return nil }
        let deadlines: [Duration?] = [
            endOfMinimumUptime(run), timeToCache(run), endOfPatience(run), endOfStartup(run),
            endOfDrain,
        ]
        return deadlines.compactMap(\.self).filter { $0 > now }.min()
    }

    private func hasPassed(_ deadline: Duration?) -> Bool { deadline.map { $0 <= now } ?? false }

    private func endOfMinimumUptime(_ run: Run) -> Duration? {
        run.readySince.map { $0 + policy.minimumUptime }
    }

    private func timeToCache(_ run: Run) -> Duration? {
        run.readySince.map { policy.minimumUptime > .zero ? $0 : $0 + ProgramPolicy.cacheUptime }
    }

    private func endOfPatience(_ run: Run) -> Duration? {
        run.startingSince.map { $0 + ProgramPolicy.startupPatience }
    }

    private func endOfStartup(_ run: Run) -> Duration? {
        run.startingSince.map { $0 + policy.readyTimeout }
    }

    private var endOfDrain: Duration? { rolling?.withdrawnAt.map { $0 + policy.drain } }

    // MARK: - Events

    private mutating func handle(_ event: Event) {
        switch (event, phase) {
        case (.terminating(let signal), _): endSignal = signal
        case (.done(nil), .launching):
            phase = .running(
                policy.checksReadiness ? Run(startingSince: now) : Run(readySince: now))
        case (.done(let error?), .launching): fail(error.text, orExit: error)
        case (.done(nil), .validating(let run)):
            phase = .running(run)
            target.isValidated = true
        case (.done(nil), .reloading):
            adoptTarget()
            phase = .running(Run(readySince: now, wasReloaded: true))
        case (.done(let error?), .validating(let run)), (.done(let error?), .reloading(let run)):
            phase = .running(run)
            // The signal may have ended the check.
            if endSignal == nil { rejectUndelivered(error.text) }
        case (.treeGone(let status), .stopping):
            phase = .idle
            if endSignal != nil { enter(.ended, .exit(ProgramExit(status: status))) }
        case (.done, _), (.treeGone, _), (_, .launching), (_, .validating), (_, .reloading):
            preconditionFailure("an effect and its answer are out of order")
        case (.values(let version), _): receive(version)
        case (.invalid(let reason, let revision), _): receiveInvalid(reason, at: revision)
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
        if let rejection = target.rejection, rejection.end != .recovery {
            effects.append(.failed(rejection.reason, revision: new.revision))
        }
        guard !isBehind else { return }
        current = target.version
        if isProven { effects.append(.applied(revision: new.revision)) }
        guard case .running(var run) = phase else { return }
        run.isCached = false
        phase = .running(run)
    }

    private mutating func receiveInvalid(_ reason: String, at revision: Int64) {
        if reason != target.invalidity?.reason {
            note("\(reason); the program keeps its previous values")
        }
        target.invalidity = (reason, revision)
        effects.append(.failed(reason, revision: revision))
    }

    private mutating func handleCheck(of earlier: Run, _ passed: Bool) {
        var run: Run = earlier
        run.recordCheck(passed: passed, at: now)
        phase = .running(run)
        // A program that was asked to exit fails its checks for that reason.
        if passed || endSignal == nil { losesTurn = !passed && standing == .change }
        if passed {
            // Only a check that ends after the minimum uptime shows that the program has not hung.
            let hasLasted: Bool = hasPassed(endOfMinimumUptime(run))
            if hasLasted || standing == .first { becomeHealthy() }
            if hasLasted { prove() }
        } else if earlier.isReady, !run.isReady {
            let reason: String = "\(policy.name) fails its readiness check"
            guard !isOnProbation else { return failWhileRunning(reason) }
            becomeUnhealthy()
            note(reason)
        }
    }

    private mutating func handleExit(of run: Run, _ status: Int32, isCausedByUser: Bool) {
        if !isCausedByUser, run.wasReloaded, policy.reloadSignal == status - 128 {
            return restartAfterReload("has terminated")
        }
        let result = ProgramExit(status: status)
        // A program that ends successfully has done its work, unless a change has made it end.
        guard isCausedByUser || status == 0 && !isChange else {
            let verb: String = status == 0 ? "ended" : "failed"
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

    // MARK: - Health

    private mutating func becomeHealthy() {
        isHealthy = true
        target.endRejection(at: .recovery)
    }

    private mutating func becomeUnhealthy() {
        if policy.checksReadiness, endSignal == nil { isHealthy = false }
    }

    /// Whether a failure now would be a verdict on the program's values.
    private var isJudging: Bool { isChange && role == .judge }

    // MARK: - Failures

    /// The program is unready. If its values work elsewhere, older ones would not help.
    private mutating func failWhileRunning(_ reason: String) {
        guard !isJudging, !isBehind,
            rolling?.worksElsewhere(target, since: fallbacks.first ?? current) == true
        else { return fail(reason) }
        becomeUnhealthy()
        enter(.running(Run()), .note("\(reason); it keeps its values, which other instances run"))
    }

    /// Tries the next values.
    ///
    /// - Parameter result: ends kvctl if nothing is left to try; nil if the program still runs.
    private mutating func fail(_ reason: String, orExit result: ProgramExit? = nil) {
        rejectCurrent(reason)
        if !isJudging { becomeUnhealthy() }
        let others: [Version] = fallbacks.filter { $0.values != current.values }
        if isOnProbation, standing == .first, isBehind, target.objection == nil {
            // New code or a rotated secret may need them.
            note("\(reason); trying the newest values")
            stop()
            fallbacks = others
            tryNewestValues(mayReturn: result == nil)
        } else if isOnProbation, !others.isEmpty {
            note("\(reason); restarting it with the previous values")
            stop()
            fallbacks = others
            fallBack()
        } else if let result {
            enter(.ended, .exit(result))
        } else {
            enter(.running(Run()), .note("\(reason), and there are no previous values"))
            // The old values are no better, and it may never recover without the new ones.
            target.endRejection(at: .recovery)
        }
    }

    /// - Parameter mayReturn: whether the program at least runs with its current values. It may
    ///   then be unready for a reason of its own, and must not stay with worse ones.
    private mutating func tryNewestValues(mayReturn: Bool) {
        if mayReturn {
            fallbacks.insert(current, at: 0)
            standing = .change
            role = .lastResort
        }
        current = target.version
    }

    /// Without an application, nobody would ask for a retry after a failed delivery.
    private var endOfDeliveryFailure: ProgramTarget<Values>.Rejection.End {
        rolling == nil ? .nextRead : .retry
    }

    /// The program has failed with its values.
    private mutating func rejectCurrent(_ reason: String) {
        guard isChange || !isBehind else { return }
        guard !isChange || isJudging else { return reject(current, reason, until: .recovery) }
        let hasStarted: Bool = if case .launching = phase { false } else { true }
        reject(current, reason, until: hasStarted ? .retry : endOfDeliveryFailure)
        if isJudging { rolling?.report(reason, of: current, good: fallbacks[0], target) }
    }

    /// The newest values have failed `--check`, or cannot be written.
    private mutating func rejectUndelivered(_ reason: String) {
        reject(target.version, reason, until: isHealthy ? endOfDeliveryFailure : .recovery)
        if isHealthy { rolling?.report(reason, of: target.version, good: current, target) }
        note("\(reason); the program keeps its previous values")
    }

    private mutating func reject(
        _ version: Version, _ reason: String, until end: ProgramTarget<Values>.Rejection.End
    ) {
        // A subscriber's report would stop a canary rollout.
        if end != .recovery { effects.append(.failed(reason, revision: version.revision)) }
        if version.values == target.values { target.rejection = .init(reason: reason, end: end) }
    }

    private mutating func fallBack() {
        current = fallbacks.removeFirst()
        standing = .fallback
        losesTurn = false
        if !isBehind { current = target.version }
    }

    // MARK: - Progress

    /// Whether there are newer values that nothing but the lack of a turn holds back.
    private var isChangeDue: Bool {
        isBehind && target.objection == nil && endSignal == nil && rolling?.allows(target) != false
    }

    private var mayChange: Bool { isChangeDue && rolling?.hasTurn(for: target) != false }

    /// A new instance first gets the time to become ready with the proven version. A slow one is
    /// not given values that a healthy instance is still judging.
    private func isPatient(_ run: Run) -> Bool {
        guard standing == .first, run.startingSince != nil else { return false }
        return !hasPassed(endOfPatience(run))
            || rolling?.awaitsFirstInstance(target, since: good) == true
    }

    private mutating func adoptTarget() {
        precondition(isBehind && rolling?.hasTurn(for: target) != false, "a change needs a turn")
        // A reload proves nothing about a start, so the last values that started stay.
        if standing != .change { fallbacks = [current] + fallbacks.suffix(1) }
        current = target.version
        standing = .change
        role = isHealthy ? .judge : .follower
        losesTurn = policy.checksReadiness
    }

    private mutating func launch() {
        let isUnchecked: Bool = standing == .first || standing == .change && role == .lastResort
        let validates: Bool = mayChange ? !target.isValidated : isUnchecked
        if mayChange { adoptTarget() }
        enter(.launching, .start(current.values, validates: validates))
    }

    private mutating func supervise(_ earlier: Run) {
        advanceStanding(earlier)
        let run: Run = cacheIfDue(earlier)
        let hasNothingToLose: Bool = !isHealthy && !run.isReady
        if isChangeDue, hasNothingToLose, !isPatient(run) { rolling?.seizeTurn(for: target) }
        if mayChange {
            applyChange(to: run)
        } else if hasNothingToLose, let failure = failureOfOwnChange {
            fail("a change has stopped (\(failure.summary))")
        } else if hasPassed(endOfStartup(run)) {
            failWhileRunning("\(policy.name) was not ready within --ready-timeout")
        }
    }

    /// Another instance's verdict on the values that are on trial here.
    private var failureOfOwnChange: Application.Failure? {
        guard standing == .change, role != .lastResort, !isBehind, endSignal == nil,
            fallbacks.contains(where: { $0.values != current.values })
        else { return nil }
        return rolling?.failure(of: target)
    }

    /// Whether the healthy instances have finished the change that is on trial here.
    private var isProvenElsewhere: Bool {
        guard standing == .change, !isJudging, !isBehind, let rolling else { return false }
        return rolling.allows(target) && !rolling.isSpreading
            && rolling.worksElsewhere(target, since: good)
    }

    private mutating func advanceStanding(_ run: Run) {
        // Otherwise the next bad change would take it back to values older than the proven ones.
        if isProvenElsewhere {
            standing = .fallback
            fallbacks = []
            losesTurn = false
        }
        if !policy.checksReadiness, hasPassed(endOfMinimumUptime(run)) { prove() }
        if standing == .spreading, rolling?.isSpreading != true { standing = .settled }
        if standing == .settled, !run.wasReloaded { fallbacks = [] }
    }

    private mutating func cacheIfDue(_ earlier: Run) -> Run {
        guard isProven, !earlier.isCached, hasPassed(timeToCache(earlier)) else { return earlier }
        var run: Run = earlier
        run.isCached = true
        enter(.running(run), .cache(current.values))
        return run
    }

    /// Takes the next step: the check, the drain, and then the reload or the restart.
    private mutating func applyChange(to run: Run) {
        // It has begun to fail just before the change.
        if run.isReady, run.failedChecks > 0, !isChange { becomeUnhealthy() }
        guard target.isValidated else { return enter(.validating(run), .validate(target.values)) }
        // An unready program has no requests to lose, and may not react to a signal.
        if run.isReady {
            if policy.reloadSignal != nil { return enter(.reloading(run), .reload(target.values)) }
            if policy.registers, !hasPassed(endOfDrain) { return }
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
        guard case .running(let run) = phase else {
            phase = .idle
            return
        }
        let isStuck: Bool = isOnProbation && (!run.isReady || run.failedChecks > 0)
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
        let run: Run
        switch phase {
        case .running(let running): run = running
        case .stopping: run = Run()
        // These last only until the next event.
        case .idle, .launching, .validating, .reloading, .ended: return
        }
        let program = RollingState<Values>.Program(
            current: current, good: good, target: target, wantsTurn: isChangeDue && !isPatient(run),
            isReady: run.isReady && endSignal == nil, isProven: isProven,
            isOnTrial: standing == .change, isHealthy: isHealthy, registers: policy.registers)
        effects += rolling?.coordinate(program) ?? []
    }
}
