/// Decides when an instance may apply a change, when it is registered, and what it writes to its
/// application's keys.
struct RollingState<Values: ProgramValues> {
    typealias Version = ProgramVersion<Values>
    typealias Target = ProgramTarget<Values>
    typealias Effect = ProgramState<Values>.Effect

    enum Event: Sendable {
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
        /// `good` is `current`, or while that is on trial, its fallback.
        let current, good: Version
        let target: Target
        let wantsTurn, isReady, isProven, isOnTrial, registers: Bool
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

    private let id: String
    private let maxUnavailable: Int
    private(set) var application: Application = Application()
    /// A failure of this instance that the store does not show yet.
    private(set) var unreported: Application.Failure?
    private var status: Application.Instance
    private var recollection: (revision: Int64, failed: Values?)?
    private var turn: Turn = .none
    private var writer: Writer = .idle(basis: 0)
    private var registration: (isWanted: Bool, confirmedAt: Duration?) = (false, .zero)

    init(id: String, name: String, prefixes: [Application.Prefix], maxUnavailable: Int) {
        (self.id, self.maxUnavailable) = (id, maxUnavailable)
        status = Application.Instance(name: name, state: .starting, prefixes: prefixes)
    }

    var others: [Application.Instance] { application.statuses(except: id) }
    var isSpreading: Bool { others.contains(where: \.isInChange) }
    var withdrawnAt: Duration? { registration.isWanted ? nil : registration.confirmedAt }

    func hasTurn(for target: Target) -> Bool { turn == .granted(target.values) }

    /// An unready instance has nothing to lose, and does not wait.
    mutating func seizeTurn(for target: Target) { turn = .granted(target.values) }

    mutating func handle(_ event: Event, at now: Duration) -> [Effect] {
        switch event {
        case .application(let new):
            let old: Application = application
            application = new
            // The cluster was rebuilt.
            if new.revision < old.revision { unreported = nil }
            // The lease has expired, and the turn with it.
            if case .granted = turn, new.instances[id] == nil, old.instances[id] != nil {
                turn = .held
            }
            guard let failure = new.failure else { break }
            if failure.revision >= min(unreported?.revision ?? 0, new.failureWritten) {
                unreported = nil
            }
            if failure.revision != old.failure?.revision { return [.recall(failure)] }
        case .recalled(let values, let revision):
            if revision == application.failure?.revision { recollection = (revision, values) }
        case .written(let isCommitted):
            guard case .busy(let basis, let claimed) = writer else {
                preconditionFailure("no write")
            }
            writer = .idle(basis: isCommitted == nil ? 0 : basis)
            if isCommitted == true, let claimed { turn = .granted(claimed) }
        case .registered(let isRegistered):
            registration.confirmedAt = isRegistered == registration.isWanted ? now : nil
        case .outdatedVariables(let names): status.outdated = names.isEmpty ? nil : names
        }
        return []
    }

    // MARK: - Failures

    mutating func report(_ reason: String, of bad: Version, good: Version, _ target: Target) {
        unreported = Application.Failure(
            instance: status.name, reason: reason, revision: min(bad.revision, target.seenRevision),
            goodRevision: good.revision, prefixes: bad.values.changedPrefixes(since: good.values))
    }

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
    private func failure(of target: Target) -> Application.Failure? {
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

    /// Brings the turn, the registration and the published status in line with the program.
    mutating func coordinate(_ program: Program) -> [Effect] {
        let target: Target = program.target
        let isGranted: Bool = program.wantsTurn && hasTurn(for: target)
        let isRegistered: Bool =
            !isGranted && registration.isWanted && registration.confirmedAt != nil
        status.available = program.isReady && (!program.registers || isRegistered)
        if case .granted = turn, !isGranted { turn = .held }
        if turn == .held, status.available, !program.isOnTrial { turn = .none }
        if turn == .none { turn = .waiting(since: application.revision) }
        // A holder goes first, because it may be stuck with the older change.
        status.waitingSince = program.wantsTurn && !isGranted ? 0 : nil
        if case .waiting(let since) = turn {
            if program.wantsTurn { status.waitingSince = since } else { turn = .none }
        }
        let changed: [Application.Prefix] =
            target.invalidity == nil
            ? target.values.changedPrefixes(since: program.good.values) : status.prefixes ?? []
        let isDown: Bool = !program.isReady || turn == .held && !status.available
        let isClaim: Bool =
            status.waitingSince.map { place in
                application.mayTry(changed, changedAt: target.version.changedAt, by: id)
                    && (isDown || application.count(before: (place, id)) < maxUnavailable)
            } ?? false

        var effects: [Effect] = []
        let registers: Bool =
            program.isReady && !isGranted && (registration.isWanted || !(isClaim && isDown))
        if program.registers, registers != registration.isWanted {
            registration = (registers, nil)
            effects.append(.register(registers))
        }
        let failure: Application.Failure? = failure(of: target)
        let isBehind: Bool = target.values != program.current.values
        if let failure, isBehind, target.objection == nil, failure.summary != status.reason {
            effects.append(
                .note("a change has stopped (\(failure.summary)); the program keeps its values"))
        }
        status.reason = target.objection ?? failure?.summary
        status.state =
            if isGranted || turn == .held { .updating } else if target.objection != nil {
                .stopped
            } else if isBehind { failure == nil ? .waiting : .stopped } else {
                !program.isProven ? .starting : status.available ? .ready : .unready
            }
        (status.revision, status.seen) = (program.current.changedAt, target.seenRevision)
        status.probe = target.seenRevision >= application.probe ? application.probe : 0
        return effects + publish(program, changed: changed, isClaim: isClaim)
    }

    /// The write that brings the store up to date, if one is needed and possible now.
    private mutating func publish(_ program: Program, changed: [Application.Prefix], isClaim: Bool)
        -> [Effect]
    {
        guard isInformed, case .idle(let basis) = writer, basis != application.revision else {
            return []
        }
        let target: Version = program.target.version
        var write: Application.Write = Application.Write(
            of: id, status, on: application, isClaim: isClaim)
        write.updateProvenVersion(changed: changed, good: program.good.revision)
        if let unreported, unreported.revision > application.failure?.revision ?? 0 {
            write.failure = unreported
        } else if status.state == .waiting,
            let loss = application.lossOfTurns(since: target.changedAt)
        {
            write.settle(
                Application.Failure(
                    instance: status.name, reason: "two instances were lost during their turns",
                    revision: max(target.revision, loss), goodRevision: program.good.revision,
                    prefixes: changed))
        } else if status.reason == nil, (others + [status]).allSatisfy({ $0.state == .ready }),
            !application.hasAbandonedChange
        {
            write.settle(nil)
        }
        guard write.isNeeded else { return [] }
        writer = .busy(basis: application.revision, claimed: isClaim ? target.values : nil)
        return [.write(write)]
    }
}
