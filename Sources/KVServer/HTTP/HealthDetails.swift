import EtcdWire
import KVCore
import MartletJSONCoding
import MartletReplica
import NIOCore

/// The per-component status that `/health?details` returns.
///
/// A component that is down needs an operator's attention, although the member may still be
/// serving.
struct HealthDetails {
    /// A log sync that takes longer than this delays clients noticeably.
    private static let maxSyncLatency = TimeAmount.seconds(1)

    private struct Part {
        let name: String
        var latency: TimeAmount?
        /// The problem, or nil if the component is healthy.
        let error: String?
    }

    private let parts: [Part]

    /// - Parameters:
    ///   - failure: The error of a linearizable read, or nil if it succeeded.
    ///   - latency: The latency of that read.
    init(
        _ status: MemberStatus, _ host: MemberDetails, quorumFailure failure: String?,
        quorumTook latency: TimeAmount
    ) {
        let sync = host.syncMicroseconds.map { TimeAmount.microseconds(Int64(clamping: $0)) }
        let isFull = status.alarms.contains { $0.kind == .noSpace }
        let isSyncSlow: Bool = sync.map { $0 > Self.maxSyncLatency } ?? false
        let spaceError: String? =
            if status.isDiskFull {
                "the disk is full: writes are rejected"
            } else if isFull {
                "the space quota is exceeded: writes are rejected"
            } else {
                nil
            }
        parts = [
            Part(name: "leader", error: status.leader == nil ? "no leader is known" : nil),
            Part(name: "quorum", latency: latency, error: failure),
            Part(
                name: "diskSync", latency: sync,
                error: isSyncSlow ? "writes to the log are slow" : nil),
            Part(name: "appliedLag", error: status.isBehind ? "behind the cluster" : nil),
            Part(name: "space", error: spaceError),
        ]
    }

    var json: JSON {
        .object(
            parts.map { part in
                let latency = part.latency.map { JSON.number(Double($0.nanoseconds / 1_000) / 1e3) }
                return (
                    part.name,
                    .object([
                        ("status", .string(part.error == nil ? "UP" : "DOWN")),
                        ("latencyMs", latency ?? .null),
                        ("error", part.error.map { .string($0) } ?? .null),
                    ])
                )
            })
    }
}
