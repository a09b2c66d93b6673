import KVDiscovery

/// The state of one health check. A change of status requires the configured number of consecutive
/// results.
package struct CheckHealth: Hashable, Sendable {
    package private(set) var status: ServiceInstance.Status
    /// The output of the result that set the status; empty before the first result.
    package private(set) var reason = ""
    /// When the status last changed.
    package private(set) var since: ContinuousClock.Instant
    /// When the check was last registered. Its deregistration timer starts no earlier.
    var registered: ContinuousClock.Instant
    /// The latest result, even if it did not change the status.
    package private(set) var last: CheckResult?
    /// When the first result came. The initial status starts no deregistration timer.
    private(set) var firstResult: ContinuousClock.Instant?
    /// When the latest run began, unless it has failed.
    private(set) var passedAt: ContinuousClock.Instant?
    private var successes = 0
    private var failures = 0

    /// Creates the state of a check that has not run yet.
    package init(_ definition: CheckDefinition, at now: ContinuousClock.Instant) {
        status = definition.initialStatus
        since = now
        registered = now
    }

    /// Adopts the status from before the agent's restart, which applies until the first result.
    package mutating func restore(_ earlier: ServiceInstance.Check) {
        guard last == nil else { return }
        status = earlier.status
        reason = earlier.reason
    }

    /// Records a result; returns true if the status changed.
    package mutating func record(
        _ result: CheckResult, _ rows: CheckDefinition.Thresholds, at now: ContinuousClock.Instant
    ) -> Bool {
        let isFirst = last == nil
        last = result
        firstResult = firstResult ?? now
        passedAt = result.status.isInService ? result.startedAt ?? now : nil
        let next: ServiceInstance.Status?
        if result.status.isInService {
            successes += 1
            failures = 0
            next = isFirst || successes >= rows.successes ? result.status : nil
        } else {
            failures += 1
            successes = 0
            if isFirst || result.bypassesThreshold || failures >= rows.failuresBeforeCritical {
                next = .critical
            } else {
                next = failures >= rows.failuresBeforeWarning ? .warning : nil
            }
        }
        guard let next else { return false }
        guard next != status else {
            // The initial status has no reason yet.
            if isFirst { reason = result.reason }
            return false
        }
        status = next
        reason = result.reason
        since = now
        return true
    }

    /// The same status for a check whose probe has changed. Its next result takes effect
    /// immediately.
    package func renewed() -> CheckHealth {
        var health = self
        health.last = nil
        health.successes = 0
        health.failures = 0
        return health
    }
}
