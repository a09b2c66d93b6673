import EtcdMessages
import EtcdWire

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// The retained changes of some keys: the newest revision first, and each revision by key.
package struct ChangeLog {
    private static let pageChanges: Int64 = 256

    private let client: KVClient
    /// The request for the next page; nil after the last one.
    private var request: Martletpb_ChangesRequest?
    private var page: ArraySlice<Etcd.ChangeRecord> = []
    /// As in `ChangeHistory`; known after the first call of `nextRevision`.
    package private(set) var truncatedRevisions: [Int64] = []

    /// - Parameter ranges: the keys to list, as far as the caller may read them.
    package init(_ client: KVClient, ranges: [KeyRange]) {
        self.client = client
        request = .with {
            $0.limit = Self.pageChanges
            $0.ranges = ranges.map { range in
                .with { ($0.key, $0.rangeEnd) = (Data(range.start), Data(range.end)) }
            }
        }
    }

    /// The changes of the next older revision; nil after the oldest.
    package mutating func nextRevision() async throws(KVClientError) -> [Etcd.ChangeRecord]? {
        var changes: [Etcd.ChangeRecord] = []
        while true {
            let revision = (changes.first ?? page.first)?.kv.modRevision
            while page.first != nil, page.first?.kv.modRevision == revision {
                changes.append(page.removeFirst())
            }
            guard page.isEmpty, var next = request, revision ?? next.revision == next.revision
            else {
                return changes.isEmpty ? nil : changes
            }
            let response: Martletpb_ChangesResponse = try await client.call(
                .changes, next, effect: .reads)
            truncatedRevisions = response.truncatedRevisions
            (next.revision, next.fromKey) = (response.nextRevision, response.nextKey)
            (page, request) = (response.changes[...], next.revision > 0 ? next : nil)
        }
    }
}

extension KVClient {
    /// Removes a key's old values from the change history on all members. Requires the root role.
    ///
    /// The revision history holds them until it is compacted.
    ///
    /// - Returns: the number of values removed, and the store's revision.
    package func purgeHistory(
        of key: [UInt8]
    ) async throws(KVClientError) -> (count: Int64, revision: Int64) {
        let response: Martletpb_PurgeResponse = try await call(
            .purge, Martletpb_PurgeRequest.with { $0.key = Data(key) }, effect: .writes)
        return (response.purged, response.header.revision)
    }
}
