/// Decides how `kvctl run` keeps a program running with the latest values that work. It is pure:
/// `ProgramRunner` supplies the events and the time, and executes the effects.
///
/// New values first pass `--check`, so that invalid ones never stop a working program. The program
/// is then reloaded, or drained and restarted. The values are on trial until it has been ready for
/// the minimum uptime. If it fails before that, it restarts with its previous values, and the
/// failed ones are set aside so that it does not take them again at once. Values reach the cache
/// file only after that uptime, so a start without the store does not use untested ones.
///
/// With `--app`, `RollingState` decides when a healthy program may take a change. Only a failure in
/// such a turn stops the change for the others, because an unready program may fail with any
/// values.
///
/// Invariants:
/// - A program that runs a change has values to fall back to.
/// - A ready program is healthy, and a healthy one leaves values that work only in its turn.
///
/// The numbered rules are those of `docs/internals/rolling-changes.md`.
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
        /// The result of a readiness check; nil if it has passed.
        case checked(problem: String?, hasResponded: Bool)
        /// The result of a liveness check; nil if it has passed.
        case checkedLiveness(problem: String?)
        /// A signal has asked the program to exit.
        case terminating(signal: Int32)
        /// The drain of a terminating instance is over. Its program may take much longer to exit.
        case drained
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
        case recall(Application.Failure)
        /// Reads the values at these revisions; `RollingState.Event.proven` follows.
        case readProven([Application.Prefix: Application.Proven])
        case write(Application.Write)
        /// Leaves the application. No write follows.
        case leave
        case applied(revision: Int64)
        case failed(String, revision: Int64)
        case cache(Values)
        case note(String, isRoutine: Bool = false)
        case exit(ProgramExit)
    }

    private enum Phase {
        case idle, launching
        case running(Run)
        case validating(Run, Version)
        case reloading(Run, Version)
        case stopping(stuckWith: Values?)
        case ended
    }

    /// How the program came to its values.
    private enum Origin {
        /// kvctl has started with them.
        case start
        /// It has taken a change in its turn, so its failure is a verdict.
        case turn
        /// It has taken a change while it was not ready, so it may fail with any values.
        case attempt
        /// They have worked before, here or elsewhere.
        case known
    }

    private let policy: ProgramPolicy
    /// Nil without `--app`: the program then takes each change without a turn.
    package private(set) var rolling: RollingState<Values>?
    /// Whether the program has a change and is not ready with it.
    private var isUnreadyOnTrial: Bool = false
    package private(set) var probes = ProgramProbes()
    private var now: Duration = .zero
    private var effects: [Effect] = []

    private var phase: Phase = .idle
    /// The values that the program has, or starts with unless it may take newer ones.
    private var current: Version
    private var origin: Origin = .start
    /// Whether the program has been ready for the minimum uptime with `current`.
    private var hasStayedReady: Bool = false
    /// What to try if `current` fails, in order.
    private var fallbacks: [Version]
    private var target: ProgramTarget<Values>
    private var health: ProgramHealth = .starting
    private var lastFailure: String?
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
        if !isBehind { current = target.version }
    }

    /// Whether leaving now counts against the values (rule 4).
    package var losesTurn: Bool {
        isUnreadyOnTrial && rolling?.isProven(target, since: good) != true
    }

    /// Nil during a shutdown, which says nothing about the values, and between two events.
    package var isReadyAsCanary: Bool? {
        guard endSignal == nil else { return nil }
        return switch phase {
        case .running(let run): run.passesChecks
        case .stopping, .idle, .launching: false
        case .validating, .reloading, .ended: nil
        }
    }

    package mutating func step(_ event: Event, at time: Duration) -> [Effect] {
        now = time
        effects = []
        handle(event)
        followOutage()
        followProvenVersion()
        switch phase {
        case .idle: launch()
        case .running(let run): supervise(run)
        case .stopping(let stuck?) where stuck != target.values:
            enter(.stopping(stuckWith: nil), .hurry)
        case .launching, .validating, .reloading, .stopping, .ended: break
        }
        coordinate()
        precondition(!isChange || !fallbacks.isEmpty, "a change must have a way back")
        precondition(health == .healthy || policy.checksReadiness, "only a check shows ill health")
        return effects
    }

    private mutating func enter(_ next: Phase, _ effect: Effect) {
        phase = next
        effects.append(effect)
    }

    private mutating func note(_ text: String, isRoutine: Bool = false) {
        effects.append(.note(text, isRoutine: isRoutine))
    }

    private var currentRun: Run? { if case .running(let run) = phase { run } else { nil } }
    private var isBehind: Bool { current.values != target.values }
    private var isChange: Bool { origin == .turn || origin == .attempt }
    private var isSpreading: Bool { rolling?.isSpreading ?? false }
    private var isOnTrial: Bool { isChange && !hasStayedReady }
    /// Whether a failure from now on is the program's own.
    private var isSettled: Bool { hasStayedReady && !isChange }
    private var mayFallBack: Bool { endSignal == nil && !isSettled }
    /// The values before the change that is on trial, or else the current ones.
    private var good: Version { isOnTrial ? fallbacks[0] : current }

    // MARK: - Deadlines

    /// When to send `tick`.
    package var wakeAt: Duration? {
        guard case .running(let run) = phase else { return nil }
        let deadlines: [Duration?] = [
            endOfMinimumUptime(run), timeToCache(run), run.endOfStartup(policy),
            endOfDrain, endOfRejoin, run.outage?.end, run.outage?.endOfRecovery,
            run.outage?.timeToTest,
        ]
        let vacancies: [Duration] = rolling?.vacancies.deadlines ?? []
        return (deadlines.compactMap(\.self) + vacancies).filter { $0 > now }.min()
    }

    private func hasPassed(_ deadline: Duration?) -> Bool { deadline.map { $0 <= now } ?? false }

    private func endOfMinimumUptime(_ run: Run) -> Duration? {
        run.readySince.map { $0 + policy.minimumUptime }
    }

    private func timeToCache(_ run: Run) -> Duration? {
        run.readySince.map { policy.minimumUptime > .zero ? $0 : $0 + ProgramPolicy.cacheUptime }
    }

    private var endOfDrain: Duration? { rolling?.withdrawnAt.map { $0 + policy.drain } }
    private var endOfRejoin: Duration? { rolling?.registeredAt.map { $0 + policy.rejoinTime } }

    // MARK: - Events

    private mutating func handle(_ event: Event) {
        switch (event, phase) {
        case (.terminating(let signal), _): endSignal = signal
        case (.done(nil), .launching):
            phase = .running(
                policy.checksReadiness ? Run(startingSince: now) : Run(readySince: now))
        case (.done(let error?), .launching): fail(error.text, orExit: error)
        case (.done(nil), .validating(let run, let version)):
            phase = .running(run)
            target.validated = version.values
        case (.done(nil), .reloading(let run, let version)):
            adopt(version)
            // It stays in service until it has failed three checks.
            phase = .running(
                Run(
                    startingSince: policy.checksReadiness ? now : nil, readySince: now,
                    wasReloaded: true, timeToStart: run.timeToStart))
        case (.done(let error?), .validating(let run, let version)),
            (.done(let error?), .reloading(let run, let version)):
            phase = .running(run)
            // The signal may have ended the check.
            if endSignal == nil { failToDeliver(version, error.text) }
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
        case (.checked(let problem, let hasResponded), .running(let run)):
            handleCheck(of: run, problem, hasResponded: hasResponded)
        case (.checkedLiveness(let problem), .running(let run)): handleLiveness(of: run, problem)
        case (.drained, _): effects += rolling?.leave() ?? []
        case (.rolling(let event), _):
            let retry: Int64? = rolling?.application.retry
            effects += rolling?.handle(event, at: now) ?? []
            guard retry != rolling?.application.retry else { break }
            target.forgetFailures()
            if health == .sick { setOutage(nil) }
        case (.exited, _), (.signalIgnored, _), (.checked, _), (.checkedLiveness, _), (.tick, _):
            break
        }
    }

    private mutating func receive(_ new: Version) {
        if let endSignal, new.values != target.values {
            note("ignoring a change, because signal \(endSignal) has asked \(policy.name) to exit")
        }
        target.update(new)
        if let reason = target.verdict { effects.append(.failed(reason, revision: new.revision)) }
        guard !isBehind else { return }
        current = target.version
        if hasStayedReady { effects.append(.applied(revision: new.revision)) }
        guard case .running(var run) = phase else { return }
        run.isCached = false
        phase = .running(run)
    }

    private mutating func receiveInvalid(_ reason: String, at revision: Int64) {
        if reason != target.readFailure?.reason {
            note("\(reason); the program keeps its previous values")
        }
        target.readFailure = (reason, revision)
        effects.append(.failed(reason, revision: revision))
    }

    private mutating func handleCheck(of earlier: Run, _ problem: String?, hasResponded: Bool) {
        let passed: Bool = problem == nil
        var run: Run = earlier
        run.recordCheck(problem: problem, hasResponded: hasResponded, at: now)
        if passed { run.changeAtLastPass = target.version.changedAt }
        phase = .running(run)
        // A program that was asked to exit fails its checks for that reason.
        if passed || endSignal == nil {
            isUnreadyOnTrial = (!passed || run.failsLivenessCheck) && isOnTrial
        }
        if passed {
            health = .healthy
            // Only a check that ends after the minimum uptime shows that the program has not hung.
            let awaitsLiveness: Bool =
                isOnTrial && policy.checksLiveness && run.failedLivenessChecks != 0
            if hasPassed(endOfMinimumUptime(run)), !awaitsLiveness { prove() }
        } else if earlier.isReady, !run.isReady, run.startingSince == nil {
            let isSuspected: Bool = mayBeOutage(run)
            if isSuspected { setOutage(SuspectedOutage(at: now, timeout: policy.readyTimeout)) }
            if isSuspected, isChange {
                note("\(unreadiness); waiting to see whether the other instances fail too")
            } else {
                fail(unreadiness)
            }
        }
    }

    /// A program that is starting, or was asked to exit, fails the check for that reason.
    private mutating func handleLiveness(of earlier: Run, _ problem: String?) {
        var run: Run = earlier
        let counts: Bool = run.startingSince == nil && endSignal == nil
        let failures: Int = problem == nil ? 0 : (run.failedLivenessChecks ?? 0) + 1
        run.failedLivenessChecks = counts ? failures : nil
        phase = .running(run)
        guard let problem, counts else { return }
        if failures == 1 { note("the liveness check fails: \(problem)") }
        if isOnTrial, failures >= ProgramPolicy.failedCheckLimit {
            fail("\(policy.name) fails its liveness check: \(problem)")
        }
    }

    private mutating func handleExit(of run: Run, _ status: Int32, isCausedByUser: Bool) {
        let diedOfReloadSignal: Bool = status > 128 && policy.reloadSignal == status - 128
        if !isCausedByUser, run.wasReloaded, diedOfReloadSignal {
            return restartAfterReload("has terminated")
        }
        let result = ProgramExit(status: status)
        // A program that ends successfully has done its work, unless new values have made it end.
        // One that has no check and has never run for long may simply be short-lived.
        let mayBeShortLived: Bool = origin == .attempt && !policy.checksReadiness
        let hasFinished: Bool = status == 0 && (!isOnTrial || mayBeShortLived)
        guard isCausedByUser || hasFinished else {
            let verb: String = status == 0 ? "ended" : "failed"
            return fail("\(policy.name) \(verb) with exit code \(status)", orExit: result)
        }
        if !isCausedByUser { prove() }
        if hasStayedReady, !run.isCached { effects.append(.cache(current.values)) }
        enter(.ended, .exit(result))
    }

    private mutating func restartAfterReload(_ outcome: String) {
        let advice: String =
            hasAdvisedExec ? "" : ". If it is a script, it must start the server with exec"
        note("the reload signal \(outcome) \(policy.name); starting it again\(advice)")
        hasAdvisedExec = true
        stop()
    }

    // MARK: - Outages (rule 8)

    private var unreadiness: String { "\(policy.name) fails its readiness check" }

    /// Whether a change would restart a program that has just become unready, without a turn.
    private func mayBeOutage(_ run: Run) -> Bool {
        guard rolling?.isGranted == false, !isOnTrial, !hasPossibleFix(run) else { return false }
        return isChange || due != nil
    }

    private func hasPossibleFix(_ run: Run) -> Bool {
        isBehind && run.changeAtLastPass != target.version.changedAt
    }

    private mutating func setOutage(_ outage: SuspectedOutage?) {
        guard var run = currentRun else { return }
        run.outage = outage
        phase = .running(run)
    }

    /// Lets the failure take its course, once it is known not to be an outage.
    private mutating func followOutage() {
        guard let run = currentRun, var outage = run.outage, let rolling else { return }
        outage.observe(
            othersServe: rolling.othersServe, failingAhead: rolling.failingAhead, at: now)
        let mayRestart: Bool =
            !isChange || rolling.hasRoomToFallBack || hasPassed(outage.endOfRecovery)
        let isOwnFailure: Bool = hasPassed(outage.end) && mayRestart
        guard isOwnFailure || hasPassed(outage.timeToTest) || hasPossibleFix(run) else {
            return setOutage(outage)
        }
        setOutage(nil)
        guard isChange else { return }
        if !isOwnFailure { origin = .attempt }
        // It takes the fix as a sick instance, instead of falling back first.
        if hasPossibleFix(run) { origin = .known }
        fail(unreadiness)
    }

    // MARK: - Failures

    /// The program has failed with its values, and tries the next ones (rules 2, 3 and 5).
    ///
    /// - Parameter result: ends kvctl if nothing is left to try; nil if the program still runs.
    private mutating func fail(_ reason: String, orExit result: ProgramExit? = nil) {
        recordFailure(reason, hasExited: result != nil)
        if !isChange, policy.checksReadiness, endSignal == nil { health = .sick }
        let others: [Version] = fallbacks.filter { mayReturn(to: $0, hasExited: result != nil) }
        if mayFallBack, origin == .start, isBehind, target.isUsable {
            // New code or a rotated secret may need them, even if their change has stopped.
            note("\(reason); trying the newest values")
            stop()
            fallbacks = [current] + others
            select(target.version, as: .attempt)
        } else if mayFallBack, !others.isEmpty {
            note("\(reason); restarting it with the previous values")
            stop()
            fallbacks = others
            fallBack()
        } else if let result {
            enter(.ended, .exit(result))
        } else {
            guard case .running(var run) = phase else { preconditionFailure("no program runs") }
            run.startingSince = nil
            enter(.running(run), .note(reason))
            // The current values fail too, so the values that were set aside may be tried again.
            target.forgetFailures(until: .nextResult)
        }
    }

    private func mayReturn(to version: Version, hasExited: Bool) -> Bool {
        guard version.values != current.values else { return false }
        guard rolling?.hasMoved(past: version) == true else { return true }
        switch origin {
        case .turn, .attempt: return true
        // A sick program is no better off with older values, unless it cannot even run without them.
        case .known: return hasExited
        // Where the others have only reloaded the proven version, it may be unable to start.
        case .start: return !version.isFromCache || policy.reloadSignal != nil
        }
    }

    /// Without an application, nobody would ask for a retry after a failed delivery.
    private var endOfDeliveryFailure: ProgramTarget<Values>.FailureEnd {
        rolling == nil ? .nextRead : .retry
    }

    private mutating func recordFailure(_ reason: String, hasExited: Bool) {
        // A program that was asked to exit fails its checks for that reason.
        guard hasExited || endSignal == nil else { return }
        // Two failures outside a turn also count against a canary rollout: the crash of a healthy
        // program after its trial, and any failure without `--app`, where there are no turns.
        let isLateCrash: Bool = isSettled && hasExited && health == .healthy
        let failsCanary: Bool = !isBehind && (isLateCrash || rolling == nil)
        guard origin == .turn || failsCanary else {
            setAside(current, reason, until: .nextResult)
            return
        }
        let hasStarted: Bool = if case .launching = phase { false } else { true }
        let report: String = setAside(
            current, reason, until: hasStarted ? .retry : endOfDeliveryFailure)
        if origin == .turn, isOpenChange(current) {
            rolling?.report(report, of: current, good: fallbacks[0], target)
        }
    }

    /// The values have failed `--check`, or cannot be written.
    private mutating func failToDeliver(_ version: Version, _ reason: String) {
        let report: String = setAside(
            version, reason, until: health == .healthy ? endOfDeliveryFailure : .nextResult)
        if health == .healthy, isOpenChange(version) {
            rolling?.report(report, of: target.version, good: current, target)
        }
        note("\(reason); the program keeps its previous values")
    }

    /// A failure with the proven version says nothing about a later change or a canary.
    private func isOpenChange(_ version: Version) -> Bool {
        version.values == target.values || !isCatchUp(version)
    }

    /// Returns the reason as others read it.
    @discardableResult
    private mutating func setAside(
        _ version: Version, _ reason: String, until end: ProgramTarget<Values>.FailureEnd
    ) -> String {
        let report: String = policy.explain(reason)
        lastFailure = "revision \(version.changedAt): \(reason)"
        target.recordFailure(report, of: version.values, until: end)
        // A subscriber's report stops a canary rollout.
        if end != .nextResult, isOpenChange(version) {
            effects.append(.failed(report, revision: version.revision))
        }
        return report
    }

    // MARK: - Choosing values

    /// The newest values, if no failure holds them back.
    private var dueChange: Version? {
        guard target.isUsable else { return nil }
        guard let rolling else { return target.version }
        return rolling.allows(target, since: good) ? target.version : nil
    }

    /// The proven version, if the program has fallen behind it (rule 6).
    private var dueCatchUp: Version? {
        guard let proven = rolling?.provenVersion(replacing: current) else { return nil }
        if proven.values == target.values, rolling?.allowsCatchUp(to: target, since: good) == false
        {
            return nil
        }
        return target.hasFailed(proven.values) ? nil : proven
    }

    private func isCatchUp(_ version: Version) -> Bool {
        rolling?.isCatchUp(from: good, to: version.values) ?? false
    }

    /// The values that the program should have next.
    private var due: Version? {
        guard isBehind, endSignal == nil, currentRun?.outage == nil else { return nil }
        switch health {
        // It finishes that trial first, because the next change needs values to fall back to.
        case .healthy where isOnTrial && isCatchUp(current): return nil
        case .healthy: return dueCatchUp ?? dueChange
        case .starting where rolling?.mayBeFix(target, since: good) == false:
            let hasRoom: Bool = currentRun == nil || rolling?.hasRoomToStartAgain == true
            let isProven: Bool = rolling?.isProven(target, since: good) == true
            return (isProven && hasRoom ? dueChange : nil) ?? dueCatchUp
        case .starting, .sick: return dueChange ?? dueCatchUp
        }
    }

    /// `due`, unless the program must wait for a turn.
    private var permitted: Version? {
        guard let due else { return nil }
        guard let rolling, health == .healthy else { return due }
        return rolling.hasTurn(for: due.values) ? due : nil
    }

    private mutating func select(_ version: Version, as newOrigin: Origin) {
        current = version.values == target.values ? target.version : version
        origin = newOrigin
        hasStayedReady = false
        isUnreadyOnTrial = isChange && policy.checksReadiness
    }

    private mutating func adopt(_ version: Version) {
        if isOnTrial { fallBack() }
        guard version.values != current.values else { return }
        // A reload proves nothing about a start, so the last values that started stay.
        fallbacks = [current] + fallbacks.suffix(1)
        select(version, as: health == .healthy ? .turn : .attempt)
    }

    private mutating func fallBack() { select(fallbacks.removeFirst(), as: .known) }

    /// Handles a proven version that has advanced during a trial (rule 6). It becomes the first
    /// fallback. If the program is already trying that version without a turn, the trial ends.
    private mutating func followProvenVersion() {
        guard isOnTrial, let proven = rolling?.provenVersion(replacing: good) else { return }
        if proven.values != current.values {
            fallbacks.insert(proven, at: 0)
        } else if origin == .attempt {
            select(proven, as: .known)
        }
    }

    // MARK: - Progress

    private mutating func launch() {
        if let permitted {
            if origin == .start, health == .starting, target.precedesStart {
                note("starting \(policy.name) with revision \(permitted.changedAt) instead")
            }
            adopt(permitted)
            followProvenVersion()
        }
        if !policy.checksReadiness { health = .healthy }
        let validates: Bool = origin != .known && target.validated != current.values
        enter(.launching, .start(current.values, validates: validates))
    }

    private mutating func supervise(_ earlier: Run) {
        if !policy.checksReadiness, hasPassed(endOfMinimumUptime(earlier)) { prove() }
        if hasStayedReady, !isSpreading, earlier.outage == nil { origin = .known }
        if isSettled, !earlier.wasReloaded { fallbacks = [] }
        let run: Run = cacheIfDue(earlier)
        if let permitted {
            apply(permitted, to: run)
        } else if hasPassed(run.endOfStartup(policy)) {
            fail(run.lateness(policy))
        }
    }

    private mutating func cacheIfDue(_ earlier: Run) -> Run {
        guard hasStayedReady, !earlier.isCached, hasPassed(timeToCache(earlier)) else {
            return earlier
        }
        var run: Run = earlier
        run.isCached = true
        enter(.running(run), .cache(current.values))
        return run
    }

    /// Takes the next step: the check, the drain, and then the reload or the restart.
    private mutating func apply(_ version: Version, to run: Run) {
        // The program has begun to fail its checks. Wait until it recovers or is sick, so that this
        // failure is not blamed on the change.
        if run.isReady, !run.passesChecks, !isOnTrial { return }
        guard target.validated == version.values else {
            return enter(.validating(run, version), .validate(version.values))
        }
        // One that has started in an outage may just be the first to reach the store again.
        let isAlone: Bool = rolling?.isAlone(at: now) == true && !current.isFromCache
        // An unready program has no requests to lose, and may not react to a signal.
        if run.isReady {
            if policy.reloadSignal != nil {
                return enter(.reloading(run, version), .reload(version.values))
            }
            // Without another instance to take the requests, a drain would only add downtime.
            if policy.registers, !isAlone, !hasPassed(endOfDrain) { return }
        }
        note(
            "restarting \(policy.name) for revision \(version.changedAt)"
                + (isAlone ? "; it is the only instance, so the application has downtime" : ""),
            isRoutine: true)
        stop()
        // If the change is withdrawn meanwhile, the program must not return to unproven values.
        if isOnTrial { fallBack() }
    }

    private mutating func stop() {
        guard case .running(let run) = phase else {
            phase = .idle
            return
        }
        let isStuck: Bool = isOnTrial && !run.passesChecks
        enter(.stopping(stuckWith: isStuck ? current.values : nil), .stop)
    }

    private mutating func prove() {
        target.forgetFailures(until: .nextResult)
        guard !hasStayedReady else { return }
        hasStayedReady = true
        guard !isBehind else { return }
        target.forgetFailures()
        if isChange { lastFailure = nil }
        if target.readFailure == nil { effects.append(.applied(revision: current.revision)) }
    }

    private mutating func coordinate() {
        let run: Run
        switch phase {
        case .running(let running): run = running
        case .stopping: run = Run()
        // These last only until the next event.
        case .validating, .reloading: return
        case .idle, .launching, .ended:
            probes = ProgramProbes()
            return
        }
        precondition(!run.isReady || health == .healthy, "a ready program is healthy")
        let program = RollingState<Values>.Program(
            current: current, good: good, target: target,
            wanted: health == .healthy ? due?.values : nil,
            isReady: run.isReady && endSignal == nil, hasStayedReady: hasStayedReady,
            isOnTrial: isOnTrial, isFailing: run.outage != nil,
            health: health, lastFailure: lastFailure, registers: policy.registers,
            hasRejoined: hasPassed(endOfRejoin), now: now)
        effects += rolling?.coordinate(program) ?? []
        // A drain begins when the store confirms the withdrawal, so an outage cannot prolong it.
        probes.isReady = program.isReady && endOfDrain == nil
        probes.isLive = currentRun?.isLive(health, policy) ?? true
    }
}
