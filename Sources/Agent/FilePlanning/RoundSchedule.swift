/// Decides which changes of a group the next round tries, and when.
///
/// New changes are tried together, and without those that have failed. If they fail, they are one
/// batch, which is retried as a whole, so the number of its files does not matter. While the
/// service is down, all changes are tried together, because it may need all of them to start.
struct RoundSchedule: Sendable {
    typealias Instant = ContinuousClock.Instant

    struct Plan {
        let changes: Set<Int>
        var time: Instant
        /// The changes that no round has tried.
        var new: Set<Int> = []
        /// Whether an earlier round has tried exactly these changes.
        var isRepeated: Bool = false
    }

    enum Outcome: Equatable {
        /// The service has loaded whatever passed the checks.
        case loaded
        /// The command succeeded only with the old files.
        case rolledBack
        /// The command failed with both versions.
        case down
        /// The command failed, and there is no other version; or a file could not be taken back.
        case stuck
    }

    /// Failed changes that are tried together.
    private struct Retry {
        enum Kind {
            /// The changes that were new in one round.
            case batch
            /// One change of a small batch, which may be good.
            case part
            /// Several batches, because a certificate and its key can arrive in two writes.
            case union
        }

        let kind: Kind
        var changes: Set<Int>
        /// Nil once the retries have ended.
        var time: Instant?
        var pause: Duration = .zero
        var rollbacks: Int = 0
        /// Whether its changes have been scheduled alone. A large batch can shrink to that size.
        var isDivided: Bool = false

        /// How often these changes may disturb a running service.
        var maxRollbacks: Int {
            switch kind {
            case .batch: 1 + RoundSchedule.maxRetries
            case .part: 1
            case .union: 3
            }
        }
    }

    /// The sizes of a batch whose changes are also tried alone. Each costs a reload.
    static let divisibleSizes: ClosedRange<Int> = 2...3

    private static let minPause: Duration = .seconds(1)
    private static let maxPause: Duration = .seconds(60)
    /// How often the same contents may disturb a running service again: as time passes, and as many
    /// times because another file has changed.
    private static let maxRetries: Int = 5
    /// systemd's defaults of `StartLimitBurst=` and `StartLimitIntervalSec=`.
    private static let startLimit: Int = 5
    private static let startLimitInterval: Duration = .seconds(10)
    private static let maxRunsPerRound: Int = 3

    /// Of those that are due, the first goes next.
    private var retries: [Retry] = []
    /// The other files whose changes have caused a retry.
    private var retryCauses: Set<String> = []
    /// The pause of all retries while the command fails with any contents.
    private var outage: (pause: Duration, end: Instant)?
    /// When the latest runs of the command ended.
    private var runs: [Instant] = []
    private var lastFailedRun: Instant?
    /// Whether a due retry goes first, so that a list that changes all the time cannot starve it.
    private var isTurnOfRetry: Bool = false
    /// The position of its last round among those of all groups.
    var lastRoundNumber: Int = 0
    /// The latest pass when the command last started.
    var passAtLastRun: Int = 0

    var isDown: Bool { outage != nil }

    func hasGivenUp(on change: Int) -> Bool {
        let own: [Retry] = retries.filter { $0.changes.contains(change) }
        return !isDown && !own.isEmpty && own.allSatisfy { $0.time == nil }
    }

    /// Whether a change was rolled back with others, so that it may be held without being bad.
    func needsCheck(toIsolate change: Int) -> Bool {
        retries.contains { $0.rollbacks > 0 && $0.changes.count > 1 && $0.changes.contains(change) }
    }

    // MARK: - The next round

    /// - Parameter isUnfinished: whether the group needs a round even without any change.
    mutating func plan(new: Set<Int>, failed: Set<Int>, isUnfinished: Bool, at now: Instant)
        -> Plan?
    {
        updateRetries(for: failed, at: now)
        let room: Instant = roomForRound ?? now
        // Without a recent failure nothing waits: most commands are reloads, which have no limit.
        let start: Instant = min(room, lastFailedRun.map { $0 + Self.startLimitInterval } ?? now)
        let expectsFailure: Bool = isDown || retries.contains { $0.rollbacks > 0 }
        func plan(_ retry: Retry, at time: Instant) -> Plan {
            Plan(
                changes: retry.changes, time: max(time, expectsFailure ? room : start),
                isRepeated: retry.pause > .zero)
        }

        let due: Retry? = retries.first { retry in
            let equalsOutageRound: Bool = isDown && retry.changes == failed
            return retry.time.map { $0 <= now } == true && !equalsOutageRound
        }
        if let due, isTurnOfRetry { return plan(due, at: now) }
        if !new.isEmpty {
            return Plan(changes: isDown ? new.union(failed) : new, time: start, new: new)
        }
        if let outage { return Plan(changes: failed, time: max(outage.end, room)) }
        if let due { return plan(due, at: now) }
        if isUnfinished { return Plan(changes: [], time: expectsFailure ? room : start) }
        return retries.compactMap { retry in retry.time.map { plan(retry, at: $0) } }
            .min { $0.time < $1.time }
    }

    /// Drops the changes that have been loaded or replaced.
    private mutating func updateRetries(for failed: Set<Int>, at now: Instant) {
        for index in retries.indices { retries[index].changes.formIntersection(failed) }
        let batches: [Set<Int>] = batches
        retries.removeAll { retry in
            let isRedundant: Bool =
                retry.kind == .union && batches.contains(where: retry.changes.isSubset)
            let isUsedUp: Bool = retry.kind == .part && retry.time == nil
            return retry.changes.isEmpty || isRedundant || isUsedUp
        }
        // These have failed in another group, such as that of a command before its edit.
        let inherited: Set<Int> = failed.subtracting(batches.joined())
        if !inherited.isEmpty { retries.append(Retry(kind: .batch, changes: inherited, time: now)) }
    }

    private var batches: [Set<Int>] { retries.filter { $0.kind == .batch }.map(\.changes) }

    /// When the start limit has room for all runs of a round; nil if there were too few to matter.
    private var roomForRound: Instant? {
        runs.dropLast(Self.startLimit - Self.maxRunsPerRound).last
            .map { $0 + Self.startLimitInterval }
    }

    // MARK: - Results

    mutating func recordRun(hasFailed: Bool, at now: Instant) {
        runs = runs.suffix(Self.startLimit - 1) + [now]
        if hasFailed { lastFailedRun = now }
    }

    /// - Parameter held: the changes of the plan that are still not loaded.
    /// - Parameter suspects: those that were taken back after a failed command.
    mutating func record(
        _ outcome: Outcome, of plan: Plan, held: Set<Int>, suspects: Set<Int>, at now: Instant
    ) {
        let isRetryOfAll: Bool = isDown && batches.allSatisfy(plan.changes.isSuperset)
        isTurnOfRetry = !plan.new.isEmpty || isRetryOfAll
        if !held.isDisjoint(with: plan.new) {
            retryCauses = []
            retries.append(Retry(kind: .batch, changes: plan.new, time: now))
            uniteBatches(at: now)
        }
        // systemd counts its own restarts of the service too, so wait for a whole interval.
        let hasRunTwice: Bool = outcome != .loaded && outcome != .stuck
        let shortest: Duration = hasRunTwice ? Self.startLimitInterval : Self.minPause
        func doubled(_ pause: Duration) -> Duration { min(max(pause * 2, shortest), Self.maxPause) }

        let tried: [Retry] = retries.filter { $0.changes == plan.changes }
        retries.removeAll { $0.changes == plan.changes }
        switch outcome {
        case .loaded, .rolledBack:
            outage = nil
            for retry in tried {
                postpone(retry, by: doubled(retry.pause), after: outcome, suspects, at: now)
            }
        case .down, .stuck:
            // The changes are not at fault, so they stay due.
            retries += tried
            if isRetryOfAll, plan.new.isEmpty {
                let pause: Duration = doubled(outage?.pause ?? .zero)
                outage = (pause, now + pause)
                for batch in batches { divide(batch.intersection(suspects), at: now) }
            } else if outage == nil || !plan.new.isEmpty {
                // New changes shorten the pause, and never extend it.
                outage = (shortest, min(now + shortest, outage?.end ?? now + shortest))
            }
        }
    }

    private mutating func postpone(
        _ tried: Retry, by pause: Duration, after outcome: Outcome, _ suspects: Set<Int>,
        at now: Instant
    ) {
        var retry: Retry = tried
        if outcome == .rolledBack {
            retry.rollbacks += 1
            if retry.kind == .batch, !retry.isDivided {
                divide(suspects, at: now)
                retry.isDivided = Self.divisibleSizes.contains(suspects.count)
            }
        }
        retry.pause = pause
        retry.time = retry.rollbacks < retry.maxRollbacks ? now + pause : nil
        retries.append(retry)
    }

    /// Schedules each change of a small batch alone.
    private mutating func divide(_ changes: Set<Int>, at now: Instant) {
        guard Self.divisibleSizes.contains(changes.count) else { return }
        for change in changes.sorted() {
            let isScheduled: Bool = retries.contains { $0.kind == .part && $0.changes == [change] }
            if !isScheduled {
                retries.insert(Retry(kind: .part, changes: [change], time: now), at: 0)
            }
        }
    }

    /// Schedules the two latest batches together, and then all.
    private mutating func uniteBatches(at now: Instant) {
        let ordered: [Set<Int>] = batches.sorted { ($0.max() ?? 0) < ($1.max() ?? 0) }
        let latest: Set<Int> = Set(ordered.suffix(2).joined())
        let all: Set<Int> = Set(ordered.joined())
        let unions: [Set<Int>] = latest == all ? [all] : [latest, all]
        retries.removeAll { $0.kind == .union }
        retries.insert(
            contentsOf: unions.map { Retry(kind: .union, changes: $0, time: now) }, at: 0)
    }

    // MARK: - Reasons for an early retry

    /// Retries all batches once, because a failed file may have needed one of these.
    mutating func noteLoad(of paths: [String], at now: Instant) {
        guard retryCauses.count < Self.maxRetries,
            let cause = paths.first(where: { !retryCauses.contains($0) })
        else { return }
        retryCauses.insert(cause)
        for index in retries.indices where retries[index].kind == .batch {
            retries[index].time = now
        }
    }

    /// Retries the rest of a change's batch once, because the replaced file may have been the bad one.
    mutating func noteReplacement(in change: Int, at now: Instant) {
        for index in retries.indices
        where retries[index].kind == .batch && retries[index].changes.contains(change) {
            retries[index].time = now
        }
    }

    mutating func restartRetries(at now: Instant) {
        retries = batches.map { Retry(kind: .batch, changes: $0, time: now) }
        uniteBatches(at: now)
        retryCauses = []
        outage = nil
    }
}
