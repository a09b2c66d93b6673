import EtcdWire
import KVCore

/// Encodes a view as the database of an etcd snapshot, in chunks and on any thread. The caller
/// appends the SHA-256.
///
/// All revisions before the view's are marked compacted. The database has no members, which a
/// restore replaces, and no storage or cluster version, which would keep an older etcd from
/// starting.
package struct EtcdExport {
    /// The size at which a chunk ends. It can be larger by one value.
    private static let chunkBytes: Int = 1 << 20

    private var writer: BoltWriter

    /// Sorts and measures the whole view, which it retains.
    package init(_ view: StoreView) {
        let buckets: [(name: EtcdSchema.Bucket, elements: any BoltElements)] = [
            (.auth, Self.authSettings(view.auth)),
            (.authRoles, BoltPairs(view.auth.etcdRoles())),
            (.authUsers, BoltPairs(view.auth.etcdUsers())),
            (.key, KeyBucket(changes: ExportedChanges(view))),
            (.lease, LeaseBucket(view.allLeases())),
            (.meta, Self.compaction(at: view.revision)),
        ]
        writer = BoltWriter(buckets: buckets.map { ($0.name.rawValue, $0.elements) })
    }

    /// Estimates the memory that an export holds for its sorted keys and leases, in constant time.
    package static func indexBytes(for view: StoreView) -> Int {
        view.liveKeyCount * ExportedChanges.bytesPerKey
            + view.leaseCount * MemoryLayout<LeaseInfo>.stride
    }

    /// The size of all chunks together.
    package var byteCount: Int { writer.byteCount }

    /// Returns the next chunk, or nil after the last.
    package mutating func next() -> [UInt8]? { writer.next(minimumBytes: Self.chunkBytes) }

    private static func authSettings(_ auth: AuthState) -> BoltPairs {
        var revision: [UInt8] = []
        revision.append(bigEndian: Int64(bitPattern: auth.revision))
        return BoltPairs([
            (Array(EtcdSchema.authEnabled.utf8), [auth.isEnabled ? 1 : 0]),
            (Array(EtcdSchema.authRevision.utf8), revision),
        ])
    }

    /// Without these marks, etcd would serve older revisions from the incomplete history.
    private static func compaction(at revision: Int64) -> BoltPairs {
        var value: [UInt8] = []
        RevisionKey(revision: revision, isDeletion: false).append(subRevision: 0, to: &value)
        return BoltPairs(EtcdSchema.compactions.map { (Array($0.utf8), value) })
    }
}

private struct KeyBucket: BoltElements {
    let changes: ExportedChanges

    var count: Int { changes.count }

    func sizes(of index: Int) -> (key: Int, value: Int) {
        let (revision, _, isDeletion): (Int64, Int64, Bool) = changes.place(of: index)
        let key = RevisionKey(revision: revision, isDeletion: isDeletion)
        return (key.byteCount, changes.keyValueSize(of: index))
    }

    func appendKey(of index: Int, to out: inout [UInt8]) {
        let (revision, position, isDeletion): (Int64, Int64, Bool) = changes.place(of: index)
        RevisionKey(revision: revision, isDeletion: isDeletion)
            .append(subRevision: position, to: &out)
    }

    func appendValue(of index: Int, to out: inout [UInt8]) {
        changes.appendKeyValue(of: index, to: &out)
    }
}

/// Each lease is a `leasepb.Lease` without its remaining TTL. Unless lease checkpoints are enabled,
/// etcd never clears that field, and would renew the lease only for so long.
private struct LeaseBucket: BoltElements {
    private let leases: [LeaseInfo]

    init(_ ascending: [LeaseInfo]) {
        // Negative IDs sort last as bytes.
        leases = ascending.filter { $0.id >= 0 } + ascending.filter { $0.id < 0 }
    }

    var count: Int { leases.count }

    func sizes(of index: Int) -> (key: Int, value: Int) {
        let lease: LeaseInfo = leases[index]
        return (
            MemoryLayout<Int64>.size,
            WireWriter.int64Size(1, lease.id) + WireWriter.int64Size(2, lease.grantedSeconds)
        )
    }

    func appendKey(of index: Int, to out: inout [UInt8]) { out.append(bigEndian: leases[index].id) }

    func appendValue(of index: Int, to out: inout [UInt8]) {
        WireWriter.appendInt64(1, leases[index].id, to: &out)
        WireWriter.appendInt64(2, leases[index].grantedSeconds, to: &out)
    }
}
