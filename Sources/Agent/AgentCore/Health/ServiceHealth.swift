import KVDiscovery

/// A service and the state of its checks, from which its registered instance is derived.
package struct ServiceHealth: Sendable {
    /// The maximum size of a check's reason in the store. The agent's own status has more of it.
    private static let maxStoredBytes = 256

    package private(set) var definition: ServiceDefinition
    /// The state of each check, in definition order.
    package private(set) var checks: [CheckHealth]

    /// Creates the state of a service whose checks have not run yet.
    package init(_ definition: ServiceDefinition, at now: ContinuousClock.Instant) {
        self.definition = definition
        checks = definition.checks.map { CheckHealth($0, at: now) }
    }

    /// Adopts the check statuses from before the agent's restart, which apply until the first
    /// results.
    package mutating func restore(_ earlier: [ServiceInstance.Check]) {
        // Unnamed checks of one kind share a name. Without a matching ID they are paired in order.
        var earlier = earlier
        let ids = Set(definition.checks.map(\.id))
        for (index, check) in definition.checks.enumerated() {
            let match =
                earlier.firstIndex { $0.id == check.id && $0.name == check.name }
                ?? earlier.firstIndex { $0.name == check.name && !ids.contains($0.id) }
            guard let match else { continue }
            checks[index].restore(earlier.remove(at: match))
        }
    }

    /// Records a check's result; returns true if the check's status changed.
    package mutating func record(
        _ result: CheckResult, ofCheck index: Int, at now: ContinuousClock.Instant
    ) -> Bool {
        checks[index].record(result, definition.checks[index].thresholds, at: now)
    }

    /// The oldest of its own checks' latest results. Nil if one has failed, or there is none.
    var passedAt: ContinuousClock.Instant? {
        let own: [CheckHealth] = zip(definition.checks, checks).filter { !$0.0.isOfNode }.map(\.1)
        let times: [ContinuousClock.Instant] = own.compactMap(\.passedAt)
        return times.count == own.count ? times.min() : nil
    }

    /// Takes the states of the node's checks from the node, which runs them.
    mutating func adopt(from node: ServiceHealth) {
        for (index, check) in definition.checks.enumerated() where check.isOfNode {
            guard let source = node.definition.checks.firstIndex(of: check) else { continue }
            checks[index] = node.checks[source]
        }
    }

    /// Restarts the deregistration timer of a check that was registered again.
    mutating func noteRegistration(ofCheck index: Int, at now: ContinuousClock.Instant) {
        checks[index].registered = now
    }

    /// Replaces the definition. Unchanged checks keep their state.
    package mutating func update(
        _ definition: ServiceDefinition, at now: ContinuousClock.Instant
    ) {
        let known = Dictionary(
            zip(self.definition.checks, checks).map { ($0.stableID, ($0.probe, $1)) },
            uniquingKeysWith: { first, _ in first })
        self.definition = definition
        checks = definition.checks.map { check in
            guard let (probe, health) = known[check.stableID] else {
                return CheckHealth(check, at: now)
            }
            return probe == check.probe ? health : health.renewed()
        }
    }

    /// When the service will be deregistered if its checks stay critical; nil for never. Each check
    /// has its own timer.
    package var deregistrationTime: ContinuousClock.Instant? {
        zip(definition.checks, checks).compactMap { definition, check in
            guard check.status == .critical, let first = check.firstResult else { return nil }
            return definition.deregisterAfter.map { max(check.since, check.registered, first) + $0 }
        }.min()
    }

    /// The instance to register; nil if the service has been critical for too long.
    package func instance(
        on machine: ServiceDefinition.Machine, at now: ContinuousClock.Instant
    ) -> ServiceInstance? {
        if let deregistrationTime, now >= deregistrationTime { return nil }
        return definition.instance(on: machine, results)
    }

    /// The results as they are stored.
    var results: [ServiceInstance.Check] {
        zip(definition.checks, checks).map { definition, check in
            var result = ServiceInstance.Check(
                name: definition.name, status: check.status, reason: Self.shortened(check.reason))
            result.id = definition.id
            result.notes = Self.shortened(definition.notes)
            result.kind = definition.probe.kind
            return result
        }
    }

    /// The results with their latest output in full, followed by the maintenance modes.
    var latestResults: [ServiceInstance.Check] {
        zip(results, checks).map { result, check in
            var result = result
            result.reason = check.last?.reason ?? check.reason
            return result
        } + definition.maintenanceChecks
    }

    static func shortened(_ text: String) -> String {
        String(decoding: text.utf8.prefix(maxStoredBytes), as: UTF8.self)
    }
}
