import EtcdWire
import KVCore
import RaftCore

/// What a member says about itself.
public struct MemberStatus: Sendable {
    /// What is unsettled about the restore that created its cluster.
    public var restoreNotice: String?
    /// The cluster.
    public var clusterID: UInt64
    /// The member.
    public var id: MemberID
    /// The leader it follows, itself included.
    public var leader: MemberID?
    /// Its term.
    public var term: Term
    /// Whether it leads.
    public var isLeader: Bool
    /// Whether it leads and is handing leadership over.
    public var isTransferring: Bool
    /// Whether peers may still be forwarding writes for a term that it led.
    public var isDrainingForwards: Bool = false
    /// Whether it has no vote.
    public var isLearner: Bool
    /// Its last log entry.
    public var lastIndex: LogIndex
    /// What it knows to be committed.
    public var commitIndex: LogIndex
    /// What it has applied.
    public var appliedIndex: LogIndex
    /// Writes of its clients that wait for their outcome.
    public var pendingWrites = 0
    /// The revision of its map.
    public var revision: Int64
    /// Logical size of its map.
    public var logicalBytes: UInt64
    /// What of that is history.
    public var historyBytes: UInt64 = 0
    /// What kept changes take beside it.
    public var keptBytes: UInt64 = 0
    /// What of it leases take.
    public var leaseBytes: UInt64 = 0
    /// Logical size at which writes are refused.
    public var quotaBytes: UInt64
    /// Rolling hash over everything applied.
    public var stateHash: UInt64
    /// The version of the rules that all members follow.
    public var rulesVersion: UInt32 = ClusterRules.firstVersion
    /// The alarms that are on.
    public var alarms: [Alarm] = []
    /// The members it knows.
    public var members: [ClusterMember]
    /// Members that were removed, and never come back.
    public var removedIDs: [MemberID] = []
    /// Whether its disk has no room for more of the log.
    public var isDiskFull = false
    /// Whether a write to its log has been outstanding for an election timeout.
    public var isDiskStalled: Bool = false
    /// Requests that wait for their turn.
    public var queuedRequests: Int = 0
    /// How much longer it leads because an operator chose it; nil if it does not.
    public var leaderHoldMicroseconds: Microseconds?

    /// The header of an answer that is made from this.
    public var responseHeader: ResponseHeader {
        ResponseHeader(clusterID: clusterID, memberID: id, revision: revision, raftTerm: term)
    }
}
