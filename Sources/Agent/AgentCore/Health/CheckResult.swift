import KVDiscovery

/// The result of one run of a health check.
package struct CheckResult: Hashable, Sendable {
    /// Longer reasons are truncated.
    static let maxReasonBytes = 4_096

    /// The result of a TTL check without a timely update.
    static let expired = CheckResult(.critical, "the TTL expired without an update")

    /// `passing`, `warning` or `critical`.
    package var status: ServiceInstance.Status
    /// The check's output, for the operator.
    package var reason: String
    /// Whether the result bypasses the threshold of consecutive results, as a script timeout does.
    package var bypassesThreshold = false
    /// When the run began; nil for a report.
    var startedAt: ContinuousClock.Instant?

    /// Creates a result, truncating a long reason.
    package init(
        _ status: ServiceInstance.Status, _ reason: String, bypassesThreshold: Bool = false
    ) {
        self.status = status
        let bytes = reason.utf8
        self.reason =
            bytes.count <= Self.maxReasonBytes
            ? reason : String(decoding: bytes.prefix(Self.maxReasonBytes), as: UTF8.self) + "…"
        self.bypassesThreshold = bypassesThreshold
    }
}
