import DurableLog
import KVCore
import NIOCore
import SocketTransport

/// Finds out whether this member was founded beside a cluster that lives and knows it with another data
/// directory.
///
/// That happens when nobody could be asked at the first start: it was told not to wait, or was founded
/// alone. Members of such a cluster and this one refuse each other, again and again, and each refusal is
/// an occasion to ask. Used on its loop only.
final class FoundingDoubt {
    private let identity: DirectoryIdentity
    private let dialer: PeerDialer
    private let members: () -> [ClusterMember]
    private let confirmed: (StartupError) -> Void
    private var isAsking = false
    /// The cluster that this one was restored to replace. Its return is expected.
    var supersededClusterID: UInt64?

    /// - Parameters:
    ///   - members: of this member's cluster.
    ///   - confirmed: hears why it can't go on.
    init(
        identity: DirectoryIdentity, dialer: PeerDialer, members: @escaping () -> [ClusterMember],
        confirmed: @escaping (StartupError) -> Void
    ) {
        self.identity = identity
        self.dialer = dialer
        self.members = members
        self.confirmed = confirmed
    }

    /// Asks one at a time; whoever is passed over comes again.
    func ask(_ endpoint: Endpoint) {
        guard !isAsking, let own = members().first(where: { $0.id == identity.memberID }) else {
            return
        }
        isAsking = true
        let guarded = NIOLoopBound(self, eventLoop: dialer.loop)
        JoinInquiry.ask(endpoint, for: own.peerURLs, by: dialer).whenComplete { result in
            guarded.value.isAsking = false
            guard case .success(.answer(.taken(let occupant))) = result else { return }
            guarded.value.compare(with: occupant)
        }
    }

    private func compare(with occupant: PeerJoin.Occupant) {
        guard occupant.clusterID != supersededClusterID else { return }
        // Without a leader it may be what is left of a cluster that was given up.
        guard occupant.hasLeader, occupant.directoryID != identity.directoryID.bytes else { return }
        let isSameMember =
            occupant.clusterID == identity.clusterID && occupant.memberID == identity.memberID
        // A cluster of several isn't stopped because one of another has a wrong address.
        guard isSameMember || members().count == 1 else { return }
        confirmed(
            .directory(
                """
                this member was made beside a cluster that lives, \
                \(String(occupant.clusterID, radix: 16)), which knows it as "\(occupant.name)" with another \
                data directory
                """,
                remedy: """
                    keep this directory if something was written here, and put an empty one in its place; \
                    then run: kvctl member replace \(occupant.name)
                    """))
    }
}
