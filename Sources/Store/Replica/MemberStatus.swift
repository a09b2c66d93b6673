import EtcdWire
import KVCore
import MartletRaftCore

/// A member's current status.
public struct MemberStatus: Sendable {
    /// Any unresolved problem with the restore that created the cluster.
    public var restoreNotice: String?
    /// The cluster's ID.
    public var clusterID: UInt64
    /// The member's ID.
    public var id: MemberID
    /// The current leader, which may be this member.
    public var leader: MemberID?
    /// The current term.
    public var term: Term
    /// Whether this member is the leader.
    public var isLeader: Bool
    /// Whether this member is the leader and is transferring its leadership.
    public var isTransferring: Bool
    /// Whether this member is not a voter.
    public var isLearner: Bool
    /// The index of the last log entry.
    public var lastIndex: LogIndex
    /// The highest index known to be committed.
    public var commitIndex: LogIndex
    /// The index of the last applied entry.
    public var appliedIndex: LogIndex
    /// The number of client writes that wait for their outcome.
    public var pendingWrites = 0
    /// The store's revision.
    public var revision: Int64
    /// The store's logical size.
    public var logicalBytes: UInt64
    /// The part of the logical size that is revision history.
    public var historyBytes: UInt64 = 0
    /// The size of the change history, in addition to the logical size.
    public var changeHistoryBytes: UInt64 = 0
    /// The part of the logical size that leases use.
    public var leaseBytes: UInt64 = 0
    /// The logical size at which writes are rejected.
    public var quotaBytes: UInt64
    /// The rolling hash of all applied changes.
    public var stateHash: UInt64
    /// The cluster version.
    public var clusterVersion: UInt32 = ClusterVersionRecord.firstVersion
    /// The active alarms.
    public var alarms: [Alarm] = []
    /// The applied membership.
    public var members: [ClusterMember]
    /// The IDs of removed members, which are never reused.
    public var removedIDs: [MemberID] = []
    /// Whether the disk is too full for another log segment.
    public var isDiskFull = false
    /// Whether a log write has been outstanding for an election timeout.
    public var isDiskStalled: Bool = false
    /// Whether this member is behind its cluster, and sends its clients elsewhere.
    public var isBehind: Bool = false
    /// The number of requests that wait for their turn.
    public var queuedRequests: Int = 0
    /// The remaining time for which a manual transfer holds leadership on this member, if any.
    public var leaderHoldMicroseconds: Microseconds?

    /// The header of a response that is built from this status.
    public var responseHeader: ResponseHeader {
        ResponseHeader(clusterID: clusterID, memberID: id, revision: revision, raftTerm: term)
    }
}

/// How much a member holds, and what it has done.
public struct MemberCounts: Sendable {
    /// The keys that exist at the current revision.
    public var keys: Int
    /// The leases that have not ended.
    public var leases: Int
    /// The watches of this member's clients.
    public var watches: Int
    /// The revision of the last compaction.
    public var compactedRevision: Int64
    /// The revision of users and roles.
    public var authRevision: UInt64
    /// The watches that are behind the store.
    public var slowWatches: Int
    /// The lease renewals that this member has granted as the leader.
    public var leaseRenewals: UInt64
    /// The times that this process has found damaged files, and has begun to replace them.
    public var repairs: UInt64
    /// The changes that this member has applied.
    public var activity: StoreActivity
}
