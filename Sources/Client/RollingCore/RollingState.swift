/// Decides when an instance may apply a change, when it is registered, and what it writes to its
/// application's keys.
///
/// The participants are the `kvctl run` processes with the same `--app`. There is no coordinator:
/// each watches the application's keys, and publishes its status on a lease. A healthy instance
/// that sees new values joins a queue, claims a turn, withdraws its registration, and restarts its
/// program. With `--signal`, it reloads the program instead, and stays registered. The turn ends
/// when the program is available with values that have worked.
///
/// A claim commits only if no key of the application was written since the instance read them, so
/// two instances cannot both take the last free turn. The first instance of a change goes alone, so
/// bad values take only that one out of service. If it fails, it stores a failure that stops the
/// others. That record has no lease, because the change would otherwise resume when the instance
/// exits. Values can also kill an instance before it reports. Each turn therefore has a permanent
/// key, and two such keys whose instances are gone stop a change that nobody has proven.
///
/// Invariants:
/// - At most one write is in flight. Unless its outcome is unknown, the next write waits until the
///   watch delivers another state, because its conditions would fail on the old one.
/// - A ready program gets a turn only through a committed claim.
/// - A program that has a turn for new values is not registered.
package struct RollingState<Values: ProgramValues> {
    typealias Version = ProgramVersion<Values>
    typealias Target = ProgramTarget<Values>
    typealias Effect = ProgramState<Values>.Effect

    package enum Event: Sendable {
        case application(Application)
        /// This instance's values at the revision of a failure; nil if it is compacted.
        case recalled(Values?, revision: Int64)
        /// Answers the last `readProven`; nil if the store no longer has those values.
        case proven(ProgramVersion<Values>?)
        /// Nil if the outcome is unknown.
        case written(isCommitted: Bool?)
        case registered(Bool)
        case serviceLimit(ServiceLimit?)
    }

    /// The facts about the program that `ProgramState` passes to `coordinate`.
    struct Program {
        let current: Version
        /// `current`, or while that is on trial, its fallback.
        let good: Version
        let target: Target
        /// The values for which it needs a turn.
        let wanted: Values?
        let isReady: Bool
        /// Whether it has been ready for the minimum uptime with `current`.
        let hasStayedReady: Bool
        let isOnTrial: Bool
        /// Whether it keeps its values because of a `SuspectedOutage`.
        let isFailing: Bool
        let health: ProgramHealth
        let lastFailure: String?
        let registers: Bool
        /// Whether balancers have had the time to notice its registration.
        let hasRejoined: Bool
        let now: Duration

        var isBehind: Bool { target.values != current.values }
        var isInChange: Bool { isBehind || isOnTrial }

        /// This instance's own reason to stop the change.
        var verdict: String? { target.readFailure?.reason ?? (isBehind ? target.verdict : nil) }
    }

    private enum Turn: Equatable {
        case none
        case waiting(since: Int64)
        /// The instance may apply exactly these values. Newer ones need a new claim, so that one
        /// instance tries them alone.
        case granted(Values)
        /// The instance still counts against the limit, until its program is available with values
        /// that have worked. It may not apply other values.
        case held
    }

    private enum Writer {
        /// `basis` is the application's revision on which the last write was based. The next write
        /// waits for a different one.
        case idle(basis: Int64)
        case busy(basis: Int64, claimed: Values?)
    }

    private struct Registration {
        var isWanted: Bool = false
        /// When the store confirmed the wanted state; nil until it does.
        var confirmedAt: Duration? = .zero
    }

    private let id: String
    private let limit: UnavailableLimit
    private(set) var vacancies: Vacancies
    private(set) var application = Application()
    private(set) var others: [Application.Instance] = []
    /// A failure of this instance that the store does not show yet.
    package private(set) var unreported: Application.Failure?
    private var status: Application.Instance
    /// The answer to the last `recall`.
    private var recollection: (revision: Int64, failed: Values?)?
    /// The last `readProven` and the last answer, while the program may be behind that version.
    private var proven: (records: [Application.Prefix: Application.Proven], version: Version?)?
    /// The last change that another instance has proven, even if that instance has left since.
    private var provenChange: Int64?
    private var turn: Turn = .none
    private var writer: Writer = .idle(basis: 0)
    private var registration = Registration()
    package private(set) var serviceLimit: ServiceLimit?
    private var hasLeft: Bool = false

    package init(
        id: String, name: String, prefixes: [Application.Prefix], limit: UnavailableLimit,
        policy: ProgramPolicy
    ) {
        precondition(limit.isValid, "a limit of 0 would allow no change")
        self.id = id
        self.limit = limit
        vacancies = Vacancies(policy)
        status = Application.Instance(name: name, state: .starting, prefixes: prefixes)
    }

    private var prefixes: [Application.Prefix] { status.prefixes ?? [] }
    private var maxUnavailable: Int { limit.count(of: others.count + 1) }
    var othersServe: Bool { others.contains(where: \.available) }
    var isSpreading: Bool { others.contains { $0.isHealthy && $0.isInChange } }
    var withdrawnAt: Duration? { registration.isWanted ? nil : registration.confirmedAt }
    var registeredAt: Duration? { registration.isWanted ? registration.confirmedAt : nil }

    /// One that has just left may only have lost its lease, and still serve.
    func isAlone(at now: Duration) -> Bool {
        others.isEmpty && vacancies.count(at: now, isLastAvailable: true) == 0
    }

    // MARK: - Events

    mutating func handle(_ event: Event, at now: Duration) -> [Effect] {
        switch event {
        case .application(let new):
            vacancies.observe(from: application, to: new, at: now)
            return receive(new)
        case .recalled(let values, let revision):
            if revision == application.failure?.revision { recollection = (revision, values) }
        case .proven(let version): proven?.version = version
        case .written(let isCommitted): finishWrite(isCommitted: isCommitted)
        case .registered(let isRegistered):
            registration.confirmedAt = isRegistered == registration.isWanted ? now : nil
        case .serviceLimit(let limit):
            serviceLimit = limit
            // It must not hold up the instances behind it. The last place is for those not waiting.
            if limit?.turns == 0, case .waiting = turn { turn = .waiting(since: .max - 1) }
        }
        return []
    }

    mutating func leave() -> [Effect] { exchange(&hasLeft, with: true) ? [] : [.leave] }

    private mutating func receive(_ new: Application) -> [Effect] {
        let old: Application = application
        application = new
        others = new.statuses(except: id)
        let wasRebuilt: Bool = new.revision < old.revision
        if wasRebuilt { unreported = nil }
        let hasLostLease: Bool = new.instances[id] == nil && old.instances[id] != nil
        if case .granted = turn, hasLostLease { turn = .held }
        guard let failure = new.failure else { return [] }
        let coversOwnFailure: Bool =
            failure.revision >= min(unreported?.revision ?? 0, new.failureWritten)
        if coversOwnFailure { unreported = nil }
        return failure.revision == old.failure?.revision ? [] : [.recall(failure)]
    }

    private mutating func finishWrite(isCommitted: Bool?) {
        guard case .busy(let basis, let claimed) = writer else {
            preconditionFailure("a write has ended that never began")
        }
        // A write with an unknown outcome may have changed nothing. The watch would then deliver no
        // new state, so the next write must not wait for one.
        writer = .idle(basis: isCommitted == nil ? 0 : basis)
        if isCommitted == true, let claimed { turn = .granted(claimed) }
    }

    // MARK: - Failures

    mutating func report(_ reason: String, of bad: Version, good: Version, _ target: Target) {
        unreported = failureRecord(
            reason, of: bad, good: good, at: min(bad.revision, target.seenRevision))
    }

    private func failureRecord(_ reason: String, of bad: Version, good: Version, at revision: Int64)
        -> Application.Failure
    {
        Application.Failure(
            instance: status.name, reason: reason, revision: revision, goodRevision: good.revision,
            prefixes: bad.values.changedPrefixes(since: good.values),
            ignored: Application.ignoredList(bad.values.ignoredKeys.union(good.values.ignoredKeys)),
            isCatchUp: isCatchUp(from: good, to: bad.values) ? true : nil)
    }

    /// Whether the application's state is known, and neither a stored failure nor lost turns stop
    /// these values.
    func allows(_ target: Target, since good: Version) -> Bool {
        isInformed && failure(of: target) == nil && lossOfTurns(target, since: good) == nil
    }

    /// If lost turns stop these values, the revision of one of them (rule 4).
    private func lossOfTurns(_ target: Target, since good: Version) -> Int64? {
        let change: Int64 = target.version.changedAt
        guard hasWorkedElsewhere(target, since: good) else {
            return application.lossOfTurns(since: change)
        }
        return others.compactMap(\.repeatedLoss).first { $0 > max(change, application.retry) }
    }

    /// Whether another instance has proven these values, even if it has left or moved on since.
    private func hasWorkedElsewhere(_ target: Target, since good: Version) -> Bool {
        provenChange == target.version.changedAt || isProven(target, since: good)
            || isCatchUp(from: good, to: target.values)
    }

    /// Like `allows`, for values that are the proven version. A stored failure stops them only if
    /// it also occurred during a catch-up.
    func allowsCatchUp(to target: Target, since good: Version) -> Bool {
        if allows(target, since: good) { return true }
        guard let failure = failure(of: target) else { return false }
        return failure.isCatchUp != true
    }

    /// Whether `failure(of:)` can answer.
    private var isInformed: Bool {
        guard application.revision > 0 else { return false }
        guard let failure = application.failure else { return true }
        return failure.revision == recollection?.revision
    }

    /// The failure that stops these values, because they have not changed since.
    func failure(of target: Target) -> Application.Failure? {
        guard isInformed, let failure = application.failure, target.differedAt < failure.revision
        else { return nil }
        // Values that were read after the failure may still be the failed ones. Compare them if
        // possible, because a deleted key has no revision, and a write may leave the values equal.
        guard target.version.revision > failure.revision else { return failure }
        if let failed = recollection?.failed { return failed == target.values ? failure : nil }
        let hasChanged: Bool =
            target.version.changedAt > application.failureWritten
            || application.isFailureOver(for: status.prefixes)
        return hasChanged ? nil : failure
    }

    // MARK: - The proven version

    /// Whether other instances run a proven version that is newer than this one.
    func hasMoved(past version: Version) -> Bool {
        prefixes.contains { hasMoved(past: version.revision, under: $0) }
    }

    private func hasMoved(past revision: Int64, under prefix: Application.Prefix) -> Bool {
        guard let record = application.proven[prefix]?.record, record.revision > revision else {
            return false
        }
        return others.contains { $0.available && $0.revision > revision && $0.reads(prefix) }
    }

    /// The proven version, if its values are newer than these, and other instances run them.
    func provenVersion(replacing old: Version) -> Version? {
        guard let version = proven?.version, version.values != old.values else { return nil }
        // Staged values differ from the stable ones without being older.
        guard old.values.stagedRevisions.isEmpty || version.changedAt > old.revision else {
            return nil
        }
        let isNewer: Bool = version.values.changedPrefixes(since: old.values).contains {
            hasMoved(past: old.revision, under: $0)
        }
        return isNewer ? version : nil
    }

    /// Whether these values are the proven version, and `old` is behind it.
    func isCatchUp(from old: Version, to values: Values) -> Bool {
        provenVersion(replacing: old)?.values == values
    }

    private mutating func readProvenVersion(_ program: Program) -> [Effect] {
        guard program.isInChange, hasMoved(past: program.good) else {
            proven = nil
            return []
        }
        let records: [Application.Prefix: Application.Proven] = prefixes.reduce(into: [:]) {
            $0[$1] = application.startingPoint(of: $1)
        }
        guard records != proven?.records else { return [] }
        // For a prefix without a record, the last answer has the newest values, which may be bad.
        let hasNewRecord: Bool = records.keys.contains { proven?.records[$0] == nil }
        proven = (records, hasNewRecord ? nil : proven?.version)
        return [.readProven(records)]
    }

    // MARK: - Turns

    func hasTurn(for values: Values) -> Bool { turn == .granted(values) }

    /// Whether a starting program may take the newest values without a turn. If no reader is
    /// healthy, they may be the fix for the outage. If a turn was lost since they were written,
    /// they are more likely its cause. An instance that is alone takes them anyway: it would take
    /// them in a turn as soon as it was ready, and its code may need them.
    func mayBeFix(_ target: Target, since good: Version) -> Bool {
        guard !hasHealthyReader(of: target, since: good) else { return false }
        return others.isEmpty || application.lostTurns(since: target.version.changedAt).isEmpty
    }

    /// Whether another instance is ready with these values.
    func isProven(_ target: Target, since good: Version) -> Bool {
        let changed: [Application.Prefix] = changedPrefixes(target, since: good)
        let window: ClosedRange<Int64> = target.changeWindow
        return others.contains {
            $0.state == .ready && changed.allSatisfy($0.reads) && $0.revision >= window.lowerBound
                && max($0.revision, $0.seen ?? 0) >= window.upperBound
                && target.values.stagedRevisions.isSubset(of: $0.staged ?? [])
        }
    }

    /// Whether the limit lets a program that has failed after its trial fall back (rule 2).
    var hasRoomToFallBack: Bool {
        let ahead: Int = application.restartCount(
            before: id, isWaiting: { $0.hasTurn && $0.failing == true }, isBusy: \.hasTurn)
        return ahead < maxUnavailable
    }

    /// The instances with a `SuspectedOutage` that precede this one.
    var failingAhead: Int { application.instances.count { $0 < id && $1.status.failing == true } }

    /// Whether the limit lets a starting program begin again with newer values (rule 5).
    var hasRoomToStartAgain: Bool {
        let ahead: Int = application.restartCount(
            before: id, isWaiting: { !$0.isHealthy && $0.state == .waiting },
            isBusy: { $0.hasTurn || ($0.state == .starting && !$0.available) })
        return ahead < maxUnavailable
    }

    /// Whether another instance could judge the change in a turn.
    private func hasHealthyReader(of target: Target, since good: Version) -> Bool {
        let changed: [Application.Prefix] = changedPrefixes(target, since: good)
        return others.contains { $0.isHealthy && changed.contains(where: $0.reads) }
    }

    /// The prefixes that the change affects. If the newest values cannot be read, these are all
    /// prefixes, because the invalid one is not known.
    private func changedPrefixes(_ target: Target, since good: Version) -> [Application.Prefix] {
        guard target.readFailure == nil else { return prefixes }
        return target.values.changedPrefixes(since: good.values)
    }

    /// Brings the turn, the registration and the published status in line with the program.
    mutating func coordinate(_ program: Program) -> [Effect] {
        var effects: [Effect] = readProvenVersion(program)
        if program.isBehind, isProven(program.target, since: program.good) {
            provenChange = program.target.version.changedAt
        }
        advanceTurn(program)
        let isClaim: Bool = mayClaim(program)
        effects += updateRegistration(program)
        effects += announceStop(program)
        updateStatus(program)
        precondition(!isGranted || !registration.isWanted, "a turn begins with the withdrawal")
        return effects + publish(program, isClaim: isClaim)
    }

    var isGranted: Bool { if case .granted = turn { true } else { false } }

    private func isAvailable(_ program: Program) -> Bool {
        let staysRegistered: Bool = program.hasRejoined && !isGranted
        return program.isReady && (!program.registers || staysRegistered)
    }

    private mutating func advanceTurn(_ program: Program) {
        guard program.health == .healthy else {
            turn = .none
            return
        }
        if let wanted = program.wanted, hasTurn(for: wanted) { return }
        // A trial that began without a turn gets one when the program becomes ready. A failing
        // program keeps the change open in the same way.
        if isGranted || program.isOnTrial || program.isFailing { turn = .held }
        if turn == .held, isAvailable(program), !program.isOnTrial { turn = .none }
        switch turn {
        case .none: if program.wanted != nil { turn = .waiting(since: application.revision) }
        case .waiting: if program.wanted == nil { turn = .none }
        case .granted, .held: break
        }
    }

    private func isCatchingUp(_ program: Program) -> Bool {
        guard let wanted = program.wanted else { return false }
        return isCatchUp(from: program.current, to: wanted)
    }

    private func placeInQueue(_ program: Program) -> Int64? {
        switch turn {
        // A catch-up goes first, because the instances ahead of it may wait for a stalled change.
        case .waiting(let since): isCatchingUp(program) ? 0 : since
        // A holder goes first, because it may be stuck with the older change.
        case .held: program.wanted == nil ? nil : 0
        case .none, .granted: nil
        }
    }

    private func skips(_ program: Program) -> Bool {
        application.skip > program.target.version.changedAt
    }

    /// Whether so many turns and its own are more than its service allows.
    private func exceedsServiceLimit(_ program: Program, besides turns: Int) -> Bool {
        !skips(program) && turns >= serviceLimit?.turns ?? .max
    }

    /// The unready and missing instances that count against the limit (rules 1 and 6).
    private func unreadyCount(_ program: Program, isLastAvailable: Bool) -> Int {
        guard !skips(program), !isCatchingUp(program) else { return 0 }
        return others.count(where: \.isUnready)
            + vacancies.count(at: program.now, isLastAvailable: isLastAvailable)
    }

    /// The first instance of a change goes alone.
    private func awaitsFirstInstance(_ program: Program) -> Bool {
        guard others.contains(where: { $0.hasTurn && $0.waitingSince == nil }) else { return false }
        return !isProven(program.target, since: program.good)
    }

    private func mayClaim(_ program: Program) -> Bool {
        guard let place = placeInQueue(program), !awaitsFirstInstance(program) else { return false }
        let turns: Int = application.turnCount(before: (place, id))
        let unavailable: Int = turns + unreadyCount(program, isLastAvailable: !othersServe)
        if program.isReady, exceedsServiceLimit(program, besides: turns) { return false }
        // A holder that is stuck with the older change takes nothing out of service (rule 7).
        return !program.isReady || unavailable < maxUnavailable
    }

    // MARK: - The registration

    private mutating func updateRegistration(_ program: Program) -> [Effect] {
        let isWanted: Bool = program.registers && program.isReady && !isGranted
        guard isWanted != registration.isWanted else { return [] }
        registration = Registration(isWanted: isWanted, confirmedAt: nil)
        return [.register(isWanted)]
    }

    // MARK: - The status

    /// Says once that another instance's failure holds this one back.
    private func announceStop(_ program: Program) -> [Effect] {
        guard let failure = failure(of: program.target), failure.summary != status.reason,
            program.isBehind, program.verdict == nil
        else { return [] }
        return [.note("a change has stopped (\(failure.summary)); the program keeps its values")]
    }

    private mutating func updateStatus(_ program: Program) {
        let target: Target = program.target
        let staged: Set<Int64> = program.current.values.stagedRevisions
        status.state = state(of: program)
        status.available = isAvailable(program)
        status.unhealthy = program.health == .healthy ? nil : true
        status.failing = program.isFailing ? true : nil
        status.repeatedLoss = vacancies.repeatedLoss
        status.awaitsReplacement = others.isEmpty && !isAlone(at: program.now) ? true : nil
        status.waitingSince = placeInQueue(program)
        status.reason = program.verdict ?? failure(of: target)?.summary
        status.stall = status.reason == nil ? stall(of: program) : nil
        status.lastFailure = program.lastFailure
        status.invalid = target.readFailure == nil ? nil : true
        status.ignored =
            program.verdict == nil ? nil : Application.ignoredList(target.values.ignoredKeys)
        status.staged = staged.isEmpty ? nil : staged.sorted()
        status.revision = program.current.changedAt
        status.seen = target.seenRevision
    }

    private func state(of program: Program) -> Application.Instance.State {
        if isGranted || turn == .held || countsAsTurn(program) { return .updating }
        if program.verdict != nil { return .stopped }
        if program.isBehind, failure(of: program.target) != nil { return .stopped }
        if program.health == .sick { return .unready }
        if program.isBehind { return .waiting }
        let isRejoining: Bool = registeredAt != nil && !program.hasRejoined
        if !program.hasStayedReady || isRejoining { return .starting }
        return isAvailable(program) ? .ready : .unready
    }

    /// Without a healthy reader, only lost turns can stop values that keep every instance from
    /// starting (rule 4). An instance that was already unready when they arrived does not count,
    /// because its supervisor may have been about to replace it anyway.
    private func countsAsTurn(_ program: Program) -> Bool {
        program.isOnTrial && program.target.precedesStart
            && !hasHealthyReader(of: program.target, since: program.good)
    }

    private func stall(of program: Program) -> String? {
        let outage: String = "waiting for any instance to pass its readiness check"
        if program.isFailing, !othersServe { return outage }
        guard program.isInChange else {
            let isAbandoned: Bool = !isSpreading && application.hasAbandonedChange
            return isAbandoned ? "an instance was lost during its turn, and has not returned" : nil
        }
        guard program.health == .healthy else {
            if hasHealthyReader(of: program.target, since: program.good) { return nil }
            return mayBeFix(program.target, since: program.good)
                ? outage
                : "no instance is healthy, and one was lost with the new values"
        }
        // An instance that has a turn is about to be available again.
        if case .waiting = turn, exceedsServiceLimit(program, besides: 0),
            !others.contains(where: { $0.hasTurn && $0.waitingSince == nil })
        {
            return serviceLimit?.cause
        }
        let staysLast: Bool = others.allSatisfy(\.isUnready)
        guard case .waiting = turn,
            unreadyCount(program, isLastAvailable: staysLast) >= maxUnavailable
        else { return nil }
        if others.contains(where: \.isUnready) { return "waiting for unready instances" }
        return vacancies.includesTurn(at: program.now)
            ? "waiting for an instance that left during its turn"
            : "the last available instance waits for the replacement of one that has left"
    }

    // MARK: - Writes

    /// The write that brings the store up to date, if one is needed and possible now.
    private mutating func publish(_ program: Program, isClaim: Bool) -> [Effect] {
        guard isInformed, !hasLeft, case .idle(let basis) = writer, basis != application.revision
        else { return [] }
        var write = Application.Write(of: id, status, on: application, isClaim: isClaim)
        write.updateProvenVersion(
            changed: changedPrefixes(program.target, since: program.good),
            good: program.good.revision)
        let storedFailureRevision: Int64 = application.failure?.revision ?? 0
        if let unreported, unreported.revision > storedFailureRevision {
            write.failure = unreported
        } else if let failure = failureOfLostTurns(program) {
            write.failure = failure
            write.forgetLostTurns(before: .max)
        } else if isChangeFinished {
            write.failure = nil
            write.forgetUnreadPrefixes()
            // Turns that were lost later stay on record. They may belong to a canary rollout that
            // has not selected this instance.
            write.forgetLostTurns(before: status.revision)
        }
        guard write.isNeeded else { return [] }
        writer = .busy(basis: application.revision, claimed: isClaim ? program.wanted : nil)
        return [.write(write)]
    }

    /// The instances that were lost cannot report, so one that waits does it for them.
    private func failureOfLostTurns(_ program: Program) -> Application.Failure? {
        let target: Version = program.target.version
        guard program.isBehind, status.reason == nil,
            let loss = lossOfTurns(program.target, since: program.good)
        else { return nil }
        let count: String =
            hasWorkedElsewhere(program.target, since: program.good) ? "several" : "two"
        return failureRecord(
            "\(count) instances were lost during their turns", of: target, good: program.good,
            at: max(target.revision, loss))
    }

    /// Whether every instance that can judge the newest values runs them. That also ends a change
    /// that has stopped: the code that failed with it has been replaced.
    private var isChangeFinished: Bool {
        let isCleared: Bool = status.reason == nil || application.isReadyWithFailedValues(status)
        guard status.state == .ready, isCleared, !application.hasAbandonedChange else {
            return false
        }
        return others.allSatisfy {
            let isBystander: Bool = !$0.isHealthy && !$0.isInChange && $0.reason == nil
            return $0.state == .ready || isBystander
        }
    }
}
