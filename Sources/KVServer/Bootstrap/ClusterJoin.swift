import Glibc
import KVCore
import Logging
import MartletRaftCore
import MartletReplica
import MartletSocketTransport
import NIOCore

/// Obtains the identity of a member that was added to an existing cluster. The other members look
/// it up by its peer URLs and return its ID.
struct ClusterJoin {
    /// The IDs and membership with which a joining member starts.
    struct Assignment {
        var clusterID: UInt64
        var memberID: MemberID
        var membership: MembershipRecord
        /// Set if the cluster began with a restore for several members.
        var restore: RestoreRecord?
    }

    static let noOtherMember: StartupError = .settings(
        "--initial-cluster-state is existing, but --initial-cluster lists no other member",
        remedy: "list the members as `kvctl member add` printed them")

    private static let retryDelayMicroseconds: UInt32 = 200_000

    private let peerURLs: [String]
    private let others: [Endpoint]
    private let dialer: PeerDialer
    private let logger: Logger
    private let restore: RestoreRecord?
    private let waitsForReplacement: Bool

    /// - Parameter restore: The record of a restored member that has yielded. It lists the members.
    init(
        _ configuration: ServerConfiguration, restore: RestoreRecord?, dialer: PeerDialer,
        logger: Logger
    ) throws(StartupError) {
        self.restore = restore
        waitsForReplacement = configuration.waitsForMembers
        var name = configuration.name
        var members = configuration.initialCluster
        if let restore, let own = restore.own {
            name = own.name
            members = restore.members.map { ($0.name, $0.urls) }
        }
        peerURLs = members.first { $0.name == name }?.urls ?? []
        var others: [Endpoint] = []
        for member in members where member.name != name {
            for url in member.urls { others.append(try Endpoint(url, flag: "--initial-cluster")) }
        }
        guard !others.isEmpty else { throw Self.noOtherMember }
        self.others = others
        self.dialer = dialer
        self.logger = logger
    }

    /// Queries the other members until one returns this member's assignment.
    func waitForAssignment(_ notice: inout WaitingNotice) throws(StartupError) -> Assignment {
        var lastContact = NIODeadline.now()
        var rejection: (error: StartupError, since: NIODeadline)?
        // Set once the cluster reports another directory for this member. The member then waits
        // through all steps of its replacement, because a restart would change nothing.
        var loss: StartupError?
        let list = others.map(\.description).joined(separator: ", ")
        logger.info("looking for the cluster to join", metadata: ["members": "\(others)"])
        while true {
            let (candidates, isRestored) = survey()
            for member in candidates {
                switch query(member) {
                case .response(.welcome(let cluster, let id, let membership)):
                    var assignment = Assignment(
                        clusterID: cluster, memberID: id, membership: membership)
                    guard isRestored else { return assignment }
                    assignment.restore = try? RestoreInquiry.admission(
                        clusterID: cluster, member: id
                    )
                    .send(to: member, by: dialer).wait().record?
                    .inherited(by: id, previous: restore)
                    if assignment.restore != nil { return assignment }
                case .response(.unknown(let known)):
                    rejection = (unknown(known), rejection?.since ?? .now())
                case .response(.taken(let occupant)):
                    guard waitsForReplacement else { throw taken(occupant) }
                    loss = taken(occupant)
                // A peer without data has no cluster to join.
                case .response(.bootstrapping), .closed, .certificateRejected, .unreachable: break
                }
            }
            if let loss {
                notice.update(.error, "\(loss). This member waits until then")
            } else if let rejection, .now() > rejection.since + dialer.timeouts.joinRejection {
                throw rejection.error
            } else if isRestored {
                lastContact = .now()
                notice.update(
                    .notice,
                    """
                    waiting to join the restored cluster at \(list); check that these members are \
                    running and were restored from the same source
                    """)
            } else if .now() < lastContact + dialer.timeouts.join {
                // This wait has a timeout, so do not report readiness to the service manager.
                notice.probes.waiting(
                    rejection?.error.cause ?? "waiting to join the cluster at \(list)")
            } else {
                throw StartupError(
                    "cannot join the cluster: none of \(list) responds",
                    remedy: "check --initial-cluster, and that a majority of the members is running"
                )
            }
            // The other members may still be starting.
            usleep(Self.retryDelayMicroseconds)
        }
    }

    /// Returns the members through which to join. After a restore, peers may belong to different
    /// clusters.
    private func survey() -> (candidates: [Endpoint], isRestored: Bool) {
        // The record of an interrupted join would claim a membership that this member does not
        // have.
        let inquiry = RestoreInquiry.exchange(restore?.phase == .yielded ? restore : nil)
        let responses = others.map { inquiry.send(to: $0, by: dialer) }.map { try? $0.wait() }
        let sides = responses.compactMap { $0?.record }
        guard restore != nil || !sides.isEmpty else {
            return (zip(others, responses).filter { $1?.isReachable == true }.map(\.0), false)
        }
        guard let side = RestoreRecord.sideToJoin(among: sides, previous: restore) else {
            return ([], true)
        }
        let members = zip(others, responses).filter { $1?.record?.clusterID == side.clusterID }
        return (members.map(\.0), true)
    }

    /// Sends a join request, and retries with URLs that equal this member's after name resolution.
    private func query(_ member: Endpoint) -> JoinInquiry.Reply {
        func ask(as urls: [String]) -> JoinInquiry.Reply {
            (try? JoinInquiry.send(member, for: urls, by: dialer).wait()) ?? .unreachable
        }
        let reply = ask(as: peerURLs)
        guard case .response(.unknown(let known)) = reply else { return reply }
        let aliases = Endpoint.all(known).filter { url in
            !others.contains(url)
                && Endpoint.all(peerURLs).contains {
                    ResolvableURL.compare([$0.resolvable], [url.resolvable]) == .equal
                }
        }
        return aliases.isEmpty ? reply : ask(as: aliases.map(\.description))
    }

    private func unknown(_ known: [String]) -> StartupError {
        let urls = peerURLs.joined(separator: ",")
        return StartupError(
            "no member was added with the peer URL \(urls); the cluster's peer URLs are "
                + known.joined(separator: ", "),
            remedy: "first run: kvctl member add NAME --peer-urls=\(urls)")
    }

    private func taken(_ occupant: PeerJoin.Occupant) -> StartupError {
        let id = String(occupant.memberID, radix: 16)
        return .directory(
            """
            member \(id) ("\(occupant.name)") has already run at \
            \(peerURLs.joined(separator: ",")) with another data directory
            """,
            remedy: """
                restore that directory, or replace the member: kvctl member replace \
                \(occupant.name.isEmpty ? id : occupant.name)
                """)
    }
}
