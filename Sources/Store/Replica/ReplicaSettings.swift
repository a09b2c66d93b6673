import KVCore
import MartletDurableLog
import MartletRaftCore

/// The configuration of a member.
public struct ReplicaSettings: Sendable {
    /// Raft's timeouts and limits.
    public var raft = RaftSettings()
    /// The settings of the write-ahead log.
    public var log = DurableLogSettings()
    /// The store's quota and limits.
    public var store = StoreLimits()
    /// Whether the member announces no larger quota than its memory budget, as it does by default.
    public var fitsQuotaToMemory: Bool = false
    /// The limits on the work of one step in the store.
    public var workLimits = WorkLimits()
    /// The chunk sizes for reading and writing snapshots.
    public var snapshotChunkSizes = SnapshotChunkSizes()
    /// The size up to which a range is read directly on the event loop. A larger range is read in
    /// steps. Common ranges stay below this limit; the break-even point has not been measured.
    public var directRange = RangeBounds(visits: 1_024, bytes: 256 << 10)
    /// The maximum size of a request, or of a message on a watch stream.
    public var maxRequestBytes: Int = .max
    /// The maximum number of operations in each list of a transaction.
    public var maxTxnOperations = 128
    /// The size of the submitted but unsynced entries at which writes wait.
    public var maxUnsyncedBytes = 64 << 20
    /// The approximate maximum size of a frame of forwarded writes.
    public var forwardFrameBytes = 1 << 20
    /// How time is shared among clients.
    public var scheduling = SchedulingSettings()
    /// How long a request may wait before it fails.
    public var requestTimeoutMicroseconds: Microseconds = 5_000_000
    /// The maximum number of pending requests. Further requests are rejected, except lease
    /// renewals.
    public var maxPendingRequests = 100_000
    /// The log growth in bytes that triggers a snapshot, provided that it also exceeds the last
    /// snapshot's size.
    public var snapshotLogBytes = 128 << 20
    /// The number of entries since the last snapshot that triggers the next one.
    public var snapshotEntries: UInt64 = .max
    /// By how much the last snapshot may exceed those entries in size. A larger store waits for
    /// more of them, or small puts would rewrite it again and again.
    public var smallSnapshotBytes: Int = 8 << 20
    /// The number of entries retained before a snapshot, for followers that lag slightly.
    public var retainedEntries: UInt64 = 5_000
    /// The maximum total size of those entries, all of which are read at startup.
    public var retainedBytes = 16 << 20
    /// How long the log must be idle before a marker is written to protect its last batch.
    public var idleMarkerMicroseconds: Microseconds = 200_000
    /// The size of the applied entries kept in memory for followers that lag slightly.
    public var maxTailBytes = 16 << 20
    /// The interval between checkpoints of the remaining TTLs of long leases.
    public var leaseCheckpointMicroseconds: Microseconds = 300_000_000
    /// The interval at which a member with a full disk checks for free space.
    public var diskSpaceRetryMicroseconds: Microseconds = 5_000_000
    /// The interval between progress notifications for an idle watch that requested them, as in
    /// etcd.
    public var watchProgressMicroseconds: Microseconds = 600_000_000
    /// The interval between a member's reports under load.
    public var reportMicroseconds: Microseconds = 5_000_000
    /// This member's zone and leader priority.
    public var placement = MemberPlacement()
    /// How long a manual transfer holds leadership against a member with a higher priority.
    public var leaderHoldMicroseconds: Microseconds = 600_000_000
    /// The maximum backoff between transfers to a preferred member that keeps failing.
    public var maxLeaderBackoffMicroseconds: Microseconds = 600_000_000
    /// The settings of automatic compaction.
    public var history = HistorySettings()
    /// The retention period of the change history, in milliseconds; 0 for unlimited.
    public var changeRetentionMilliseconds: UInt64 = 90 * 86_400_000
    /// The interval at which the leader expires old change records.
    public var changeExpiryIntervalMicroseconds: Microseconds = 3_600_000_000
    /// The highest cluster version that this member supports. Only simulated upgrades lower it.
    public var supportedVersion = ClusterVersionRecord.newestVersion
    /// The cluster version that every peer must support, and that writes wait for. Only simulated
    /// upgrades lower it.
    public var minimumVersion: UInt32 = ClusterVersionRecord.minimumVersion
    /// The cluster version beyond which this member does not let the cluster go, so that an upgrade
    /// can be rolled back. It does not lower a version that is already higher.
    public var versionLimit: UInt8?
    /// Returns the ID for a member that is added with these peer URLs. Only simulations set this;
    /// otherwise the ID is random.
    package var memberID: (@Sendable ([String]) -> MemberID)?

    /// Creates the default settings.
    public init() {}

    /// The quota that this member asks of the cluster. Entries from before the replicated quota are
    /// applied with `store.quotaBytes`, so that their outcome does not depend on today's memory.
    public var announcedQuotaBytes: UInt64 {
        min(store.quotaBytes, fitsQuotaToMemory ? history.memoryBudgetBytes : .max)
    }

    /// The profile that a member with these settings sends to its peers.
    public var profile: PeerProfile {
        PeerProfile(
            clusterVersion: supportedVersion, quotaBytes: announcedQuotaBytes,
            versionLimit: versionLimit)
    }

    /// Raises the request timeout for a long election timeout. A round trip may take nearly that
    /// long, and a lease renewal at a follower needs up to five.
    public mutating func scaleRequestTimeout() {
        requestTimeoutMicroseconds = max(
            requestTimeoutMicroseconds, 5 * raft.electionTimeoutMicroseconds)
    }

    /// The minimum lease TTL, in seconds: ⌈1.5 × election timeout⌉.
    var minLeaseSeconds: Int64 {
        Int64((raft.electionTimeoutMicroseconds * 3 / 2 + 999_999) / 1_000_000)
    }
}

/// How much of a snapshot is written, synced and read at once.
public struct SnapshotChunkSizes: Equatable, Sendable {
    /// The approximate number of uncompressed bytes in one LZ4 frame.
    public var frameBytes = 1 << 20
    /// The number of bytes between syncs. The log shares the disk, and one sync of hundreds of
    /// megabytes would delay the log's syncs.
    public var syncBytes = 1 << 20
    /// The number of bytes read from the file at a time.
    public var readBytes = 1 << 20

    /// Creates the default sizes.
    public init() {}

    /// Whether the file should be synced after the bytes from `start` to `end` are written.
    public func isSyncDue(from start: Int, to end: Int) -> Bool {
        end / syncBytes > start / syncBytes
    }
}
