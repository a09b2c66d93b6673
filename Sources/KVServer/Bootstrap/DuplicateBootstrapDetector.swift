import DurableLog
import KVCore
import NIOCore
import SocketTransport

/// Detects a duplicate bootstrap: this member was bootstrapped although a live cluster has it on
/// record with another data directory.
///
/// This happens if no peer was queried at the first start, because the member was configured not to
/// wait or was bootstrapped alone. The two clusters then keep rejecting each other's connections,
/// and each rejection triggers an inquiry. Used on its loop only.
final class DuplicateBootstrapDetector {
    private let identity: DirectoryIdentity
    private let dialer: PeerDialer
    private let members: () -> [ClusterMember]
    private let confirmed: (StartupError) -> Void
    private var isInquiring = false
    /// The cluster that this one was restored to replace. Its members are expected to reappear.
    var supersededClusterID: UInt64?

    /// - Parameters:
    ///   - members: Returns the members of this member's cluster.
    ///   - confirmed: Called with the fatal error when a duplicate bootstrap is confirmed.
    init(
        identity: DirectoryIdentity, dialer: PeerDialer, members: @escaping () -> [ClusterMember],
        confirmed: @escaping (StartupError) -> Void
    ) {
        self.identity = identity
        self.dialer = dialer
        self.members = members
        self.confirmed = confirmed
    }

    /// Queries a peer, unless an inquiry is in progress. A skipped peer triggers another one later.
    func inquire(_ endpoint: Endpoint) {
        guard !isInquiring, let own = members().first(where: { $0.id == identity.memberID }) else {
            return
        }
        isInquiring = true
        let guarded = NIOLoopBound(self, eventLoop: dialer.loop)
        JoinInquiry.send(endpoint, for: own.peerURLs, by: dialer).whenComplete { result in
            guarded.value.isInquiring = false
            guard case .success(.response(.taken(let occupant))) = result else { return }
            guarded.value.compare(with: occupant)
        }
    }

    private func compare(with occupant: PeerJoin.Occupant) {
        guard occupant.clusterID != supersededClusterID else { return }
        // A peer without a leader may be the remnant of an abandoned cluster.
        guard occupant.hasLeader, occupant.directoryID != identity.directoryID.bytes else { return }
        let isSameMember =
            occupant.clusterID == identity.clusterID && occupant.memberID == identity.memberID
        // Do not stop a multi-member cluster because a member of another cluster has a wrong
        // address.
        guard isSameMember || members().count == 1 else { return }
        confirmed(
            .directory(
                """
                duplicate bootstrap: cluster \(String(occupant.clusterID, radix: 16)) is running \
                and has member "\(occupant.name)" with a different data directory
                """,
                remedy: """
                    replace this data directory with an empty one, keeping a copy if clients wrote \
                    to it; then run: kvctl member replace \(occupant.name)
                    """))
    }
}
