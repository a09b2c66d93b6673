/// The limits of a store.
///
/// Limits that apply checks must be equal on all members, or an entry would have different
/// outcomes.
public struct StoreLimits: Equatable, Sendable {
    /// The quota charged for each version, in addition to its key and value bytes.
    public static let versionOverheadBytes: UInt64 = 96
    /// The quota charged for each lease.
    public static let leaseBytes: UInt64 = 64
    /// The longest time to live of a lease, in seconds (etcd's bound).
    public static let maximumLeaseSeconds: Int64 = 9_000_000_000

    /// The logical size beyond which puts and lease grants are rejected. Deletions are always
    /// allowed.
    public var quotaBytes: UInt64

    /// The default number of versions per key that the change history retains.
    public var retainedVersions = 50
    /// The maximum number of changes that the change history records for one entry.
    public var recordedChangesPerEntry = 100_000
    /// The maximum number of unconfirmed changes per lease, which are all reverted in one entry.
    public var unconfirmedChanges = 2_000

    /// Creates limits, by default with etcd's quota of 2 GiB.
    public init(quotaBytes: UInt64 = 2 << 30) {
        self.quotaBytes = quotaBytes
    }
}
