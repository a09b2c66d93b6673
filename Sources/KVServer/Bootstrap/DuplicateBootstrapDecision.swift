import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// Decides what a running member does about a peer that does not recognize it. If the peer's cluster
/// has a member at this address, this one may be a second cluster beside it.
struct DuplicateBootstrapDecision {
    enum Verdict {
        case unrelated
        /// Serve on, and tell the operator. A wrong address in the other cluster looks the same, and
        /// must not stop a store that is in use.
        case report(String)
        case stop(StartupError)
    }

    var identity: DirectoryIdentity
    /// The members of this member's own cluster.
    var members: [ClusterMember]
    var mayHaveClientData: Bool
    /// Nil unless a restore has created the data directory.
    var restore: RestoreMark?
    /// Whether the directory is restored, and has never served a client.
    var isUnused: Bool = false
    var mayHaveWritesSinceRestore: Bool = false
    /// The cluster that this one was restored to replace. Its members are expected to reappear.
    var supersededClusterID: UInt64?

    private var isAlone: Bool { members.map(\.id) == [identity.memberID] }
    private var isOnlyVoter: Bool {
        members.filter { $0.role == .voter }.map(\.id) == [identity.memberID]
    }

    /// - Parameters:
    ///   - caller: The peer's cluster, if its hello has expected another member here. That proves
    ///     that the cluster lists this address, even if this member's settings name another.
    ///   - reply: What the peer has on record for this member's URLs.
    func verdict(caller: UInt64?, reply: JoinInquiry.Reply) -> Verdict {
        // Equal IDs come from equal bootstrap settings, so this member has founded its cluster again.
        if isAlone, caller == identity.clusterID { return .stop(error(identity.clusterID)) }
        if case .response(.taken(let occupant)) = reply { return verdict(on: occupant) }
        guard let caller, caller != supersededClusterID, isAlone else { return .unrelated }
        // A peer that does not respond may be the remnant of an abandoned cluster.
        guard case .response = reply, !mayHaveClientData else { return report(caller) }
        return .stop(error(caller))
    }

    private func verdict(on occupant: PeerJoin.Occupant) -> Verdict {
        guard occupant.clusterID != supersededClusterID,
            occupant.directoryID != identity.directoryID.bytes
        else { return .unrelated }
        // A peer without a leader may be a remnant too, which is expected after a restore. Or it
        // lacks this very member for its quorum.
        guard occupant.hasLeader else {
            return isAlone && restore == nil ? report(occupant.clusterID) : .unrelated
        }
        let stop: Verdict = .stop(error(occupant.clusterID, name: occupant.name))
        if occupant.clusterID == identity.clusterID {
            return occupant.memberID == identity.memberID ? stop : .unrelated
        }
        // A restore without a fence gives way to its live source, unless that would hide writes.
        let isSource: Bool = occupant.clusterID == restore?.sourceClusterID
        let hasOwnData: Bool = isSource ? mayHaveWritesSinceRestore : mayHaveClientData
        if isAlone, isUnused || !hasOwnData { return stop }
        if isAlone, isSource { return reportLiveSource(occupant.clusterID) }
        return isOnlyVoter ? report(occupant.clusterID) : .unrelated
    }

    private func error(_ cluster: UInt64, name: String = "NAME") -> StartupError {
        .directory(
            """
            duplicate bootstrap: cluster \(String(cluster, radix: 16)) is running, and has a member \
            at this address that is not the one in this data directory
            """, remedy: remedy(name))
    }

    private func reportLiveSource(_ cluster: UInt64) -> Verdict {
        .report(
            """
            two clusters serve: this member was restored without --fence from cluster \
            \(String(cluster, radix: 16)), which has a quorum again. Each may have writes that the \
            other lacks; run `kvctl doctor` with the endpoints of both
            """)
    }

    private func report(_ id: UInt64) -> Verdict {
        let cluster: String = "cluster \(String(id, radix: 16))"
        return .report(
            """
            possible duplicate bootstrap: this member serves alone, but \(cluster) expects one of \
            its members at this address. If that is a mistake, correct or remove the member there, \
            or stop that cluster if it is abandoned. Otherwise stop this member, and \(remedy("NAME"))
            """)
    }

    private func remedy(_ name: String) -> String {
        let writes: String =
            mayHaveClientData
            ? ", but keep it: it may have writes that the other cluster lacks" : ""
        return """
            move the data directory away\(writes). Then run `kvctl member replace \(name)` in that \
            cluster, and start this member as the command says
            """
    }
}
