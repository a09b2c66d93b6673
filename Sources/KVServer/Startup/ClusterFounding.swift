import Glibc
import Logging
import NIOCore
import RaftCore
import SocketTransport

/// Sees to it that a new cluster is only made where there is none.
///
/// An empty directory may be a new member's, or what is left of one whose disk was lost. Two of three such
/// members would found their cluster anew, with the same ids, beside the one that still has the data. So an
/// empty member asks every other initial one, and answers them meanwhile. It begins when all have
/// answered in one round and none knows it with another directory. No order of starts can block that:
///
/// 1. Members a, b and c are empty and answer one another. a has heard both and begins.
/// 2. b asks a, which has data by now, but nothing on record of b: that is as good an answer.
/// 3. a dies before c has heard it. c waits until a is back, with or without data: both are answers.
///
/// A lone founder has nobody to ask. It listens for members that take it for one of theirs, who dial
/// twice a second, and asks those.
struct ClusterFounding {
    static let listeningTime = TimeAmount.seconds(1)
    private static let shortestPause = TimeAmount.milliseconds(100)
    private static let longestPause = TimeAmount.seconds(2)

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
            preconditionFailure("--initial-cluster names this member, or the start is refused")
        }
        memberID = id
        self.configuration = configuration
        self.ports = ports
        self.security = security
        self.logger = logger
    }

    /// Returns when this member may begin: in a new cluster if there is no place, and otherwise in one
    /// where it was put in a lost member's place.
    func place(_ notice: inout WaitingNotice) throws(StartupError) -> ClusterJoin.Place? {
        let clusterID = configuration.initialClusterID
        try ports.answer(
            on: configuration.listenPeers,
            .founding(clusterID: clusterID, memberID: memberID), security: security,
            logger: logger)
        let start = NIODeadline.now()
        let isAlone = configuration.initialCluster.count == 1
        while true {
            let verdict = try ask().verdict
            let passed = NIODeadline.now() - start
            let isPatient = configuration.waitsForMembers
            switch verdict {
            case .join(let place): return place
            case .begin:
                if !isAlone || !isPatient || passed >= Self.listeningTime { return nil }
            case .wait(let reason, let isNeeded):
                guard isPatient || isNeeded else {
                    logger.warning("making a new cluster without waiting: \(reason)")
                    return nil
                }
                notice.update(.notice, reason)
            case .lost(let error):
                guard isPatient, !isAlone else { throw error }
                notice.update(.error, "\(error). Until then this member waits")
            }
            // Others start when they like: the longer nobody came, the less a moment matters.
            let pause = min(
                max(Self.shortestPause, .nanoseconds(passed.nanoseconds / 10)), Self.longestPause)
            usleep(UInt32(pause.nanoseconds / 1_000))
        }
    }

    private func ask() throws(StartupError) -> FoundingRound {
        let name = configuration.name
        let peerURLs = configuration.initialCluster.first { $0.name == name }?.urls ?? []
        func ask(_ endpoints: [Endpoint]) -> [EventLoopFuture<JoinInquiry.Reply>] {
            endpoints.map { JoinInquiry.ask($0, for: peerURLs, by: security.dialer) }
        }
        func replies(_ futures: [EventLoopFuture<JoinInquiry.Reply>]) -> [JoinInquiry.Reply] {
            futures.map { (try? $0.wait()) ?? .nothing }
        }
        let greeters = ask(ports.whoGreeted())
        var others: [(name: String, urls: [String], futures: [EventLoopFuture<JoinInquiry.Reply>])]
        others = []
        // All at once: one that is gone may take seconds.
        for other in configuration.initialCluster where other.name != name {
            var endpoints: [Endpoint] = []
            for url in other.urls { endpoints.append(try Endpoint(url, flag: "--initial-cluster")) }
            others.append((other.name, other.urls, ask(endpoints)))
        }
        return FoundingRound(
            name: name, peerURLs: peerURLs, clusterID: configuration.initialClusterID,
            memberID: memberID,
            others: others.map { other in
                FoundingRound.Other(
                    name: other.name, urls: other.urls,
                    id: ServerConfiguration.memberID(
                        urls: other.urls, token: configuration.clusterToken),
                    replies: replies(other.futures))
            }, greeters: replies(greeters))
    }
}
