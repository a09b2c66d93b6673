/// A program since its last start or reload.
struct ProgramRun {
    /// Nil once it has been ready, or its time is up.
    var startingSince: Duration?
    var readySince: Duration?
    /// The number of failed readiness checks since the last one that passed.
    var failedChecks: Int = 0
    /// The newest change when a check last passed. A later one may be the fix for a failure.
    var changeAtLastPass: Int64?
    var outage: SuspectedOutage?
    var wasReloaded: Bool = false
    var isCached: Bool = false

    var isReady: Bool { readySince != nil }
    var passesChecks: Bool { isReady && failedChecks == 0 }

    mutating func recordCheck(passed: Bool, at now: Duration) {
        if passed {
            failedChecks = 0
            outage = nil
            startingSince = nil
            readySince = readySince ?? now
        } else {
            failedChecks += 1
            if failedChecks >= ProgramPolicy.failedCheckLimit { readySince = nil }
        }
    }
}
