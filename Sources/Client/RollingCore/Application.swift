import FoundationEssentials

/// What the instances of one application share in the store for their rolling changes.
package struct Application: Sendable {
    package typealias Prefix = Data

    /// An instance's status, on its lease. An unreadable one has no optional fields.
    ///
    /// This is a stored format, which instances of the previous release and the web UI also read. The
    /// property names are its JSON names, so none can be renamed, and a new one must be optional.
    /// An optional flag is true or absent.
    package struct Instance: Codable, Equatable, Sendable {
        /// Where an instance stands with respect to the newest values.
        package enum State: String, Codable, Sendable {
            /// Its program runs the newest values, but has not stayed ready for long enough, or its
            /// registration has yet to return to service.
            case starting
            /// Its program runs the newest values, and serves. A change is finished when all
            /// instances are in this state.
            case ready
            /// Its program does not serve, for another reason than a turn. It counts against
            /// `--max-unavailable`, and can therefore stall a change.
            case unready
            /// Its program runs older values, and the instance waits for a turn.
            case waiting
            /// It has a turn, from the claim until the new values have a verdict. If its lease ends
            /// meanwhile, the turn is lost, which may count against the values.
            case updating
            /// The newest values have failed here or on another instance, so its program keeps the
            /// previous ones. Users see this state as "held".
            case stopped
        }

        /// The name of `--as`, or the host and process ID. Instances can share a name; the random ID
        /// in the key identifies one.
        package var name: String
        package var state: State
        /// Whether it is ready and registered, so that clients reach it. This is independent of the
        /// values: a `waiting` or `stopped` instance usually serves.
        package var available: Bool = false
        /// The revision at which the running values last changed. Instances that run equal values
        /// can have different revisions.
        package var revision: Int64 = 0
        /// Unused. An instance of 0.11.0 cannot read a status without it.
        private var probe: Int64 = 0
        /// The failure that applies to its newest values, which is its own or the application's. The
        /// stored `Failure` is over once its readers no longer report it here.
        package var reason: String?
        /// The prefixes that it reads. Without them, the others assume that it reads every key.
        package var prefixes: [Prefix]?
        /// The revision at which it last read them. If the instance is `ready`, its values are
        /// current as of this revision, which may be far above `revision`.
        package var seen: Int64?
        /// Its place in the queue for a turn. A lower one goes first, and the ID breaks a tie.
        var waitingSince: Int64?
        /// True while its program is starting or fails its check. Such an instance is already out of
        /// service, so its restart does not count as a turn.
        var unhealthy: Bool?
        /// True while it keeps its values because of a `SuspectedOutage`. Instances in this state
        /// take the previous values in the order of their IDs.
        var failing: Bool?
        /// If it has seen turns being lost again and again, the revision of the last loss; see
        /// `Vacancies`. The instances that wait may be too new to have seen those losses.
        var repeatedLoss: Int64?
        /// True while it is alone, and waits for an instance that has left. A newcomer then knows
        /// that it replaces the one that has left, and not this one; see `Vacancies`.
        var awaitsReplacement: Bool?
        /// True while the newest values are invalid, so that no program has been started with them.
        package var invalid: Bool?
        /// If the newest values have failed here, the keys that it does not read. The advice to undo
        /// does not blame those.
        package var ignored: [Data]?
        /// What its change waits for, if that is not just another instance's turn. The status and the
        /// alerts show such a change as stalled.
        package var stall: String?
        /// Its program's last failure, until it has proven a later change. It is only displayed.
        package var lastFailure: String?
        /// The `stagedRevisions` of the values that it runs. Once the instance is `ready`, a new one
        /// may start with those staged values.
        package var staged: [Int64]?

        package init(name: String, state: State, prefixes: [Prefix]? = nil) {
            self.name = name
            self.state = state
            self.prefixes = prefixes
        }

        package var isHealthy: Bool { unhealthy != true }
        var hasTurn: Bool { state == .updating && isHealthy }
        /// Whether it is out of service for another reason than a turn.
        package var isUnready: Bool { !available && !hasTurn }
        package var isInChange: Bool { [.waiting, .updating, .stopped].contains(state) }

        package func reads(_ prefix: Prefix) -> Bool { prefixes?.contains(prefix) ?? true }
    }

    /// The record that stops a change. It has no lease.
    package struct Failure: Codable, Equatable, Sendable {
        package var instance: String
        package var reason: String
        /// A revision that had the failed values.
        package var revision: Int64
        /// A revision that had the last good values, or 0.
        package var goodRevision: Int64
        /// Those that differ between the two.
        package var prefixes: [Prefix]?
        /// The keys that the instance does not read: excluded ones, and the files of inactive profiles.
        package var ignored: [Data]?
        /// True if the failed values are the proven version.
        var isCatchUp: Bool?

        package var summary: String { "\(instance): \(reason)" }
    }

    /// The last revision of a prefix that has reached all of its readers. It has no lease.
    package struct Proven: Codable, Equatable, Sendable {
        package var revision: Int64
        /// Whether a later change has begun, and not finished.
        package var isOpen: Bool

        package init(revision: Int64, isOpen: Bool = false) {
            self.revision = revision
            self.isOpen = isOpen
        }
    }

    /// What the store keeps of an instance for up to a day after its status has expired.
    package struct Trace: Equatable, Sendable {
        package let name: String
        /// Nil for an instance of 0.11.0.
        package let host: String?
        /// A later one overrides an earlier one.
        package let prefixes: [Prefix]
        /// The `seen` of its last status that was `ready`.
        package let revision: Int64?
        package let written: Int64
        /// Revoking it forgets the instance.
        package let lease: Int64

        package init(
            name: String, host: String? = nil, prefixes: [Prefix], revision: Int64? = nil,
            written: Int64 = 0,
            lease: Int64
        ) {
            self.name = name
            self.host = host
            self.prefixes = prefixes
            self.revision = revision
            self.written = written
            self.lease = lease
        }

        /// Whether an instance of this name on this host takes its place.
        package func isContinued(by name: String, on host: String?) -> Bool {
            name == self.name && (host == self.host || host == nil || self.host == nil)
        }
    }

    /// How a wait for a change ends.
    package enum Outcome: Sendable {
        case applied, failed
    }

    /// A value can kill kvctl together with its program, so that nobody reports the failure.
    private static let lostTurnLimit: Int = 2
    private static let maxIgnoredKeys: Int = 256

    /// The stored form of `ignored`.
    static func ignoredList(_ keys: Set<Data>) -> [Data]? {
        guard !keys.isEmpty else { return nil }
        return Array(keys.sorted { $0.lexicographicallyPrecedes($1) }.prefix(maxIgnoredKeys))
    }

    package var revision: Int64
    /// By the random ID of the instance's process, with the revision of the last write.
    package var instances: [String: (status: Instance, written: Int64)] = [:]
    /// By the same ID. They take no part in any decision about a change.
    package var traces: [String: Trace] = [:]
    /// A permanent key for each turn. One without its instance shows that the turn was lost.
    package var turns: [String: Int64] = [:]
    package var proven: [Prefix: (record: Proven, written: Int64)] = [:]
    package var failure: Failure?
    package var failureWritten: Int64 = 0
    package var retry: Int64 = 0
    /// Changes before this revision do not wait for unready instances.
    package var skip: Int64 = 0

    package init(revision: Int64 = 0) { self.revision = revision }

    package var statuses: [Instance] { instances.values.map(\.status).sorted { $0.name < $1.name } }

    package func statuses(except id: String) -> [Instance] {
        instances.compactMap { $0.key == id ? nil : $0.value.status }
    }

    /// The instances that have vanished without leaving, and have no successor of their name and host.
    package var lostInstances: [Trace] {
        traces.filter { id, trace in
            instances[id] == nil
                && !instances.contains {
                    trace.isContinued(by: $1.status.name, on: traces[$0]?.host)
                }
        }.values.sorted { ($0.name, $0.lease) < ($1.name, $1.lease) }
    }

    /// The proven version that a new instance starts with; nil for the newest values.
    package func startingPoint(of prefix: Prefix) -> Proven? {
        let provenRevision: Int64 = proven[prefix]?.record.revision ?? 0
        // A failure that 0.5.0 has stored comes without a proven version.
        if let failure, failure.prefixes == nil,
            failure.goodRevision >= provenRevision, stopReason != nil
        {
            return Proven(revision: failure.goodRevision, isOpen: true)
        }
        // A closed record still applies while a reader runs, because that reader may not have seen
        // the latest change yet. Without a reader, a new instance takes the newest values.
        let isRead: Bool = instances.values.contains {
            $0.status.state != .starting && $0.status.prefixes?.contains(prefix) == true
        }
        return proven[prefix].flatMap { $0.record.isOpen || isRead ? $0.record : nil }
    }

    /// The same for a job, whose prefix may be narrower than those of the instances.
    package func startingPoint(ofJob prefix: Prefix) -> Proven? {
        let enclosing: [Prefix] = proven.keys.filter { prefix.starts(with: $0) }
        return startingPoint(of: prefix)
            ?? enclosing.compactMap(startingPoint(of:)).min { $0.revision < $1.revision }
    }

    /// The parts of a job's prefix that instances read, widest first. A record says nothing about
    /// the other keys, which may have changed long after its revision.
    package func provenParts(ofJob prefix: Prefix) -> [Prefix] {
        guard startingPoint(ofJob: prefix) == nil else { return [prefix] }
        return proven.keys.filter { $0.starts(with: prefix) }.sorted { $0.count < $1.count }
    }

    /// Whether a new instance may start with staged values, because another one has proven them.
    package func hasProven(staged revisions: Set<Int64>, under prefix: Prefix) -> Bool {
        guard proven[prefix]?.record.isOpen != true else { return false }
        return instances.values.contains {
            $0.status.state == .ready && revisions.isSubset(of: $0.status.staged ?? [])
        }
    }

    /// Whether a reader of these prefixes has found that the failure no longer applies to them.
    func isFailureOver(for prefixes: [Prefix]?) -> Bool {
        instances.values.contains {
            $0.written > failureWritten && $0.status.reason == nil && $0.status.prefixes == prefixes
        }
    }

    // MARK: - Turns

    package var lostTurns: [String: Int64] { turns.filter { instances[$0.key] == nil } }

    func lostTurns(since revision: Int64) -> [Int64] { lostTurns.values.filter { $0 > revision } }

    /// If so many turns were lost since a change that it must stop, the revision of the first.
    func lossOfTurns(since changedAt: Int64) -> Int64? {
        let lost: [Int64] = lostTurns(since: changedAt)
        return lost.count >= Self.lostTurnLimit ? lost.min() : nil
    }

    /// Whether an instance was lost in its turn for a change that no remaining instance runs, and
    /// that change is still open. This happens when a prefix loses its only reader.
    package var hasAbandonedChange: Bool {
        let latest: Int64 = instances.values.map(\.status.revision).max() ?? 0
        return !lostTurns(since: latest).isEmpty
            && proven.values.contains { $0.record.isOpen && $0.written > latest }
    }

    /// Whether an instance is ready with the change that has stopped. False if that change has left
    /// its values as they were.
    package func isReadyWithFailedValues(_ instance: Instance) -> Bool {
        guard let failure, instance.state == .ready, instance.reason != nil else { return false }
        let changed: [Prefix] = failure.prefixes ?? []
        let records: [Int64] = changed.compactMap { proven[$0]?.record.revision }
        return changed.allSatisfy(instance.reads)
            && instance.revision > records.reduce(failure.goodRevision, min)
    }

    /// The unready instances that wait to restart and precede this one, and those that `isBusy`.
    /// They need no claim, because their order is fixed.
    func restartCount(before id: String, isWaiting: (Instance) -> Bool, isBusy: (Instance) -> Bool)
        -> Int
    {
        instances.count { other, entry in
            other != id && (isWaiting(entry.status) ? other < id : isBusy(entry.status))
        }
    }

    /// The other instances that have a turn, or are available and have waited longer for one.
    func turnCount(before place: (since: Int64, id: String)) -> Int {
        instances.count { id, other in
            guard id != place.id, !other.status.isUnready else { return false }
            return other.status.hasTurn || (other.status.waitingSince ?? .max, id) < place
        }
    }

    // MARK: - Outcomes

    /// Why the change has stopped.
    package var stopReason: String? {
        // The failure stays in the store while its fix is spreading.
        guard instances.isEmpty || statuses.contains(where: { $0.reason != nil }) else {
            return nil
        }
        return failure?.summary
            ?? statuses.first { $0.state == .stopped }.map { "\($0.name): \($0.reason ?? "")" }
    }

    /// What a change that has not stopped is waiting for.
    package var stall: String? { statuses.lazy.compactMap(\.stall).first }

    /// Whether `skip` would let an instance go.
    package var waitsForUnready: Bool {
        instances.values.contains { $0.status.stall != nil && $0.status.waitingSince != nil }
    }

    /// Whether a status has a failure from before the last retry. The instance writes it again even if
    /// nothing has changed, so that a wait can tell the new result from the old one.
    func precedesRetry(_ instance: (status: Instance, written: Int64)) -> Bool {
        instance.status.reason != nil && instance.written < retry
    }

    /// The outcome of a change; nil while it is open.
    ///
    /// - Parameter informed: the IDs of the instances whose statuses show that they have read it.
    package func outcome(knownTo informed: Set<String>) -> Outcome? {
        let answers: [Instance] = instances.filter { informed.contains($0) && !precedesRetry($1) }
            .map(\.value.status)
        let held: [Instance] = answers.filter { $0.reason != nil }
        if held.contains(where: { $0.state == .stopped || $0.name == failure?.instance }) {
            return .failed
        }
        // An instance that the failure no longer applies to removes it once all are ready.
        guard failure == nil else { return held.count == instances.count ? .failed : nil }
        let isDone: Bool = answers.count { $0.state == .ready } == instances.count
        return isDone && !answers.isEmpty && !hasAbandonedChange ? .applied : nil
    }
}
