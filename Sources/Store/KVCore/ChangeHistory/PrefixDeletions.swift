import MartletByteCoding

/// For each key prefix, the revision of the last deletion that the change history did not record. A
/// key without any record has not existed since that revision.
///
/// Compaction removes tombstones. Without this table, a rollback could not determine whether a new
/// key had existed before, and would have to leave it. A prefix is the key up to its last slash.
/// Prefixes are hashed into buckets; on a collision, the later deletion applies to both.
struct PrefixDeletions: Equatable, Sendable {
    private static let bucketCount = 1_024

    /// The revision up to which deletions were not tracked.
    private var trackedSince: Int64 = 0
    /// The revision of the last deletion per bucket; empty until a key is deleted.
    private var revisions: [Int64] = []

    /// Creates a table that tracks the deletions after a revision.
    init(since revision: Int64 = 0) { trackedSince = revision }

    /// Returns the newest revision at which a key with the same prefix may have been deleted; 0 if
    /// none was.
    func last(near key: UnsafeRawBufferPointer) -> Int64 {
        max(trackedSince, revisions.isEmpty ? 0 : revisions[Self.bucket(of: key)])
    }

    mutating func note(_ key: UnsafeRawBufferPointer, at revision: Int64) {
        if revisions.isEmpty { revisions = Array(repeating: 0, count: Self.bucketCount) }
        revisions[Self.bucket(of: key)] = revision
    }

    /// Returns a key's bucket, from the FNV-1a hash of its bytes before the last slash.
    private static func bucket(of key: UnsafeRawBufferPointer) -> Int {
        let end = key.lastIndex(of: UInt8(ascii: "/")) ?? 0
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for byte in key[..<end] { hash = (hash ^ UInt64(byte)) &* 0x0000_0100_0000_01b3 }
        return Int((hash ^ hash >> 32) % UInt64(bucketCount))
    }

    // MARK: - Snapshots

    func append(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: trackedSince)
        let known = revisions.enumerated().filter { $0.element > 0 }
        bytes.append(littleEndian: UInt32(known.count))
        for (bucket, revision) in known {
            bytes.append(littleEndian: UInt32(bucket))
            bytes.append(littleEndian: revision)
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        trackedSince = try reader.integer()
        let known = try reader.list(elementBytes: 12) { reader throws(MalformedBytes) in
            (place: Int(try reader.integer(UInt32.self)), revision: try reader.integer(Int64.self))
        }
        guard trackedSince >= 0,
            known.allSatisfy({ $0.place < Self.bucketCount && $0.revision > 0 })
        else { throw MalformedBytes("a deletion record is out of bounds") }
        if known.isEmpty { return }
        revisions = Array(repeating: 0, count: Self.bucketCount)
        for (bucket, revision) in known { revisions[bucket] = revision }
    }
}
