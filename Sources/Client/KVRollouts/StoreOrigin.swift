import KVClient

/// A cluster, and a revision at which it had keys in a range. It distinguishes a range whose
/// keys were deleted from that of a rebuilt store.
package struct StoreOrigin: Equatable, Sendable {
    package static let rebuiltText: String =
        "the store was rebuilt and has no keys here; restore it, or write a key"

    package let clusterID: UInt64
    package let revision: Int64

    package init(clusterID: UInt64, revision: Int64) {
        self.clusterID = clusterID
        self.revision = revision
    }

    /// Nil if the range is empty.
    package static func read(of range: KeyRange, _ client: KVClient) async throws(KVClientError)
        -> Self?
    {
        let response = try await count(range, at: 0, client)
        guard response.count > 0 else { return nil }
        return Self(clusterID: response.header.clusterID, revision: response.header.revision)
    }

    /// Whether the client now reaches a store with another history.
    package func isReplaced(for range: KeyRange, _ client: KVClient) async throws(KVClientError)
        -> Bool
    {
        let newest: Etcd.ResponseHeader = try await Self.count(range, at: 0, client).header
        guard newest.clusterID == clusterID else { return true }
        return try await Self.hasLost(range, at: revision, client)
    }

    /// Whether the store never had the keys that a range had at a revision. That is false for a
    /// restored store, which has compacted that revision.
    package static func hasLost(_ range: KeyRange, at revision: Int64, _ client: KVClient)
        async throws(KVClientError) -> Bool
    {
        guard try await count(range, at: 0, client).header.revision >= revision else { return true }
        // Members that start empty with the same flags get the same ID, and their revision rises.
        do throws(KVClientError) {
            return try await count(range, at: revision, client).count == 0
        } catch {
            guard error.kind == .refused(.outOfRange) else { throw error }
            return false
        }
    }

    static func count(_ range: KeyRange, at revision: Int64, _ client: KVClient)
        async throws(KVClientError) -> Etcd.RangeResponse
    {
        var request = Etcd.RangeRequest.keys(range)
        request.countOnly = true
        request.revision = revision
        return try await client.range(request)
    }
}
