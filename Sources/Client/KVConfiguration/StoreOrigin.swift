import KVClient

/// A cluster, and a revision at which it had keys under the prefix. It distinguishes a prefix whose
/// keys were deleted from that of a rebuilt store.
struct StoreOrigin: Equatable, Sendable {
    let clusterID: UInt64
    let revision: Int64

    /// Nil if the prefix is empty.
    static func read(of prefix: String, _ client: KVClient) async throws(KVClientError) -> Self? {
        let response = try await count(prefix, at: 0, client)
        guard response.count > 0 else { return nil }
        return Self(clusterID: response.header.clusterID, revision: response.header.revision)
    }

    /// Whether the client now reaches a store with another history.
    func isReplaced(for prefix: String, _ client: KVClient) async throws(KVClientError) -> Bool {
        let newest: Etcd.ResponseHeader = try await Self.count(prefix, at: 0, client).header
        if newest.clusterID != clusterID || newest.revision < revision { return true }
        // Members that start empty with the same flags get the same ID, and their revision rises.
        do throws(KVClientError) {
            return try await Self.count(prefix, at: revision, client).count == 0
        } catch {
            guard error.kind == .refused(.outOfRange) else { throw error }
            return false
        }
    }

    private static func count(_ prefix: String, at revision: Int64, _ client: KVClient)
        async throws(KVClientError) -> Etcd.RangeResponse
    {
        var request = Etcd.RangeRequest.keys(.prefix(prefix))
        request.countOnly = true
        request.revision = revision
        return try await client.range(request)
    }
}
