import Crypto
import KVCore
import NIOCore
import RaftCore
import Replica

/// What the flags mean, once they agree with one another.
struct ServerConfiguration: Sendable {
    var name: String
    var dataDirectory: String
    var listenClients: [Endpoint]
    /// Additional addresses for the HTTP endpoints of the client port, without gRPC.
    var listenClientHTTP: [Endpoint] = []
    /// Where metrics and health are served besides.
    var listenMonitoring: [Endpoint] = []
    var advertiseClients: [String]
    var listenPeers: [Endpoint]
    /// Every initial member by name, with its peer URLs. It needn't agree with the rest where the data
    /// directory has an identity.
    var initialCluster: [(name: String, urls: [String])]
    var clusterToken: String
    var isNewCluster: Bool
    /// Whether a new cluster is only made when every initial member has answered.
    var waitsForMembers = true
    var maxRequestBytes: Int
    /// Whether the JSON gateway is there.
    var servesJSON = true
    /// Who may see more of the member's health than whether it serves.
    var healthDetails = DetailsAccess()
    /// Web pages that browsers may let call this member.
    var allowedOrigins: [String] = []
    /// A call that takes longer is worth a line.
    var slowCall = TimeAmount.milliseconds(300)
    /// Nil if no calls are traced.
    var tracing: TraceSettings?
    /// What is allowed and hardly meant, or passed over.
    var notes: [String] = []
    /// How connections are secured.
    var tls = TLSSettings()
    /// Passwords and tokens.
    var users = UserSettings()
    var callRates = CallLimits.Rates()
    /// The limit of the `MemoryBudget`.
    var clientMemoryBytes: Int = MemoryLimit.current.defaultClientBytes
    /// Where changes are written down; nil for nowhere.
    var audit: AuditLog.Settings?
    /// How long the loop looks for work before it sleeps, while work is frequent.
    var idlePoll: TimeAmount
    /// How much history is kept; nil to keep all.
    var autoCompaction: AutoCompaction?
    var replica: ReplicaSettings
    /// The `--initial-…` settings that somebody gave, as messages call them.
    var initialSettings: [String] = []
    /// Set if only name resolution can tell whether the settings agree on this member's peer URLs.
    var peerURLCheck: PeerURLCheck?

    var peerTimeouts: PeerTimeouts {
        PeerTimeouts(election: .microseconds(Int64(replica.raft.electionTimeoutMicroseconds)))
    }

    /// An initial member's id: the first 8 bytes of a SHA-1 over its sorted peer URLs and the
    /// cluster's token, never zero.
    static func memberID(urls: [String], token: String) -> UInt64 {
        firstEightBytes(of: urls.sorted().joined() + token)
    }

    private static func firstEightBytes(of text: String) -> UInt64 {
        let digest = Insecure.SHA1.hash(data: Array(text.utf8))
        let value = digest.prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        return value == 0 ? 1 : value
    }

    /// The members that the flags name.
    var initialMembership: MembershipRecord {
        MembershipRecord(
            members: initialCluster.map { member in
                MembershipRecord.Item(
                    id: Self.memberID(urls: member.urls, token: clusterToken),
                    peerURLs: member.urls, role: .voter)
            }, removedIDs: [])
    }

    /// The cluster's id: a hash of its sorted initial member ids, computed once, at bootstrap.
    var initialClusterID: UInt64 {
        let ids = initialMembership.members.map { String($0.id, radix: 16) }
        return Self.firstEightBytes(of: ids.joined(separator: ","))
    }

    /// This member's id in a new cluster.
    var initialMemberID: UInt64? {
        initialCluster.first { $0.name == name }
            .map { Self.memberID(urls: $0.urls, token: clusterToken) }
    }

    /// Stops a start with another member's settings, before it tells the cluster about them: the
    /// directories of two members changed places, say.
    func checkName(against members: [ClusterMember], of id: MemberID) throws(StartupError) {
        guard let own = members.first(where: { $0.id == id }), own.name != name else { return }
        // One that never said its name may have the same as another: both were started without any.
        let other = members.first { member in
            member.id != id
                && (member.id == initialMemberID || !own.name.isEmpty && member.name == name)
        }
        guard let other else { return }
        throw .directory(
            """
            the data directory \(dataDirectory) belongs to member \(String(id, radix: 16)), but \
            "\(name)" is member \(String(other.id, radix: 16)) of its cluster
            """, remedy: "check --data-dir and --name")
    }
}
