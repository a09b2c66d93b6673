import Glibc
import Logging
import MartletRaftCore
import MartletSocketTransport
import NIOCore

/// Ensures that a new cluster is bootstrapped only if it does not exist yet.
///
/// An empty data directory can mean a new member or a lost disk. If two of three members lost their
/// disks, they would bootstrap the cluster again, with the same IDs, next to the member that still
/// has the data. An empty member therefore queries all other initial members, and responds to their
/// inquiries meanwhile. It starts once all have responded in the same round and none has another
/// directory on record for it. No start order can block that:
///
/// 1. Members a, b and c are empty and respond to each other. a gets both responses and starts.
/// 2. b queries a, which now has data but no record of b. That response is equally valid.
/// 3. a dies before responding to c. c waits until a returns, with or without data.
///
/// A single initial member has no peers to query. It listens for members that consider it part of
/// their cluster, which dial twice a second, and queries those.
struct ClusterBootstrap {
    static let listeningTime = TimeAmount.seconds(1)
    private static let minBackoff = TimeAmount.milliseconds(100)
    private static let maxBackoff = TimeAmount.seconds(2)

    private let configuration: ServerConfiguration
    private let memberID: MemberID
    private let ports: HeldPorts
    private let security: ConnectionSecurity
    private let logger: Logger

    init(
        _ configuration: ServerConfiguration, ports: HeldPorts, security: ConnectionSecurity,
        logger: Logger
    ) {
        guard let id = configuration.initialMemberID else {
            preconditionFailure("--initial-cluster must have been checked to list this member")
        }
        memberID = id
        self.configuration = configuration
        self.ports = ports
        self.security = security
        self.logger = logger
    }

    /// Blocks until this member may start. Returns nil to bootstrap a new cluster, or its
    /// assignment in an existing cluster where it replaces a lost member.
    func waitForPeers(_ notice: inout WaitingNotice) throws(StartupError) -> ClusterJoin.Assignment?
    {
        let clusterID = configuration.initialClusterID
        try ports.respond(
            on: configuration.listenPeers,
            .bootstrapping(clusterID: clusterID, memberID: memberID), security: security,
            logger: logger)
        let start = NIODeadline.now()
        let isAlone = configuration.initialCluster.count == 1
        while true {
            let verdict = try queryPeers().verdict
            let passed = NIODeadline.now() - start
            let waitsForMembers = configuration.waitsForMembers
            switch verdict {
            case .join(let place): return place
            case .begin:
                if !isAlone || !waitsForMembers || passed >= Self.listeningTime { return nil }
            case .wait(let reason, let isNeeded):
                guard waitsForMembers || isNeeded else {
                    logger.warning("bootstrapping a new cluster without waiting: \(reason)")
                    return nil
                }
                notice.update(.notice, reason)
            case .lost(let error):
                guard waitsForMembers, !isAlone else { throw error }
                notice.update(.error, "\(error). This member waits until then")
            }
            // Peers may start at any time. Back off in proportion to the time already waited.
            let pause = min(
                max(Self.minBackoff, .nanoseconds(passed.nanoseconds / 10)), Self.maxBackoff)
            usleep(UInt32(pause.nanoseconds / 1_000))
        }
    }

    private func queryPeers() throws(StartupError) -> BootstrapDecision {
        let name = configuration.name
        let peerURLs = configuration.initialCluster.first { $0.name == name }?.urls ?? []
        func ask(_ endpoints: [Endpoint]) -> [EventLoopFuture<JoinInquiry.Reply>] {
            endpoints.map { JoinInquiry.send($0, for: peerURLs, by: security.dialer) }
        }
        func replies(_ futures: [EventLoopFuture<JoinInquiry.Reply>]) -> [JoinInquiry.Reply] {
            futures.map { (try? $0.wait()) ?? .unreachable }
        }
        let greeters = ask(ports.inboundPeerEndpoints())
        var others: [(name: String, urls: [String], futures: [EventLoopFuture<JoinInquiry.Reply>])]
        others = []
        // Query all peers concurrently, because an unreachable one may take seconds to time out.
        for other in configuration.initialCluster where other.name != name {
            var endpoints: [Endpoint] = []
            for url in other.urls { endpoints.append(try Endpoint(url, flag: "--initial-cluster")) }
            others.append((other.name, other.urls, ask(endpoints)))
        }
        return BootstrapDecision(
            name: name, peerURLs: peerURLs, clusterID: configuration.initialClusterID,
            memberID: memberID,
            peers: others.map { other in
                BootstrapDecision.Peer(
                    name: other.name, urls: other.urls,
                    id: ServerConfiguration.memberID(
                        urls: other.urls, token: configuration.clusterToken),
                    replies: replies(other.futures))
            }, inboundPeerReplies: replies(greeters))
    }
}
