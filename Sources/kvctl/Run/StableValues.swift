import FoundationEssentials
import KVClient

/// The stable values of one prefix as of the last read, so that the next one transfers only what has
/// changed.
struct StableValues {
    private var pairs: [Data: Etcd.KeyValue] = [:]
    /// 0 if nothing is known.
    private var revision: Int64 = 0
    private var clusterID: UInt64 = 0

    /// - Parameter wanted: 0 for the latest.
    mutating func read(_ prefix: [UInt8], at wanted: Int64, _ client: KVClient)
        async throws(KVClientError) -> (pairs: [Etcd.KeyValue], revision: Int64)
    {
        var request: Etcd.RangeRequest = .keys(.prefix(prefix))
        request.revision = wanted
        request.minModRevision = revision > 0 ? revision + 1 : 0
        let response: Etcd.RangeResponse = try await client.range(request)
        let readAt: Int64 = wanted == 0 ? response.header.revision : wanted
        for pair in response.kvs { pairs[pair.key] = pair }
        // The count ignores the filter, so it shows a deletion.
        let isComplete: Bool =
            pairs.count == response.count && readAt >= revision
            && response.header.clusterID == clusterID
        guard revision == 0 || isComplete else {
            self = StableValues()
            return try await read(prefix, at: wanted, client)
        }
        (revision, clusterID) = (readAt, response.header.clusterID)
        return (Array(pairs.values), readAt)
    }
}
