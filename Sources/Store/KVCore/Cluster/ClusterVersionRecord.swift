import MartletByteCoding

/// The cluster version and the quota. Both are replicated, so all members use the same values
/// regardless of their flags.
///
/// As the body of a `clusterVersion` entry, little-endian: version u32, quota u64.
public struct ClusterVersionRecord: Equatable, Sendable {
    /// The version in which a new cluster starts, and in which release `00d0c9c` has stored its data.
    public static let firstVersion: UInt32 = 1
    /// The first version with timestamped envelopes and a replicated cluster version and quota.
    public static let versionWithReplicatedQuota: UInt32 = 2
    /// The first version with users and roles.
    public static let versionWithUsers: UInt32 = 3
    /// The first version with the change history, last wills and validation rules.
    public static let versionWithChangeHistory: UInt32 = 4
    /// The first version in which apply checks the permissions of rollouts and of leases with a
    /// last will (`Store+IndirectPermissions`).
    public static let versionWithIndirectPermissions: UInt32 = 5
    /// The first version with history purges, validation rules for one key, and the document rules.
    public static let versionWithPurgeAndDocumentRules: UInt32 = 6
    /// The first version in which disabling authentication invalidates all tokens.
    public static let versionWithTokenRevocation: UInt32 = 7
    /// The first version in which the change history records a `ChangeIdentity`.
    public static let versionWithChangeIdentity: UInt32 = 8
    /// The lowest version at which this release accepts writes. It only replays the lower ones.
    public static let minimumVersion: UInt32 = versionWithChangeIdentity
    /// The highest cluster version that this release supports.
    public static let newestVersion = versionWithChangeIdentity

    /// The cluster version, which determines the permitted entry kinds and their semantics. It
    /// never decreases.
    public var clusterVersion: UInt32
    /// The logical size beyond which puts and lease grants are rejected. In version 1, each member
    /// uses its own configured quota.
    public var quotaBytes: UInt64

    /// Creates a record of a cluster version and a quota.
    public init(clusterVersion: UInt32, quotaBytes: UInt64) {
        self.clusterVersion = clusterVersion
        self.quotaBytes = quotaBytes
    }

    /// Returns the encoded entry body.
    public func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: clusterVersion)
        bytes.append(littleEndian: quotaBytes)
        return bytes
    }

    /// Decodes an entry body, or returns nil if it is malformed.
    public static func decode(_ body: ArraySlice<UInt8>) -> ClusterVersionRecord? {
        try? body.parsed { reader throws(MalformedBytes) in
            ClusterVersionRecord(
                clusterVersion: try reader.integer(), quotaBytes: try reader.integer())
        }
    }
}
