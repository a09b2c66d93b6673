import EtcdWire
import KVClient
import KVRollouts
import MartletTextDecoding

/// A key or prefix whose newest values some subscribers have not applied, because of a failure.
struct RejectedValues: Sendable {
    let range: String
    /// The first subscriber, and its explanation.
    let subscriber: String
    let cause: String
    let otherCount: Int

    /// The instances of applications are left to `BlockedChange`.
    static func readAll(_ client: KVClient) async throws(KVClientError) -> [RejectedValues] {
        let pairs: [Etcd.KeyValue] = try await client.readableState(under: ReservedKeys.instances)
            .pairs
        let failed: [SubscriberStatus] = pairs.compactMap { SubscriberStatus($0) }
            .filter { !$0.failureReason.isEmpty && !$0.isInApplication }
        return Dictionary(grouping: failed, by: \.range.exact).sorted { $0.key < $1.key }.map {
            range, statuses in
            let cause = statuses[0].failureReason.utf8.prefix(BlockedChange.maxCauseBytes)
            return RejectedValues(
                range: range.text, subscriber: statuses[0].subscriber.name,
                cause: String(untrusted: cause), otherCount: statuses.count - 1)
        }
    }
}
