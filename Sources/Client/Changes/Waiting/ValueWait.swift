import FoundationEssentials
import KVClient
import KVRollouts
import MartletRollingCore
import MartletSettings

/// The wait until the readers of some keys run the values that those have when it begins.
///
/// It judges only those readers, and only by those keys. `Tests/kvctlTests/Waits` has its transcripts.
package struct ValueWait: Wait {
    package enum Goal {
        /// The store must still have these values at the end.
        case written(WrittenValues)
        /// - Parameter name: the keys, for messages.
        case current(KeyScope, name: String)
        /// The stable values of a rollout that has ended. Nobody needs to read them.
        case reverted(KeyScope)
        /// All that the named application reads.
        case application
    }

    /// A transaction narrows it to the branch that ran, before the first look.
    package var goal: Goal
    /// An application stays here if its instances leave, because the values may have ended them.
    package private(set) var applications: [ApplicationProgress] = []
    /// The running readers outside of applications.
    package private(set) var readers: [Reader] = []
    package private(set) var lost: [Reader] = []
    /// Why the wait has failed, unless a reader says why.
    package private(set) var obstacle: ChangeError?

    /// The only applications to wait for; empty for all readers.
    private let named: [String]
    private let store: any KeyStore
    private let suggestion: (String) -> String
    /// Nil until the first look.
    private var view: ReaderView?
    /// The applications without an instance, as after a scale to zero.
    private var idle: Set<String> = []
    private var departures: Departures = Departures()
    /// The readers that have yet to apply the staged values of a rollout.
    private var canaries: [String] = []
    private var losses: CanaryLosses
    private var concerned: [KeyRange: Bool] = [:]
    private var isAborted: Bool = false

    /// - Parameter suggestion: completes a kvctl command, so that it reaches the same cluster.
    package init(
        for goal: Goal, of named: [String] = [], _ store: any KeyStore,
        suggestion: @escaping (String) -> String
    ) {
        self.goal = goal
        self.named = named
        self.store = store
        losses = CanaryLosses(store)
        self.suggestion = suggestion
    }

    private var scope: KeyScope {
        switch goal {
        case .written(let values): values.scope
        case .current(let scope, _), .reverted(let scope): scope
        case .application: .ranges([.prefix([])])
        }
    }

    private var isForApplication: Bool { if case .application = goal { true } else { false } }

    /// The revision of the awaited values; nil before the first look.
    package var revision: Int64? { view?.revision }

    // MARK: - The readers

    private mutating func concerns(_ range: KeyRange) -> Bool {
        if let known = concerned[range] { return known }
        concerned[range] =
            if case .written(let values) = goal { values.concerns(range) } else {
                !scope.parts(in: range).isEmpty
            }
        return concerned[range] == true
    }

    private mutating func reports(in records: ReaderRecords) -> [ReaderReport] {
        named.isEmpty ? records.namedReports.filter { concerns($0.range) } : []
    }

    private mutating func states(in records: ReaderRecords) -> [String: Application] {
        var states: [String: Application] = [:]
        for name in named.isEmpty ? Array(records.applications.keys) : named {
            states[name] = records.applications[name, default: Application()].narrowed {
                concerns(.prefix([UInt8]($0)))
            }
        }
        return states
    }

    /// Notes the readers before a write, so that the wait misses none that the values end at once.
    package mutating func expect(_ records: ReaderRecords, now: ContinuousClock.Instant = .now) {
        applications = states(in: records).filter { !$1.instances.isEmpty }.sorted {
            $0.key < $1.key
        }
        .map { ApplicationProgress($0, $1, now: now) }
        let present: [String: Int] = Self.processCounts(reports(in: records))
        departures.observe(present: present, pending: Set(present.keys), now: now)
        concerned = [:]
    }

    private static func processCounts(_ reports: [ReaderReport]) -> [String: Int] {
        Departures.processCounts(reports.map { ($0.identity.name, $0.label) })
    }

    /// Adds the applications that have begun to read the keys.
    private mutating func findApplications(
        in states: [String: Application], now: ContinuousClock.Instant
    ) async throws {
        for (name, state) in states.sorted(by: { $0.key < $1.key })
        where !applications.contains(where: { $0.name == name }) {
            if state.instances.isEmpty, !isForApplication {
                guard !state.proven.isEmpty, !idle.contains(name) else { continue }
                if try await isIdle(state) {
                    idle.insert(name)
                    continue
                }
            }
            idle.remove(name)
            applications.append(ApplicationProgress(name, state, now: now))
        }
    }

    /// Whether nothing speaks against an application's next instance. A failure or a lost turn does,
    /// until its values are written again: a new instance would try those.
    private func isIdle(_ state: Application) async throws -> Bool {
        var setbacks: [Int64] = state.hasAbandonedChange ? Array(state.lostTurns.values) : []
        if let failure = state.failure { setbacks.append(failure.revision) }
        guard let latest = setbacks.max() else { return true }
        for prefix in state.proven.keys {
            var request: Etcd.RangeRequest = .keys(.prefix([UInt8](prefix)))
            request.minModRevision = latest + 1
            request.keysOnly = true
            request.limit = 1
            if try await ifPermitted({ try await store.range(request).kvs.first }) != nil {
                return true
            }
        }
        return false
    }

    // MARK: - The verdict

    package mutating func look(at records: ReaderRecords, now: ContinuousClock.Instant) async throws
        -> WaitOutcome?
    {
        if isAborted { return .aborted }
        if view == nil { view = try await ReaderView(of: scope, store) }
        guard var view else { preconditionFailure("the view is set") }
        defer { self.view = view }
        do {
            try await checkRollouts(in: records, view.scope)
            try await judge(records, &view, now: now)
            try checkForReaders()
            let outcomes: [WaitOutcome?] = applications.map(\.outcome)
            if outcomes.contains(.failed) || !names(in: .rejected).isEmpty { return .failed }
            if outcomes.contains(nil) || !pending.isEmpty || departures.isAwaitingReturn {
                return nil
            }
            try await checkLostReaders()
            return .applied
        } catch let error as ChangeError {
            obstacle = error
            return .failed
        }
    }

    private mutating func judge(
        _ records: ReaderRecords, _ view: inout ReaderView, now: ContinuousClock.Instant
    ) async throws {
        let reports: [ReaderReport] = reports(in: records)
        readers = try await view.readers(reports)
        departures.observe(present: Self.processCounts(reports), pending: Set(pending), now: now)
        lost = try await view.readers(
            records.lostReports.filter {
                (named.isEmpty || named.contains($0.identity.app ?? "")) && concerns($0.range)
            })
        let states: [String: Application] = states(in: records)
        try await findApplications(in: states, now: now)
        let staged: Set<Int64>? = records.revisions[ReaderRecords.rolloutRange].map { _ in
            Set(records.activeRollouts.flatMap(\.values).map(\.modRevision))
        }
        let ignoresOtherKeys: Bool = !isForApplication
        for index in applications.indices {
            var state: Application = states[applications[index].name] ?? Application()
            // The end of a rollout supersedes the failures of its staged values, as a retry does.
            if case .reverted = goal { state.retry = view.revision }
            try await applications[index].update(
                state, &view, staged: staged, ignoresOtherKeys: ignoresOtherKeys, now: now)
        }
        if let denial = view.denial {
            throw ChangeError("the wait cannot compare the readers' values: \(denial)")
        }
    }

    private func checkForReaders() throws(ChangeError) {
        let keys: String
        switch goal {
        case .written(let values): keys = values.name
        case .current(_, let name): keys = name
        case .reverted, .application: return
        }
        let missing: String? = named.first { !applications.map(\.name).contains($0) }
        let hasReader: Bool =
            !applications.isEmpty || !readers.isEmpty || departures.isAwaitingReturn
        guard !hasReader || missing != nil else { return }
        let name: String? = (missing ?? idle.min())?.shellQuoted
        let subject: String = name.map { "no running instance of \($0)" } ?? "no running reader"
        throw ChangeError(
            "the values are stored, but \(subject) reads \(keys). Check the names, or start one with "
                + "kvctl run --app \(name ?? "NAME")")
    }

    /// An old password is revoked next, so a reader that may still use it must not pass unnoticed.
    private func checkLostReaders() async throws {
        guard lost.contains(where: { !$0.lacks.isEmpty }),
            let marks = try await store.readableMarks()
        else { return }
        let exposed: [Reader] = lost.filter { $0.lacks.contains(where: marks.cover) }
        guard !exposed.isEmpty else { return }
        let secrets: [Data] = Set(exposed.flatMap(\.lacks)).filter(marks.cover)
            .sorted { $0.precedes($1) }
        throw ChangeError(
            .secret,
            "the values are stored, but a lost reader may still use the old secret in "
                + "\(Words.list(secrets.map(\.quoted))): \(Reader.titles(of: exposed)). "
                + "Restore its access before you revoke that secret. If it is gone for good, run: "
                + suggestion(Reader.commandToForget(exposed)))
    }

    // MARK: - Rollouts

    private mutating func checkRollouts(in records: ReaderRecords, _ scope: KeyScope) async throws {
        canaries = []
        for entry in records.rollouts where !entry.rollout.isDraft {
            guard !isForApplication else {
                try await checkInstances(selectedBy: entry, records)
                continue
            }
            guard !entry.isStopped else { continue }
            let hidden: [Data] = try await store.keysDifferingFromStable(
                entry.values.filter { scope.contains(StoredRollout.stableKey($0)) })
            guard !hidden.isEmpty else { continue }
            throw ChangeError(
                "the values are stored, but a canary rollout hides \(Words.list(hidden.map(\.quoted))): "
                    + "its readers (\(entry.rollout.target)) keep the staged value. Repeat this "
                    + "command once its author has promoted it, or discard the staged values: "
                    + suggestion("kvctl rollout abort \(entry.rollout.prefix.quoted)"))
        }
    }

    /// An application's change includes the staged values that its instances should run. After a stop they
    /// are up to date, but only with the stable values.
    private mutating func checkInstances(selectedBy entry: StoredRollout, _ records: ReaderRecords)
        async throws
    {
        let state: Application = records.applications[named[0], default: Application()]
        let keys: [Data] = entry.values.map(StoredRollout.stableKey)
        let names: Set<String> = Set(
            state.traces.values.filter { trace in
                keys.contains { key in trace.prefixes.contains { key.starts(with: $0) } }
            }.map(\.name))
        let progress = RolloutProgress(
            entry,
            records.statuses.map(\.status).filter {
                $0.isInApplication && names.contains($0.subscriber.name)
            })
        guard entry.isStopped else {
            let failed: [String] = entry.failures.map(\.instance)
            let lost: Set<RolloutProgress.Reader> = try await losses.canaries(
                of: entry, progress, records)
            canaries += progress.pending.union(lost).map(\.name).filter {
                names.contains($0) && !failed.contains($0)
            }
            return
        }
        if progress.selectedCount > 0
            || entry.failures.contains(where: { names.contains($0.instance) })
        {
            throw ChangeError("a canary rollout has stopped: \(entry.failureAdvice ?? "")")
        }
    }

    package mutating func confirm(_ records: ReaderRecords) async throws {
        if case .written(let values) = goal {
            let replaced: [Data] = try await values.differences(store)
            guard let first = replaced.first else { return }
            abort(
                "the store no longer has what was written to \(Words.list(replaced.map(\.quoted))); "
                    + "see: " + suggestion("kvctl history \(first.quoted)"))
        } else if try await view?.hasGoneBack() == true {
            abort("the store was restored; see kvctl history, and write the values again")
        }
    }

    /// Ends the wait, because the awaited values are gone.
    package mutating func abort(_ cause: String) {
        obstacle = ChangeError(cause)
        isAborted = true
    }

    // MARK: - The result

    package func names(in states: Reader.State...) -> [String] {
        readers.filter { states.contains($0.state) }.map(\.name)
    }

    /// A reader that still has staged values is about to get the stable ones.
    package var pending: [String] { names(in: .pending, .staged) + Set(canaries).sorted() }

    /// The readers about which a success says nothing.
    package var omissions: [(cause: String, names: [String])] {
        [
            ("no instance is running", idle.sorted()), ("they have left", departures.names),
            ("their values are unknown", names(in: .unknown)),
        ].filter { !$0.1.isEmpty }
    }

    package var progress: String {
        var parts: [String] = applications.map(\.summary)
        if !readers.isEmpty {
            parts.append(
                "\(names(in: .upToDate).count) of \(Words.count(readers.count, "reader")) up to date"
            )
        }
        if !pending.isEmpty { parts.append("pending: \(Words.list(pending))") }
        if departures.isAwaitingReturn { parts.append("gone: \(Words.list(departures.names))") }
        return parts.joined(separator: "; ")
    }
}
