import Crypto
import KVCore
import MartletRaftCore
import MartletReplica
import NIOCore

/// The validated configuration of a member.
struct ServerConfiguration: Sendable {
    var name: String
    var dataDirectory: String
    var listenClients: [Endpoint]
    /// Additional addresses for the HTTP endpoints of the client port, without gRPC.
    var listenClientHTTP: [Endpoint] = []
    /// Additional addresses for metrics and health.
    var listenMonitoring: [Endpoint] = []
    var advertiseClients: [String]
    var listenPeers: [Endpoint]
    var advertisePeers: [Endpoint] = []
    /// The name and peer URLs of every initial member. It need not be consistent with the other
    /// settings once the data directory has an identity.
    var initialCluster: [(name: String, urls: [String])]
    var clusterToken: String
    var isNewCluster: Bool
    /// Whether the bootstrap waits until every initial member has responded.
    var waitsForMembers = true
    var maxRequestBytes: Int
    /// Whether the JSON gateway and the web UI are enabled.
    var servesJSON = true
    /// Whether the Snapshot RPC sends an export in etcd's format.
    var sendsEtcdSnapshots: Bool = false
    /// Access control for `/health?details`.
    var healthDetails = DetailsAccess()
    /// The allowed CORS origins.
    var allowedOrigins: [String] = []
    /// Requests that take longer than this are logged.
    var slowRequestThreshold = TimeAmount.milliseconds(300)
    /// Nil if tracing is disabled.
    var tracing: TraceSettings?
    /// Warnings about settings that are ignored or probably unintended.
    var warnings: [String] = []
    var tls = TLSSettings()
    /// The settings for passwords and tokens.
    var auth = AuthSettings()
    var rateLimits = RateLimiter.Rates()
    /// The limit of the `MemoryBudget`.
    var clientMemoryBytes: Int = MemoryLimit.current.defaultClientBytes
    /// The audit log's settings; nil if it is disabled.
    var audit: AuditLog.Settings?
    /// How long the loop busy-polls before it sleeps, while requests are frequent.
    var idlePoll: TimeAmount
    /// The retention of automatic compaction; nil to retain all revisions.
    var autoCompaction: AutoCompaction?
    var replica: ReplicaSettings
    /// The `--initial-…` settings that were set, named by their sources.
    var initialSettings: [String] = []
    /// Set if only name resolution can determine whether the settings agree on this member's peer
    /// URLs.
    var peerURLCheck: PeerURLCheck?

    var peerTimeouts: PeerTimeouts {
        PeerTimeouts(election: .microseconds(Int64(replica.raft.electionTimeoutMicroseconds)))
    }

    /// Returns an initial member's ID: the first 8 bytes of a SHA-1 over its sorted peer URLs and
    /// the cluster token. It is never zero.
    static func memberID(urls: [String], token: String) -> UInt64 {
        firstEightBytes(of: urls.sorted().joined() + token)
    }

    private static func firstEightBytes(of text: String) -> UInt64 {
        let digest = Insecure.SHA1.hash(data: Array(text.utf8))
        let value = digest.prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        return value == 0 ? 1 : value
    }

    /// The client and peer listeners that other machines can use without TLS.
    var plaintextListenURLs: [String] {
        (listenClients + listenClientHTTP + listenPeers).filter {
            !$0.isSecure && !["localhost", "::1"].contains($0.host) && !$0.host.hasPrefix("127.")
        }.map(\.description)
    }

    /// The membership that `--initial-cluster` describes.
    var initialMembership: MembershipRecord {
        MembershipRecord(
            members: initialCluster.map { member in
                MembershipRecord.Item(
                    id: Self.memberID(urls: member.urls, token: clusterToken),
                    peerURLs: member.urls, role: .voter)
            }, removedIDs: [])
    }

    /// The cluster ID: a hash of the sorted initial member IDs, which is stored at bootstrap.
    var initialClusterID: UInt64 {
        let ids = initialMembership.members.map { String($0.id, radix: 16) }
        return Self.firstEightBytes(of: ids.joined(separator: ","))
    }

    /// This member's ID in a new cluster.
    var initialMemberID: UInt64? {
        initialCluster.first { $0.name == name }
            .map { Self.memberID(urls: $0.urls, token: clusterToken) }
    }

    /// Rejects a startup with another member's settings, before they are announced to the cluster.
    /// This happens, for example, if two members' data directories were swapped.
    func checkName(against members: [ClusterMember], of id: MemberID) throws(StartupError) {
        guard let own = members.first(where: { $0.id == id }), own.name != name else { return }
        // A member that never announced its name may share one with another member, if both were
        // started without a name.
        let other = members.first { member in
            guard member.id != id else { return false }
            let hasConfiguredName: Bool = !own.name.isEmpty && member.name == name
            return member.id == initialMemberID || hasConfiguredName
        }
        guard let other else { return }
        throw .directory(
            """
            the data directory \(dataDirectory) belongs to member \(String(id, radix: 16)), but \
            "\(name)" is member \(String(other.id, radix: 16)) of its cluster
            """, remedy: "check --data-dir and --name")
    }
}
