import KVCore
import MartletRaftCore
import Testing

@testable import KVServer

/// Tests an empty member's bootstrap decision from its peers' responses, without running processes.
@Suite("The bootstrap decision of an empty member")
struct BootstrapDecisionTests {
    private static let empty = JoinInquiry.Reply.response(.bootstrapping(clusterID: 7, memberID: 2))
    private static let nothingKnown = JoinInquiry.Reply.response(welcome(cluster: 7, member: 1))

    private static func welcome(cluster: UInt64, member: MemberID) -> PeerJoin.Response {
        .welcome(
            clusterID: cluster, memberID: member,
            membership: MembershipRecord(members: [], removedIDs: []))
    }

    private static func taken(hasLeader: Bool, cluster: UInt64 = 7) -> JoinInquiry.Reply {
        .response(
            .taken(
                PeerJoin.Occupant(
                    clusterID: cluster, memberID: 1, name: "a", directoryID: [1],
                    hasLeader: hasLeader)))
    }

    /// Returns the decision of member a (ID 1, cluster 7), given the replies of b (ID 2) and c (ID
    /// 3).
    private func outcome(
        _ b: JoinInquiry.Reply, _ c: JoinInquiry.Reply? = nil, greeters: [JoinInquiry.Reply] = []
    ) -> String {
        var others = [
            BootstrapDecision.Peer(name: "b", urls: ["http://b:1"], id: 2, replies: [b])
        ]
        if let c { others.append(.init(name: "c", urls: ["http://c:1"], id: 3, replies: [c])) }
        let round = BootstrapDecision(
            name: "a", peerURLs: ["http://a:1"], clusterID: 7, memberID: 1, peers: others,
            inboundPeerReplies: greeters)
        switch round.verdict {
        case .begin: return "begin"
        case .join(let place): return "join as \(place.memberID)"
        case .wait(let reason, let isNeeded): return (isNeeded ? "must wait: " : "wait: ") + reason
        case .lost(let error): return "lost: \(error)"
        }
    }

    @Test("the member starts if no peer has a data directory on record for it")
    func begins() {
        #expect(outcome(Self.empty) == "begin")
        #expect(outcome(Self.nothingKnown, Self.nothingKnown) == "begin")
        #expect(outcome(Self.empty, Self.nothingKnown) == "begin")
    }

    @Test("the member waits for a missing or mismatched peer, and names it in the reason")
    func waits() {
        let missing = outcome(.unreachable, .unreachable)
        #expect(missing.contains("b (http://b:1), c (http://c:1) do not respond"), "\(missing)")
        #expect(missing.contains("--initial-cluster-wait=false"))
        #expect(
            outcome(Self.nothingKnown, .closed).contains("c (http://c:1) closes the connection"))
        // A peer that closes the connection may have data and a record of this member.
        let closed = outcome(.closed, .unreachable)
        #expect(closed.hasPrefix("must wait") && !closed.contains("upgrade"), "\(closed)")
        let rejected = outcome(.certificateRejected(reason: "it has expired"), .unreachable)
        #expect(rejected.hasPrefix("must wait") && rejected.contains("fails: it has expired"))
        #expect(missing.hasPrefix("wait"))
        for response in [
            PeerJoin.Response.bootstrapping(clusterID: 8, memberID: 2),
            Self.welcome(cluster: 8, member: 1),
            .unknown(members: ["http://d:1"]),
        ] {
            let text = outcome(.response(response), Self.nothingKnown)
            #expect(text.contains("check --initial-cluster and --initial-cluster-token"), "\(text)")
        }
        let other = outcome(.response(.bootstrapping(clusterID: 7, memberID: 3)))
        #expect(other.contains("member, 3, responds at the URL of b (http://b:1)"), "\(other)")
    }

    @Test("a lost data directory is detected and reported with its remedy")
    func lost() {
        let one = outcome(Self.taken(hasLeader: true), Self.nothingKnown)
        #expect(one.contains("replace the member: kvctl member replace a"), "\(one)")
        let leaderless = outcome(Self.taken(hasLeader: false), .unreachable)
        #expect(leaderless.contains("replace the member: kvctl member replace a"), "\(leaderless)")
        let two = outcome(Self.empty, Self.taken(hasLeader: false))
        #expect(two.contains("2 of 3 members have lost their data"), "\(two)")
        #expect(two.contains("kvctl snapshot restore"))
    }

    @Test("a replaced member joins with its new ID, even if a peer has a stale record")
    func replaced() {
        let place = JoinInquiry.Reply.response(Self.welcome(cluster: 7, member: 9))
        #expect(outcome(Self.taken(hasLeader: true), place) == "join as 9")
    }

    @Test("an inbound peer's record counts only if it has this cluster's ID and a leader")
    func greeters() {
        let strangers = [
            Self.taken(hasLeader: false), Self.taken(hasLeader: true, cluster: 8), .unreachable,
        ]
        #expect(outcome(Self.empty, greeters: strangers) == "begin")
        #expect(outcome(Self.empty, greeters: [Self.taken(hasLeader: true)]).hasPrefix("lost"))
    }

    @Test("every join response survives encoding and decoding, and truncation is detected")
    func coding() {
        let answers = [
            Self.welcome(cluster: 1, member: 2), .unknown(members: ["http://a:1"]),
            .bootstrapping(clusterID: 3, memberID: 4),
            .taken(
                PeerJoin.Occupant(
                    clusterID: 5, memberID: 6, name: "n", directoryID: [7, 8], hasLeader: true)),
        ]
        for response in answers {
            let bytes = response.encoded()
            #expect(PeerJoin.Response(bytes) == response)
            #expect(PeerJoin.Response(bytes.dropLast()) == nil)
        }
    }
}
