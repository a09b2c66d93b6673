/// Decides which changes of a group the next round tries, and when.
///
/// New changes are tried together, and without those that have failed. Failed ones are tried all
/// together, each alone and in pairs, because a certificate and its key can arrive in two writes,
/// and beside a bad value. Each such combination has its own backoff.
struct RoundSchedule: Sendable {
    typealias Instant = ContinuousClock.Instant

    struct Plan {
        let changes: Set<Int>
        var time: Instant
        var isNew: Bool = false
    }

    enum Outcome {
        /// The service has loaded whatever passed the checks.
        case loaded
        /// The command succeeded only with the old files.
        case rolledBack
        /// The command failed with both versions.
        case down
        /// The command failed, and there is no other version; or a file could not be taken back.
        case stuck
    }

    private struct Failures {
        var pause: Duration = .zero
        var rollbacks: Int = 0
        /// Nil once the retries have ended.
        var retryTime: Instant?
    }

    private static let minPause: Duration = .seconds(1)
    private static let maxPause: Duration = .seconds(60)
    /// How often the same contents may disturb a running service again: as time passes, and as many
    /// times because another file has changed.
    private static let maxRetries: Int = 5
    /// Only the latest failed changes are tried in pairs, whose number grows quadratically.
    private static let maxPairedChanges: Int = 12
    /// systemd's defaults of `StartLimitBurst=` and `StartLimitIntervalSec=`.
    private static let startLimit: Int = 5
    private static let startLimitInterval: Duration = .seconds(10)
    private static let maxRunsPerRound: Int = 3

    private var failures: [Set<Int>: Failures] = [:]
    /// The other files whose changes have caused a retry.
    private var retryCauses: Set<String> = []
    /// The pause of all retries while the command fails with any contents.
    private var outage: (pause: Duration, end: Instant)?
    /// When the latest runs of the command ended.
    private var runs: [Instant] = []
    private var lastFailedRun: Instant?
    private var wasLastRoundNew: Bool = false
    /// The position of its last round among those of all groups.
    var lastRoundNumber: Int = 0

    var isDown: Bool { outage != nil }

    func hasGivenUp(on change: Int) -> Bool {
        failures[[change]].map { $0.retryTime == nil } ?? false
    }

    // MARK: - The next round

    /// - Parameter isUnfinished: whether the group needs a round even without any change.
    mutating func plan(new: Set<Int>, failed: Set<Int>, isUnfinished: Bool, at now: Instant)
        -> Plan?
    {
        failures = failures.filter { $0.key.isSubset(of: failed) }
        var retry: Plan? = nextRetry(of: failed, isUnfinished: isUnfinished, at: now)
        // They take turns, so that a list that changes all the time cannot starve a retry.
        let hasTurn: Bool = wasLastRoundNew && retry.map { $0.time <= now } == true
        let room: Instant = roomForRound ?? now
        // Without a recent failure nothing waits: most commands are reloads, which have no limit.
        let start: Instant = min(room, lastFailedRun.map { $0 + Self.startLimitInterval } ?? now)
        if !new.isEmpty, !hasTurn { return Plan(changes: new, time: start, isNew: true) }
        let expectsFailure: Bool = isDown || failures.values.contains { $0.rollbacks > 0 }
        if let time = retry?.time { retry?.time = max(time, expectsFailure ? room : start) }
        return retry
    }

    private func nextRetry(of failed: Set<Int>, isUnfinished: Bool, at now: Instant) -> Plan? {
        let earliest: Instant = max(now, outage?.end ?? now)
        let combinations: [Set<Int>] = Self.combinations(of: failed)
        if let untried = combinations.first(where: { failures[$0] == nil }) {
            return Plan(changes: untried, time: earliest)
        }
        let first: Plan? = combinations.compactMap { changes in
            failures[changes]?.retryTime.map { Plan(changes: changes, time: $0) }
        }.min { $0.time < $1.time }
        if let first, first.time <= earliest { return Plan(changes: first.changes, time: earliest) }
        return isUnfinished ? Plan(changes: [], time: earliest) : first
    }

    private static func combinations(of changes: Set<Int>) -> [Set<Int>] {
        guard !changes.isEmpty else { return [] }
        let newestFirst: [Int] = changes.sorted(by: >)
        let paired: ArraySlice<Int> = newestFirst.prefix(maxPairedChanges)
        let pairs: [Set<Int>] = paired.flatMap { later in
            paired.filter { $0 < later }.map { Set([later, $0]) }
        }
        return [changes] + newestFirst.map { [$0] } + pairs
    }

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

    /// The next `plan` drops the entry again if all of these changes are loaded.
    mutating func record(_ outcome: Outcome, of plan: Plan, hasLeftFiles: Bool, at now: Instant) {
        wasLastRoundNew = plan.isNew
        if plan.isNew, hasLeftFiles { retryCauses = [] }
        // systemd counts its own restarts of the service too, so wait for a whole interval.
        let hasRunTwice: Bool = outcome == .rolledBack || outcome == .down
        let shortest: Duration = hasRunTwice ? Self.startLimitInterval : Self.minPause
        func doubled(_ pause: Duration) -> Duration { min(max(pause * 2, shortest), Self.maxPause) }

        var entry: Failures = failures[plan.changes] ?? Failures()
        switch outcome {
        case .loaded, .rolledBack:
            outage = nil
            if outcome == .rolledBack { entry.rollbacks += 1 }
            entry.pause = doubled(entry.pause)
            entry.retryTime = entry.rollbacks > Self.maxRetries ? nil : now + entry.pause
        case .down, .stuck:
            if plan.isNew {
                // New changes shorten the pause, and never extend it.
                outage = (shortest, min(now + shortest, outage?.end ?? now + shortest))
            } else {
                let pause: Duration = doubled(outage?.pause ?? .zero)
                outage = (pause, now + pause)
            }
            entry.retryTime = now
        }
        if !plan.changes.isEmpty { failures[plan.changes] = entry }
    }

    /// Retries at once, because a failed file may have needed one of these.
    mutating func noteLoad(of paths: [String], at now: Instant) {
        guard retryCauses.count < Self.maxRetries,
            let cause = paths.first(where: { !retryCauses.contains($0) })
        else { return }
        retryCauses.insert(cause)
        for changes in Array(failures.keys) { failures[changes]?.retryTime = now }
    }

    mutating func forgetFailures(of change: Int) {
        failures = failures.filter { !$0.key.contains(change) }
    }

    mutating func forgetFailures() {
        failures = [:]
        retryCauses = []
        outage = nil
    }
}
