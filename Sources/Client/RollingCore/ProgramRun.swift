/// A program since its last start or reload.
struct ProgramRun {
    /// Nil once it has passed a check since the start or reload, or its time is up.
    var startingSince: Duration?
    var readySince: Duration?
    /// The number of failed readiness checks since the last one that passed.
    var failedChecks: Int = 0
    /// The newest change when a check last passed. A later one may be the fix for a failure.
    var changeAtLastPass: Int64?
    /// Whether the last readiness check got an HTTP response, with any status.
    var hasResponded: Bool = false
    /// Why the last readiness check has failed.
    var problem: String?
    /// The number of failed liveness checks in a row; nil until one has ended after its startup.
    var failedLivenessChecks: Int?
    var outage: SuspectedOutage?
    var wasReloaded: Bool = false
    var isCached: Bool = false
    /// The time from the start to the first check that passed. It stays through reloads.
    var timeToStart: Duration?

    var isReady: Bool { readySince != nil }
    var failsLivenessCheck: Bool { (failedLivenessChecks ?? 0) > 0 }
    var passesChecks: Bool { isReady && failedChecks == 0 }

    /// When a program that is not ready has exceeded its time for the start or reload.
    func endOfStartup(_ policy: ProgramPolicy) -> Duration? {
        isReady ? nil : startingSince.map { $0 + timeout(policy) }
    }

    /// Why it has failed at `endOfStartup`.
    func lateness(_ policy: ProgramPolicy) -> String {
        let limit: String =
            timeout(policy) == policy.readyTimeout
            ? "--ready-timeout" : "\(timeout(policy).components.seconds) s after its reload"
        return "\(policy.name) did not pass its readiness check within \(limit)"
            + (problem.map { ": \($0)" } ?? "")
    }

    private func timeout(_ policy: ProgramPolicy) -> Duration {
        wasReloaded ? policy.reloadTimeout(afterStartOf: timeToStart) : policy.readyTimeout
    }

    /// Without a liveness check, a sick program that responds with an error does not hang. Its
    /// database may be away, and restarting every instance would only prolong that outage.
    func isLive(_ health: ProgramHealth, _ policy: ProgramPolicy) -> Bool {
        guard startingSince == nil else { return true }
        return policy.checksLiveness ? !failsLivenessCheck : health != .sick || hasResponded
    }

    mutating func recordCheck(problem: String?, hasResponded: Bool, at now: Duration) {
        self.hasResponded = hasResponded
        self.problem = problem
        if problem == nil {
            failedChecks = 0
            outage = nil
            // The uptime after a reload counts from here too.
            if startingSince != nil || !isReady { readySince = now }
            if let startingSince, !wasReloaded { timeToStart = now - startingSince }
            startingSince = nil
        } else {
            failedChecks += 1
            guard failedChecks >= ProgramPolicy.failedCheckLimit else { return }
            // A slow reload does not respond. Error responses show that it has ended, and failed.
            if isReady, hasResponded { startingSince = nil }
            readySince = nil
        }
    }
}
