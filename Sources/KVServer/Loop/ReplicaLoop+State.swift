import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// What the rest of the server may read of the replica.
extension ReplicaLoop {
    var status: MemberStatus { replica.status }

    /// Returns the cluster's record of a member's data directory.
    func directoryRecord(of member: MemberID) -> DirectoryRecord? {
        replica.directoryRecord(of: member)
    }

    func isContradicted(by record: DirectoryRecord) -> Bool { replica.isContradicted(by: record) }

    /// Returns the recorded ID of a member's data directory; empty if the member has never run.
    func directoryID(of member: MemberID) -> [UInt8] { replica.directoryID(of: member) }

    var placement: MemberPlacement { replica.placement }
    var counts: MemberCounts { replica.counts }
    var clusterVersionLimit: UInt32? { replica.clusterVersionLimit }

    func placement(of peer: MemberID) -> MemberPlacement? { replica.placement(of: peer) }

    var identity: DirectoryIdentity { replica.identity }
    var hasAppliedMembership: Bool { replica.hasAppliedMembership }
    var neededFiles: [NeededFile] { replica.neededFiles }
    var directoryCheck: DirectoryCheck { replica.directoryCheck }
    var isRepairing: Bool { replica.isRepairing }
    var erasureProgress: MemberDetails.Erasure { replica.erasureProgress }
    var isLogSealed: Bool { replica.isLogSealed }
    var isOnlyVoter: Bool { replica.isOnlyVoter }
    var mayHaveClientData: Bool { replica.mayHaveClientData }
    var mayHaveWritesSinceRestore: Bool { replica.mayHaveWritesSinceRestore }
    var heardMembers: [MemberID]? { replica.heardMembers }

    func hasLease(_ id: Int64) -> Bool { replica.hasLease(id) }

    func pairs(from start: [UInt8], before end: [UInt8], limit: Int64) -> [KeyVersion] {
        replica.pairs(from: start, before: end, limit: limit)
    }

    var restoreGate: RestoreGate { replica.restoreGate }

    /// This member's current users and roles.
    var auth: AuthState { replica.auth }

    /// Authorizes a request against this member's state. Returns the error, or nil if it is
    /// allowed.
    func authorizationError(of principal: Principal?, needsRoot: Bool) -> EtcdError? {
        replica.isAuthEnabled
            ? replica.authorizationError(of: principal, needsRoot: needsRoot) : nil
    }

    func watcherCount(on stream: WatchStreamID) -> Int { replica.watcherCount(on: stream) }

    /// Returns a view of the map's current state.
    func view() -> StoreView { replica.view() }

    /// Returns a job that writes the current state to a file for a client.
    func snapshotJob() -> SnapshotJob { replica.snapshotJob(isForClient: true) }

    func defragment() { replica.defragment() }

    func needsRepair(_ damage: FileDamage) -> Bool { replica.needsRepair(damage) }

    func setDirectoryLost(_ isLost: Bool) { replica.setDirectoryLost(isLost) }

    /// The replication lag of each peer; empty unless this member is the leader.
    var peerLags: [MemberID: ReplicationLag.Lag] { lagSampler.lags(replica, now: now) }

    /// The number of leader changes that this member has seen.
    var leaderChangeCount: UInt64 { logger.leaderChangeCount }
}
