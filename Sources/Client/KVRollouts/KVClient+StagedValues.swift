import EtcdWire
import KVClient

/// One-time reads of what a subscriber sees. They report nothing to the cluster.
extension KVClient {
    /// The staged values that a subscriber receives for a range, under their target keys and
    /// sorted.
    ///
    /// - Parameters:
    ///   - revision: 0 for the latest.
    ///   - rolloutsDenied: called if the client may not read rollouts, and so sees no staged
    ///     values.
    /// - Returns: also the revision at which to read the stable values.
    package func stagedValues(
        in keys: KeyRange, as subscriber: Subscriber, revision: Int64,
        rolloutsDenied: (KVClientError) -> Void
    ) async throws(KVClientError) -> (pairs: [Etcd.KeyValue], revision: Int64) {
        var request = Etcd.RangeRequest.keys(.prefix(ReservedKeys.rollouts))
        request.revision = revision
        let response: Etcd.RangeResponse
        do throws(KVClientError) {
            response = try await range(request)
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            rolloutsDenied(error)
            return ([], revision)
        }
        var view = SubscriberView(subscriber, keys)
        view.replaceRollouts(with: response.kvs)
        return (view.all(), revision > 0 ? revision : response.header.revision)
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
        let replaced = Set(staged.pairs.map(\.key))
        response.kvs = (response.kvs.filter { !replaced.contains($0.key) } + staged.pairs)
            .sorted { $0.key.lexicographicallyPrecedes($1.key) }
        response.count = Int64(response.kvs.count)
        return response
    }
}
