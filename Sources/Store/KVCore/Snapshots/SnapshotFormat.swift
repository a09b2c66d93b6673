// The snapshot content: the serialized form of a store.
//
// The content is a sequence of blocks; all integers are little-endian.
//
//     block = length u32, kind u8, payload (length − 1 bytes), hash u64
//
// `hash` is the `RollingHash` of the previous block's hash (0 for the first), followed by kind and
// payload as one byte string. It detects damaged, missing and reordered blocks. The blocks have
// these kinds, in this order:
//
//     1  header   = format version u32 (2 to 5), revision i64, compacted revision i64,
//                   applied index u64, applied term u64, state hash u64
//     2  members  = count u32, count × {id u64, role u8, name text, peer URLs list of text,
//                   client URLs list of text, directory ID length u8 (0 or 16) and bytes},
//                   removed count u32, removed × id u64; both ascending by ID
//     6  cluster  = from version 3: time of the last entry u64, cluster version u32, quota u64,
//                   size of the last write rejected by the quota u64,
//                   alarms list of {member u64, kind u8}, member reports (``MemberReports``)
//     7  users    = from version 4: authentication enabled u8, auth revision u64,
//                   token secret text, users list of {name text, has password u8,
//                   password hash text, password revision u64, roles list of text},
//                   roles list of {name text, permissions list of {access u8, key text,
//                   range end text}}; both ascending by name
//     8  metadata = in version 5: first revision of the change history i64, revision of the last
//                   validation rule deletion i64, time marks list of {time u64, revision i64}
//                   (``TimeMarks``), ended last wills list of {lease i64, note, outcome u8,
//                   time u64, revision i64, reverted key count u32, skipped keys list of text,
//                   skipped key count u32, failure text}, and the last deletion per key prefix
//                   as start revision i64, list of {bucket u32, revision i64}
//     10 wills    = in version 5: last wills, ascending by lease, each as {0 u8, lease i64, note,
//                   has transaction u8, transaction text}, followed by its unconfirmed changes as
//                   {1 u8, key text, revision i64, has previous value u8, value text, lease i64};
//                   any number of blocks
//     9  history  = in version 5: change history records, each as {record key text,
//                   mod revision i64, create revision i64, version i64, lease i64, value text},
//                   ascending by record key; any number of blocks. `ChangeRecordKey` and
//                   `ChangeRecord` define the key and the value
//     3  leases   = count × {id i64, granted seconds i64, remaining seconds i64}, ascending by
//                   ID; any number of blocks
//     4  versions = versions, see below; any number of blocks
//     5  end      = lease count u64, key count u64, version count u64
//
//     text        = length u32, UTF-8 or, from block 7 on, any bytes
//     note        = time u64, then user, address and reason, each as length u16 and bytes
//     list        = count u32, elements
//
//     version     = flags u8, [key length u32, key], mod revision i64, sub-revision u32,
//                   [create revision i64, version i64, lease i64, value length u32, value]
//
// Flag 1 means that the version has the same key as the previous one, and omits the key. Flag 2
// means that it is a tombstone, and omits the last part. Keys ascend, and the versions of a key
// descend. Only versions that survive the last compaction are written: all above the compacted
// revision, and each key's newest at or below it, unless that is a tombstone below it. The bytes
// therefore depend only on the applied entries, not on the progress of trimming.
//
// Format version 2 is written in cluster version 1, so that release `00d0c9c` can read it. Format
// versions 3 and 4 are written in cluster versions 2 and 3.
//
// Where a kind may have several blocks, each ends with the first item that brings it to 64 KiB or
// more. A decoder accepts blocks of any size.

package enum SnapshotFormat {
    /// The format version without the cluster block.
    static let firstVersion: UInt32 = 2
    /// The format version that adds the cluster version, the quota and the alarms.
    static let versionWithClusterBlock: UInt32 = 3
    /// The format version that adds users and roles.
    static let versionWithUsers: UInt32 = 4
    /// The format version that adds the change history and last wills.
    static let versionWithChangeHistory: UInt32 = 5
    /// The longest block that a decoder accepts. It is far larger than any request, so every
    /// version of a key fits.
    static let maximumBlockBytes = 1 << 30
    /// The largest index, term or revision that a decoder accepts.
    static let maximumNumber: Int64 = 1 << 62

    enum BlockKind: UInt8 {
        case header = 1
        case members = 2
        case leases = 3
        case versions = 4
        case end = 5
        case cluster = 6
        case users = 7
        case metadata = 8
        case history = 9
        case wills = 10
    }

    /// Returns the format version that is written in a cluster version.
    static func version(under rules: ClusterVersionRecord) -> UInt32 {
        if rules.clusterVersion < ClusterVersionRecord.versionWithReplicatedQuota {
            return firstVersion
        }
        if rules.clusterVersion < ClusterVersionRecord.versionWithUsers {
            return versionWithClusterBlock
        }
        return rules.clusterVersion < ClusterVersionRecord.versionWithChangeHistory
            ? versionWithUsers : versionWithChangeHistory
    }

    static let sameKeyFlag: UInt8 = 1
    static let deletionFlag: UInt8 = 2

    /// Returns the hash that follows a block whose kind and payload are `bytes`.
    package static func hash(previous: UInt64, _ bytes: UnsafeRawBufferPointer) -> UInt64 {
        var hasher = RollingHash()
        hasher.combine(previous)
        hasher.combine(bytes)
        return hasher.value
    }
}
