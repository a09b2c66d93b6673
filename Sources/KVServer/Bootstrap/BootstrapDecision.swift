import KVCore
import MartletRaftCore

/// Decides whether an empty member may bootstrap, from one round of its peers' responses.
struct BootstrapDecision {
    /// Another initial member.
    struct Peer {
        var name: String
        var urls: [String]
        var id: MemberID
        /// The reply from each of the member's URLs.
        var replies: [JoinInquiry.Reply]

        var description: String { "\(name) (\(urls.joined(separator: ",")))" }
    }

    enum Verdict {
        /// The cluster does not exist, or this member has not run in it yet.
        case begin
        /// The cluster exists and has a new ID for this member, which replaces a lost one.
        case join(ClusterJoin.Assignment)
        /// An initial member has not responded, or its response does not match. `isNeeded`
        /// overrides `--initial-cluster-wait=false`, for a running peer that cannot report its
        /// state.
        case wait(reason: String, isNeeded: Bool)
        /// The cluster exists, and has another directory on record for this member or has added it.
        case lost(StartupError)
    }

    var name: String
    var peerURLs: [String]
    var clusterID: UInt64
    var memberID: MemberID
    var peers: [Peer]
    /// The replies of members, initial or not, that connected to this one as part of their cluster.
    var inboundPeerReplies: [JoinInquiry.Reply] = []

    var verdict: Verdict {
        for case .response(.welcome(let cluster, let id, let membership))
            in peers.flatMap(\.replies) + inboundPeerReplies
        where cluster == clusterID && id != memberID {
            return .join(.init(clusterID: cluster, memberID: id, membership: membership))
        }
        if let occupant { return .lost(loss(of: occupant)) }
        for case .response(.welcome(let cluster, _, _)) in inboundPeerReplies
        where peers.isEmpty && cluster != clusterID {
            return .lost(addition(to: cluster))
        }
        for case .response(.unknown(let known)) in inboundPeerReplies where peers.isEmpty {
            return .lost(move(among: known))
        }
        var reasons = peers.compactMap(problem)
        let missing = peers.filter(\.isMissing).map(\.description)
        if !missing.isEmpty {
            let (verb, they, them) =
                missing.count == 1 ? ("does not", "it", "it") : ("do not", "they", "them")
            reasons.append(
                """
                \(missing.joined(separator: ", ")) \(verb) respond; if \(they) never had data, \
                --\(FlagTable.initialClusterWait)=false starts without \(them)
                """)
        }
        guard !reasons.isEmpty else { return .begin }
        return .wait(
            reason: "waiting for every initial member before bootstrapping a new cluster: "
                + reasons.joined(separator: "; "),
            isNeeded: peers.contains(where: \.isSilent))
    }

    /// The peers' record of this member's earlier run. A record from a peer with a leader is
    /// preferred.
    private var occupant: PeerJoin.Occupant? {
        var found: [PeerJoin.Occupant] = []
        for case .response(.taken(let occupant)) in peers.flatMap(\.replies) {
            found.append(occupant)
        }
        // Ignore other peers, which may be remnants of an abandoned cluster or have a wrong
        // address.
        for case .response(.taken(let occupant)) in inboundPeerReplies
        where occupant.hasLeader && (peers.isEmpty || occupant.clusterID == clusterID) {
            found.append(occupant)
        }
        return found.first(where: \.hasLeader) ?? found.first
    }

    private func loss(of occupant: PeerJoin.Occupant) -> StartupError {
        let name = occupant.name.isEmpty ? name : occupant.name
        let cause = """
            the data directory is empty, but member \(String(occupant.memberID, radix: 16)) ("\(name)") \
            has run at \(peerURLs.joined(separator: ",")) with another directory
            """
        let replace = "kvctl member replace \(name)"
        let lostCount = 1 + peers.count(where: \.isEmpty)
        guard !occupant.hasLeader, 2 * lostCount >= peers.count + 1 else {
            return .directory(
                cause, remedy: "restore that directory, or replace the member: \(replace)")
        }
        return .directory(
            "\(cause), and \(lostCount) of \(peers.count + 1) members have lost their data",
            remedy: """
                restore the directories, or create a new cluster from the remaining data: kvctl \
                snapshot restore --help (\(replace) needs a running majority)
                """)
    }

    /// Returns the error for a single initial member that another cluster has added. It would
    /// otherwise serve an empty store at the address where that cluster expects its new member.
    private func addition(to cluster: UInt64) -> StartupError {
        .settings(
            """
            cluster \(String(cluster, radix: 16)) has added a member at \
            \(peerURLs.joined(separator: ",")), but these settings would create a separate cluster
            """,
            remedy: """
                set initial-cluster and initial-cluster-state as `kvctl member add` printed them, in \
                the configuration file if there is one; or remove that member from the other cluster
                """)
    }

    /// Returns the error for a single initial member that a cluster dials by another URL than the
    /// one in these settings, as after a move.
    private func move(among known: [String]) -> StartupError {
        .settings(
            """
            a cluster with members at \(known.joined(separator: ", ")) expects one of them here, but \
            these settings would create a separate cluster at \(peerURLs.joined(separator: ","))
            """,
            remedy: """
                restore this member's data directory, or use the settings that `kvctl member replace \
                \(name)` prints; or remove that member from the other cluster
                """)
    }

    /// Returns the problem with a peer's response, or nil if it is acceptable or missing.
    private func problem(with other: Peer) -> String? {
        let check = "check --initial-cluster and --initial-cluster-token"
        func ids(_ cluster: UInt64) -> String {
            "cluster \(String(cluster, radix: 16)), but this member to "
                + "\(String(clusterID, radix: 16))"
        }
        for case .response(let response) in other.replies {
            switch response {
            case .bootstrapping(clusterID, other.id), .welcome(clusterID, _, _), .taken: return nil
            case .bootstrapping(clusterID, let id):
                return """
                    a different member, \(String(id, radix: 16)), responds at the URL of \
                    \(other.description); check --initial-cluster
                    """
            case .bootstrapping(let cluster, _):
                return "\(other.description) belongs to \(ids(cluster)); \(check)"
            case .welcome(let cluster, _, _):
                return """
                    \(other.description) belongs to \(ids(cluster)); \(check), or join it with \
                    --initial-cluster-state=existing
                    """
            case .unknown(let known):
                return """
                    \(other.description) has no member at \(peerURLs.joined(separator: ",")), \
                    only at \(known.joined(separator: ", ")); \(check), or add this member: \
                    kvctl member add
                    """
            }
        }
        guard other.isSilent else { return nil }
        for case .certificateRejected(let reason) in other.replies {
            return
                "TLS with \(other.description) fails: \(reason); check the peer certificates of both"
        }
        return """
            \(other.description) closes the connection without responding; check its log, and any \
            proxy in front of it
            """
    }
}

extension BootstrapDecision.Peer {
    /// Whether the peer has no data either.
    fileprivate var isEmpty: Bool {
        replies.contains { if case .response(.bootstrapping) = $0 { true } else { false } }
    }

    fileprivate var isMissing: Bool { replies.allSatisfy { $0 == .unreachable } }

    /// Whether the peer is running but closed the connection without responding.
    fileprivate var isSilent: Bool {
        !isMissing
            && !replies.contains { if case .response = $0 { true } else { false } }
    }
}
