/// Decides when an instance may apply a change, when it is registered, and what it writes to its
/// application's keys.
///
/// Invariants:
/// - At most one write is in flight, and it is based on a state that the last one was not.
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
        /// Nil if the outcome is unknown.
        case written(isCommitted: Bool?)
        case registered(Bool)
        case outdatedVariables([String])
    }

    /// What `ProgramState` shows of itself.
    struct Program {
        let current: Version
        /// `current`, or while that is on trial, its fallback.
        let good: Version
        let target: Target
        let wantsTurn: Bool
        let isReady: Bool
        /// Whether it has been ready for the minimum uptime with `current`.
        let isProven: Bool
        let isOnTrial: Bool
        /// See `ProgramState.isHealthy`.
        let isHealthy: Bool
        /// Whether it has keys to register.
        let registers: Bool

        var isBehind: Bool { target.values != current.values }

        /// What speaks against the newest values. The failure of an unhealthy program does not.
        var objection: String? {
            isHealthy && isBehind ? target.objection : target.invalidity?.reason
        }
    }

    private enum Turn: Equatable {
        case none
        case waiting(since: Int64)
        /// Newer values need a new claim, so that one instance tries them alone.
        case granted(Values)
        /// Until the program is available with values that have worked.
        case held
    }

    private enum Writer {
        /// The next write waits for a state other than the last one's.
        case idle(basis: Int64)
        case busy(basis: Int64, claimed: Values?)
    }

    private struct Registration {
        var isWanted: Bool = false
        /// When the store came to agree; nil until it does.
        var confirmedAt: Duration? = .zero

        var isInStore: Bool { isWanted && confirmedAt != nil }
    }

    private let id: String
    private let maxUnavailable: Int
    private(set) var application = Application()
    /// A failure of this instance that the store does not show yet.
    package private(set) var unreported: Application.Failure?
    private var status: Application.Instance
    /// The answer to the last `recall`.
    private var recollection: (revision: Int64, failed: Values?)?
    /// The revision for which the last `reread` was requested.
    private var rereadRevision: Int64 = 0
    private var turn: Turn = .none
    private var writer: Writer = .idle(basis: 0)
    private var registration = Registration()

    package init(id: String, name: String, prefixes: [Application.Prefix], maxUnavailable: Int) {
        precondition(maxUnavailable > 0, "a limit of 0 would allow no change")
        self.id = id
        self.maxUnavailable = maxUnavailable
        status = Application.Instance(name: name, state: .starting, prefixes: prefixes)
    }

    var others: [Application.Instance] { application.statuses(except: id) }
    var isSpreading: Bool { others.contains(where: \.isInChange) }
    var withdrawnAt: Duration? { registration.isWanted ? nil : registration.confirmedAt }

    // MARK: - Events

    mutating func handle(_ event: Event, at now: Duration) -> [Effect] {
        switch event {
        case .application(let new): return receive(new)
        case .recalled(let values, let revision):
            if revision == application.failure?.revision { recollection = (revision, values) }
        case .written(let isCommitted): finishWrite(isCommitted: isCommitted)
        case .registered(let isRegistered):
            registration.confirmedAt = isRegistered == registration.isWanted ? now : nil
        case .outdatedVariables(let names): status.outdated = names.isEmpty ? nil : names
        }
        return []
    }

    private mutating func receive(_ new: Application) -> [Effect] {
        let old: Application = application
        application = new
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
        // After an unknown outcome, no new state may ever come.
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
            ignored: Application.ignoredList(bad.values.ignoredKeys.union(good.values.ignoredKeys)))
    }

    /// Whether nothing that the other instances know speaks against these values.
    func allows(_ target: Target) -> Bool {
        isInformed && failure(of: target) == nil
            && application.lossOfTurns(since: target.version.changedAt) == nil
    }

    /// Whether `failure(of:)` can answer.
    private var isInformed: Bool {
        application.revision > 0
            && application.failure.map { $0.revision == recollection?.revision } ?? true
    }

    /// The failure that stops these values, because they have not changed since.
    func failure(of target: Target) -> Application.Failure? {
        guard isInformed, let failure = application.failure, target.differedAt < failure.revision
        else { return nil }
        // Revisions alone cannot tell: a deleted key has none, and a write may change no result.
        guard target.version.revision > failure.revision else { return failure }
        if let failed = recollection?.failed { return failed == target.values ? failure : nil }
        let hasChanged: Bool =
            target.version.changedAt > application.failureWritten
            || application.isFailureOver(for: status.prefixes)
        return hasChanged ? nil : failure
    }

    // MARK: - Turns

    func hasTurn(for target: Target) -> Bool { turn == .granted(target.values) }

    /// An unready instance has nothing to lose, and does not wait.
    mutating func seizeTurn(for target: Target) { turn = .granted(target.values) }

    /// Whether another instance is ready with the values that differ from `good`.
    func worksElsewhere(_ target: Target, since good: Version) -> Bool {
        application.isRunElsewhere(
            changedPrefixes(target, since: good), within: target.changeWindow, than: id)
    }

    /// The first instance of a change goes alone.
    func awaitsFirstInstance(_ target: Target, since good: Version) -> Bool {
        others.contains(where: \.isJudging) && !worksElsewhere(target, since: good)
    }

    /// Any prefix may be the invalid one.
    private func changedPrefixes(_ target: Target, since good: Version) -> [Application.Prefix] {
        guard target.invalidity == nil else { return status.prefixes ?? [] }
        return target.values.changedPrefixes(since: good.values)
    }

    /// Brings the turn, the registration and the published status in line with the program.
    mutating func coordinate(_ program: Program) -> [Effect] {
        advanceTurn(program)
        let isClaim: Bool = mayClaim(program)
        var effects: [Effect] = updateRegistration(program, isClaim: isClaim)
        effects += announceStop(program)
        effects += rereadForUnhealthy(program)
        updateStatus(program)
        precondition(!isGranted || !registration.isWanted, "a turn begins with the withdrawal")
        precondition(!isClaim || program.wantsTurn, "only a due change claims a turn")
        return effects + publish(program, isClaim: isClaim)
    }

    private var isGranted: Bool { if case .granted = turn { true } else { false } }

    private func isAvailable(_ program: Program) -> Bool {
        program.isReady && (!program.registers || registration.isInStore && !isGranted)
    }

    /// Whether a restart would take nothing out of service.
    private func isDown(_ program: Program) -> Bool {
        !program.isReady || turn == .held && !isAvailable(program)
    }

    private mutating func advanceTurn(_ program: Program) {
        let isGrantUsable: Bool = program.wantsTurn && hasTurn(for: program.target)
        if isGranted, !isGrantUsable { turn = .held }
        if turn == .held, isAvailable(program), !program.isOnTrial { turn = .none }
        switch turn {
        case .none: if program.wantsTurn { turn = .waiting(since: application.revision) }
        case .waiting: if !program.wantsTurn { turn = .none }
        case .granted, .held: break
        }
    }

    private func placeInQueue(_ program: Program) -> Int64? {
        switch turn {
        case .waiting(let since): since
        // A holder goes first, because it may be stuck with the older change.
        case .held: program.wantsTurn ? 0 : nil
        case .none, .granted: nil
        }
    }

    private func mayClaim(_ program: Program) -> Bool {
        let seizesTurns: Bool = !program.isHealthy && !program.isReady
        guard !seizesTurns, let place = placeInQueue(program),
            !awaitsFirstInstance(program.target, since: program.good)
        else { return false }
        return isDown(program) || application.count(before: (place, id)) < maxUnavailable
    }

    // MARK: - The registration

    private mutating func updateRegistration(_ program: Program, isClaim: Bool) -> [Effect] {
        // Such a claim ignores the limit, so the program must stay out of service.
        let staysWithdrawn: Bool = isClaim && isDown(program) && !registration.isWanted
        let isWanted: Bool = program.registers && program.isReady && !isGranted && !staysWithdrawn
        guard isWanted != registration.isWanted else { return [] }
        registration = Registration(isWanted: isWanted, confirmedAt: nil)
        return [.register(isWanted)]
    }

    // MARK: - The status

    /// Says once that another instance's failure holds this one back.
    private func announceStop(_ program: Program) -> [Effect] {
        guard let failure = failure(of: program.target), failure.summary != status.reason,
            program.isBehind, program.target.objection == nil
        else { return [] }
        return [.note("a change has stopped (\(failure.summary)); the program keeps its values")]
    }

    /// An unhealthy instance keeps its values if a ready one runs them. It can only tell once that
    /// one has read at least as far as itself.
    private mutating func rereadForUnhealthy(_ program: Program) -> [Effect] {
        let needed: Int64 = others.filter { !$0.isHealthy }.map(\.revision).max() ?? 0
        guard program.isHealthy, needed > program.target.seenRevision, needed != rereadRevision
        else { return [] }
        rereadRevision = needed
        return [.reread]
    }

    private mutating func updateStatus(_ program: Program) {
        let target: Target = program.target
        let isInvalid: Bool = target.invalidity != nil
        status.state = state(of: program)
        status.available = isAvailable(program)
        status.unhealthy = program.isHealthy ? nil : true
        status.waitingSince = placeInQueue(program)
        status.reason = program.objection ?? failure(of: target)?.summary
        status.invalid = isInvalid ? true : nil
        status.ignored =
            program.objection == nil ? nil : Application.ignoredList(target.values.ignoredKeys)
        status.revision = program.current.changedAt
        status.seen = target.seenRevision
        status.probe = target.seenRevision >= application.probe ? application.probe : 0
    }

    private func state(of program: Program) -> Application.Instance.State {
        let hasTurn: Bool = isGranted || turn == .held
        if hasTurn, showsTurn(program) { return .updating }
        if program.objection != nil { return .stopped }
        if program.isBehind, failure(of: program.target) != nil { return .stopped }
        if hasTurn { return .unready }
        if program.isBehind { return program.target.rejection == nil ? .waiting : .unready }
        if !program.isProven { return .starting }
        return isAvailable(program) ? .ready : .unready
    }

    /// The loss of an unhealthy instance says nothing about a change. But without a healthy reader,
    /// only lost turns can stop values that keep every instance from starting.
    private func showsTurn(_ program: Program) -> Bool {
        if program.isHealthy || program.isReady { return true }
        guard isGranted || program.isOnTrial else { return false }
        return changedPrefixes(program.target, since: program.good).contains { prefix in
            !others.contains { $0.isHealthy && $0.reads(prefix) }
        }
    }

    // MARK: - Writes

    /// The write that brings the store up to date, if one is needed and possible now.
    private mutating func publish(_ program: Program, isClaim: Bool) -> [Effect] {
        guard isInformed, case .idle(let basis) = writer, basis != application.revision else {
            return []
        }
        var write = Application.Write(of: id, status, on: application, isClaim: isClaim)
        write.updateProvenVersion(
            changed: changedPrefixes(program.target, since: program.good),
            good: program.good.revision)
        if let unreported, unreported.revision > application.failure?.revision ?? 0 {
            write.failure = unreported
        } else if let failure = failureOfLostTurns(program) {
            write.settle(failure)
        } else if isChangeFinished {
            write.settle(nil)
        }
        guard write.isNeeded else { return [] }
        writer = .busy(basis: application.revision, claimed: isClaim ? program.target.values : nil)
        return [.write(write)]
    }

    /// The instances that were lost cannot report, so one that waits does it for them.
    private func failureOfLostTurns(_ program: Program) -> Application.Failure? {
        let target: Version = program.target.version
        guard status.state == .waiting, let loss = application.lossOfTurns(since: target.changedAt)
        else { return nil }
        return failureRecord(
            "two instances were lost during their turns", of: target, good: program.good,
            at: max(target.revision, loss))
    }

    /// Whether every instance that can judge the newest values runs them.
    private var isChangeFinished: Bool {
        guard status.state == .ready, status.reason == nil, !application.hasAbandonedChange else {
            return false
        }
        return others.allSatisfy {
            $0.state == .ready || !$0.isHealthy && !$0.isInChange && $0.reason == nil
        }
    }
}
