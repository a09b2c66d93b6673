import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletTestSupport
import Testing

@testable import MartletReplica

/// Safety rules for states and input that the simulator does not produce.
@Suite("What a member refuses")
struct RefusalTests {
    private let cluster: TestCluster
    private let leader: Int
    private var follower: Int { (leader + 1) % 3 }

    init() throws {
        cluster = try TestCluster(size: 3, seed: 8)
        cluster.run(microseconds: 3_000_000)
        leader = try #require(cluster.leaderPosition)
    }

    private func id(_ position: Int) -> MemberID { cluster.nodes[position].identity.memberID }

    /// Returns whether the receiver blames the sender for the message.
    private func isFault(_ message: PeerMessage, from: Int, to: Int) throws -> Bool {
        var effects: [ReplicaEffect] = []
        let running = try #require(cluster.nodes[to].running)
        running.replica.handle(
            .peerFrame(id(from), PeerCodec.encode(message)), now: cluster.now, into: &effects)
        return effects.contains { if case .peerFault = $0 { true } else { false } }
    }

    @Test("a forwarded entry must be a client's write of the sender", arguments: [true, false])
    func forwarded(isInternal: Bool) throws {
        let before = try #require(cluster.nodes[leader].status)
        let origin = Origin(member: id(isInternal ? follower : leader), boot: 1, sequence: 1)
        let entry = Envelope.encode(
            kind: isInternal ? .leaseExpiry : .put, origin: origin, body: [])
        let message = PeerMessage.forward(term: before.term, envelopes: [entry])
        #expect(try isFault(message, from: follower, to: leader))
        #expect(cluster.nodes[leader].status?.lastIndex == before.lastIndex)
    }

    @Test("a second leader of a term is reported")
    func secondLeader() throws {
        let third = (leader + 2) % 3
        let heartbeat = Message(
            from: id(third), to: id(follower),
            term: try #require(cluster.nodes[leader].status).term,
            body: .heartbeat(.init(commitIndex: 0, round: 1)))
        #expect(try isFault(.raft(heartbeat, entryBytes: []), from: third, to: follower))
        #expect(cluster.nodes[follower].leader == id(leader))
    }

    @Test("a member whose history differs from its leader's stops")
    func diverged() throws {
        let status = try #require(cluster.nodes[follower].status)
        let previous = LogPosition(index: status.lastIndex, term: status.term, chain: 12_345)
        let entry = Envelope.encode(kind: .noop, origin: Replica.noOrigin, body: [])
        let entries = [EntryMetadata(term: status.term, bytes: entry)]
        let append = Message(
            from: id(leader), to: id(follower), term: status.term,
            body: .append(.init(previous: previous, entries: entries, commitIndex: 0, round: 0)))
        cluster.deliver(
            .peerFrame(id(leader), PeerCodec.encode(.raft(append, entryBytes: [entry]))),
            to: follower)
        #expect(
            cluster.nodes[follower].stopped
                == .diverged(index: status.lastIndex, leader: id(leader)))
    }

    @Test("a member whose directory a caller has contradicted does not campaign")
    func accused() throws {
        let running = try #require(cluster.nodes[follower].running)
        let news = (0..<2).map { _ in running.replica.suspend(untilConnectedTo: 9) }
        #expect(news == [true, false])
        var hasSpoken = false
        cluster.tap = { [follower] from, _, frame in
            guard from == follower, case .raft? = try? PeerCodec.decode(frame, from: 1, to: 2)
            else {
                return
            }
            hasSpoken = true
        }
        cluster.crash(leader)
        cluster.run(microseconds: 10_000_000)
        #expect(!hasSpoken && cluster.leaderPosition == nil)
    }

    @Test("leadership moves only to a voter")
    func transferTarget() {
        var body: [UInt8] = []
        WireWriter.appendUInt64(1, 99, to: &body)
        #expect(cluster.error(cluster.call(.moveLeader, body, on: leader)) == .badLeaderTransferee)
    }

    @Test("a fenced member creates no watch")
    func fencedWatch() {
        cluster.deliver(.fenced(notice: "fenced"), to: follower)
        cluster.watch("k", stream: 1, on: follower)
        #expect(cluster.watchErrors[1] == .noLeader && cluster.watchMessages[1] == nil)
    }

    @Test("requests that the server answers itself need a user, or root")
    func localPermissions() throws {
        try cluster.enableAuth()
        let running = try #require(cluster.nodes[leader].running)
        func error(_ caller: Principal?, needsRoot: Bool) -> EtcdError? {
            running.replica.authorizationError(of: caller, needsRoot: needsRoot)
        }
        #expect(error(nil, needsRoot: false) == .userNameEmpty)
        #expect(error(TestCluster.alice, needsRoot: false) == nil)
        #expect(error(TestCluster.alice, needsRoot: true) == .permissionDenied)
        #expect(error(TestCluster.root, needsRoot: true) == nil)
        let allowed = ["a", "x"].map { key in
            var put = PutRequest()
            put.key = Array(key.utf8)[...]
            return running.replica.allows(TxnRequest(put), to: TestCluster.alice)
        }
        #expect(allowed == [true, false])
    }

    @Test("a client's snapshot lacks the secret that signs tokens")
    func tokenSecret() throws {
        try cluster.enableAuth()
        let running = try #require(cluster.nodes[leader].running)
        #expect(!running.replica.snapshotJob().view.auth.tokenSecret.isEmpty)
        #expect(running.replica.snapshotJob(isForClient: true).view.auth.tokenSecret.isEmpty)
    }

    @Test(
        "a restored member that has lost yields, unless a client's write has arrived meanwhile",
        arguments: [true, false])
    func yielding(hasLateWrite: Bool) {
        let members = [1, 2].map { RestoreRecord.Member(id: $0, name: "n\($0)", urls: []) }
        let records = members.map {
            let identity = DirectoryIdentity(
                clusterID: $0.id, memberID: $0.id, directoryID: DirectoryID(high: 1, low: $0.id))
            return RestoreRecord(
                fingerprint: [1], identity: identity, members: members, waitsForMajority: false)
        }
        var arbiter = RestoreArbiter(records[1], startupDeadline: 0)
        arbiter.receive(records[0], from: 0)
        #expect(arbiter.record.phase == .stopped)
        arbiter.observe(hasClientEntry: hasLateWrite, joined: [], removed: [])
        arbiter.concludeStop()
        #expect(arbiter.record.phase == (hasLateWrite ? .active : .yielded))
    }

    private func newDirectory(isJoining: Bool = false) throws -> MemoryDisk {
        var disk = MemoryDisk()
        let member = MembershipRecord.Item(id: id(0), peerURLs: ["http://n1"], role: .voter)
        try RecoveredReplica.initialize(
            &disk, identity: cluster.nodes[0].identity,
            membership: MembershipRecord(members: [member], removedIDs: []), isJoining: isJoining,
            settings: cluster.settings.log)
        return disk
    }

    @Test(
        "a log's terms neither decrease nor exceed the recorded one", arguments: [[2, 1], [2, 3]])
    func terms(_ terms: [UInt64]) throws {
        let identity = cluster.nodes[0].identity
        var disk = try newDirectory()
        var log = DurableLog(
            continuing: try LogRecovery.open(&disk, identity: identity), identity: identity,
            settings: cluster.settings.log)
        let entries = zip(1..., terms).map { LogEntry(index: $0, term: $1, bytes: [0]) }
        log.append(
            .init(vote: RecordedVote(term: 2, vote: 0), entries: entries), token: 1, commitIndex: 0)
        var outputs: [LogOutput] = []
        log.drain(into: &outputs)
        for case .perform(let operation) in outputs { _ = operation.perform(on: &disk) }
        #expect(try LogRecovery.open(&disk, identity: identity).entries == entries)
        #expect(throws: LogError.self) {
            try RecoveredReplica.open(&disk, identity: identity, limits: StoreLimits())
        }
    }

    @Test("a member that joined but got no snapshot is no source for a restore")
    func emptySource() throws {
        var disk = try newDirectory(isJoining: true)
        let recovered = try RecoveredReplica.open(
            &disk, identity: cluster.nodes[0].identity, limits: StoreLimits())
        #expect(throws: WholeStateError.none) { _ = try recovered.wholeState() }
    }
}
