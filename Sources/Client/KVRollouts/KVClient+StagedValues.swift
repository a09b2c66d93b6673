import EtcdWire
import KVClient

/// The staged values that a subscriber receives for a range.
package struct StagedValues: Sendable {
    /// Under their target keys, and sorted.
    package var pairs: [Etcd.KeyValue] = []
    /// The rollouts that supply them.
    package var rollouts: Set<DeliveredRollout> = []
    /// The revision at which to read the stable values.
    package var revision: Int64

    /// No staged values.
    package init(revision: Int64) { self.revision = revision }

    /// Removes the values of some keys, and the rollouts that supply no others.
    package mutating func removeAll(where isRemoved: (_ key: [UInt8]) -> Bool) {
        pairs.removeAll { isRemoved([UInt8]($0.key)) }
        rollouts = rollouts.filter { rollout in
            pairs.contains { $0.key.starts(with: rollout.prefix) }
        }
    }

    /// Replaces and adds to stable pairs that are sorted by key.
    package func overlay(_ stable: [Etcd.KeyValue]) -> [Etcd.KeyValue] {
        guard !pairs.isEmpty else { return stable }
        let replaced = Set(pairs.map(\.key))
        return (stable.filter { !replaced.contains($0.key) } + pairs)
            .sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }
}

/// One-time reads of what a subscriber sees. They report nothing to the cluster.
extension KVClient {
    /// Reads the staged values that a subscriber receives for a range.
    ///
    /// - Parameters:
    ///   - revision: 0 for the latest.
    ///   - isSerializable: whether a member may respond without asking the leader.
    ///   - rolloutsDenied: called if the client may not read rollouts, and so sees no staged
    ///     values.
    package func stagedValues(
        in keys: KeyRange, as subscriber: Subscriber, revision: Int64,
        isSerializable: Bool = false, rolloutsDenied: (KVClientError) -> Void
    ) async throws(KVClientError) -> StagedValues {
        let values: KeyRange = Rollout.valueRange(keys)
        let ranges: [KeyRange] = [
            .prefix(ReservedKeys.rolloutRecords), .prefix(ReservedKeys.refusals), values,
        ]
        let reads: [KVTransaction.Operation] = ranges.map { range in
            .get(range) {
                $0.revision = revision
                $0.serializable = isSerializable
            }
        }
        let response: Etcd.TxnResponse
        do throws(KVClientError) {
            response = try await txn(KVTransaction(then: reads).request)
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            rolloutsDenied(error)
            return StagedValues(revision: revision)
        }
        var view = SubscriberView(subscriber, keys)
        view.replaceRollouts(with: response.responses.flatMap(\.responseRange.kvs))
        var staged = StagedValues(
            revision: revision > 0 ? revision : response.header.revision)
        staged.pairs = view.all()
        staged.rollouts = view.visibleRollouts
        return staged
    }

    /// A whole range as a subscriber sees it at one revision, sorted by key.
    package func range(
        _ keys: KeyRange, as subscriber: Subscriber, revision: Int64 = 0,
        rolloutsDenied: (KVClientError) -> Void = { _ in }
    ) async throws(KVClientError) -> Etcd.RangeResponse {
        let staged = try await stagedValues(
            in: keys, as: subscriber, revision: revision, rolloutsDenied: rolloutsDenied)
        var request = Etcd.RangeRequest.keys(keys)
        request.revision = staged.revision
        var response = try await range(request)
        guard !staged.pairs.isEmpty else { return response }
        response.kvs = staged.overlay(response.kvs)
        response.count = Int64(response.kvs.count)
        return response
    }
}
