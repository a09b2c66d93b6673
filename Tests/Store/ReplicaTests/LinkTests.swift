import EtcdWire
import KVCore
import MartletRaftCore
import MartletTestSupport
import Testing

@testable import MartletReplica

@Suite("Requests over unreliable links")
struct LinkTests {
    private func started(seed: UInt64) throws -> (TestCluster, leader: Int, follower: Int) {
        let cluster = try TestCluster(size: 3, seed: seed)
        cluster.run(microseconds: 500_000)
        let leader = try #require(cluster.leaderPosition)
        return (cluster, leader, (leader + 1) % 3)
    }

    @Test("requests wait while the link to the leader is down, and each write is then sent once")
    func reconnected() throws {
        let (cluster, leader, follower) = try started(seed: 61)
        let lease = try cluster.grant(seconds: 60, on: leader)
        let leaderID = MemberID(leader + 1)
        // Only the link from this member is down. The leader's messages still arrive.
        cluster.deliver(.peerDisconnected(leaderID), to: follower)
        cluster.cut.insert([follower, leader])
        let put = cluster.put("a", "1", on: follower)
        let get = cluster.get("a", on: follower)
        let renewal = cluster.leaseCall(.leaseKeepAlive, lease, on: follower)
        cluster.run(microseconds: 400_000)
        for call in [put, get, renewal] { #expect(cluster.responses[call] == nil) }
        cluster.cut = []
        cluster.deliver(.peerConnected(leaderID), to: follower)
        cluster.run(microseconds: 50_000)
        #expect(cluster.succeeded(put))
        #expect(cluster.succeeded(get))
        let response = try #require(cluster.responses[renewal]).get()
        #expect(TestCluster.integer(3, in: response) == 60)
        // One write, one revision.
        #expect(cluster.nodes[leader].status!.revision == 2)
    }

    @Test("an unsent write fails definitely, and a possibly sent write is not resent")
    func deadLink() throws {
        let (cluster, leader, follower) = try started(seed: 62)
        let leaderID = MemberID(leader + 1)
        // 1. The link fails unnoticed, so a forwarded write is lost.
        cluster.cut.insert([follower, leader])
        let lost = cluster.put("lost", "1", on: follower)
        cluster.run(microseconds: 50_000)
        // 2. The follower notices the failure.
        cluster.deliver(.peerDisconnected(leaderID), to: follower)
        let unsent = cluster.put("unsent", "1", timeout: 200_000, on: follower)
        cluster.run(microseconds: 300_000)
        guard case .failure(let failure)? = cluster.responses[unsent] else {
            Issue.record("the unsent write did not fail")
            return
        }
        #expect(failure.error == .noLeader)
        // 3. The link is restored.
        cluster.cut = []
        cluster.deliver(.peerConnected(leaderID), to: follower)
        cluster.run(microseconds: 6_000_000)
        guard case .failure(let unknown)? = cluster.responses[lost] else {
            Issue.record("the lost write succeeded or got no response")
            return
        }
        #expect(unknown.error == .timeout || unknown.error == .timeoutDueToLeaderFailure)
        #expect(cluster.nodes[leader].status!.revision == 1)
    }

    @Test("a read index response to an earlier process is ignored")
    func earlierLife() throws {
        let (cluster, leader, follower) = try started(seed: 63)
        var asked: [UInt64] = []
        cluster.tap = { from, to, frame in
            guard from == follower, to == leader,
                case .raft(let message, _)? = try? PeerCodec.decode(
                    frame, from: MemberID(follower + 1), to: MemberID(leader + 1)),
                case .readIndexRequest(let context) = message.body
            else { return }
            asked.append(context)
        }
        // 1. The member crashes while its read index request is in flight.
        cluster.cut.insert([leader, follower])
        _ = cluster.get("a", on: follower)
        let earlier = try #require(asked.first)
        cluster.crash(follower)
        try cluster.start(follower)
        cluster.cut = []
        cluster.run(microseconds: 300_000)
        let term = cluster.nodes[leader].status!.term
        try #require(cluster.nodes[leader].status!.isLeader)
        // 2. After a restart, it sends another request, but receives the response to the first.
        asked.removeAll()
        cluster.cut.insert([leader, follower])
        let read = cluster.get("a", on: follower)
        let later = try #require(asked.first)
        #expect(later != earlier)
        func answer(_ context: UInt64) {
            let message = Message(
                from: MemberID(leader + 1), to: MemberID(follower + 1), term: term,
                body: .readIndexResponse(context: context, index: 0))
            cluster.deliver(
                .peerFrame(
                    MemberID(leader + 1), PeerCodec.encode(.raft(message, entryBytes: []))),
                to: follower)
        }
        answer(earlier)
        #expect(cluster.responses[read] == nil)
        // The same response with the right context is accepted.
        answer(later)
        #expect(cluster.succeeded(read))
    }

    @Test("a repeated announcement of the same attributes is not appended again")
    func announcements() throws {
        let (cluster, leader, follower) = try started(seed: 63)
        let status = try #require(cluster.nodes[leader].status)
        let known = try #require(status.members.first { $0.id == MemberID(follower + 1) })
        func announce(_ name: String) -> LogIndex {
            let attributes = MemberAttributes(
                id: known.id, name: name, clientURLs: known.clientURLs,
                directoryID: known.directoryID)
            let entry = Envelope.encode(
                kind: .memberAttributes, origin: Origin(member: known.id, boot: 1, sequence: 0),
                body: attributes.encode())
            let frame = PeerCodec.encode(.forward(term: status.term, envelopes: [entry]))
            cluster.deliver(.peerFrame(known.id, frame), to: leader)
            return cluster.nodes[leader].status!.lastIndex
        }
        #expect(announce(known.name) == status.lastIndex)
        #expect(announce("renamed") == status.lastIndex + 1)
    }
}
