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

    private let store: any KeyStore
    /// The request for the next page; nil after the last one.
    private var request: Martletpb_ChangesRequest?
    private var page: ArraySlice<Etcd.ChangeRecord> = []
    /// As in `ChangeHistory`; known after the first call of `nextRevision`.
    package private(set) var truncatedRevisions: [Int64] = []
    /// Changes before this revision may have been discarded; known at the same time.
    package private(set) var oldestRevision: Int64 = 0

    /// - Parameters:
    ///   - ranges: the keys to list, as far as the caller may read them; empty for all keys.
    ///   - newest: the revision to start with, or 0 for the current one.
    package init(
        _ store: any KeyStore, ranges: [KeyRange], from newest: Int64 = 0, keysOnly: Bool = false
    ) {
        self.store = store
        request = .with {
            $0.limit = keysOnly ? 0 : Self.pageChanges
            $0.revision = newest
            $0.keysOnly = keysOnly
            $0.ranges = ranges.map { range in
                .with {
                    $0.key = Data(range.start)
                    $0.rangeEnd = Data(range.end)
                }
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
            guard page.isEmpty, var next = request, revision == nil || revision == next.revision
            else {
                return changes.isEmpty ? nil : changes
            }
            let response: Martletpb_ChangesResponse = try await store.changes(next)
            truncatedRevisions = response.truncatedRevisions
            oldestRevision = response.beginning
            next.revision = response.nextRevision
            next.fromKey = response.nextKey
            page = response.changes[...]
            request = next.revision > 0 ? next : nil
        }
    }
}

extension KeyStore {
    /// The note of a revision; nil if the change history has no key of it that the caller may read.
    package func changeNote(at revision: Int64) async throws(KVClientError) -> Etcd.ChangeNote? {
        var request = Martletpb_ChangesRequest()
        request.revision = revision
        request.limit = 1
        request.keysOnly = true
        do throws(KVClientError) {
            let response: Martletpb_ChangesResponse = try await changes(request)
            return response.changes.first { $0.kv.modRevision == revision }?.note
        } catch {
            // Servers other than Martlet have no change history.
            guard error.kind == .refused(.unimplemented) else { throw error }
            return nil
        }
    }
}

extension KVClient {
    package func changes(_ request: Martletpb_ChangesRequest) async throws(KVClientError)
        -> Martletpb_ChangesResponse
    {
        try await call(.changes, request, effect: .reads)
    }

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
