import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica
import Testing

@Suite("Leaders that fail without exiting")
struct GrayFailureTests {
    private static let timeout = TestCluster.fastSettings.raft.electionTimeoutMicroseconds

    private func started(
        size: Int = 3, seed: UInt64 = 1, prepare: (TestCluster.Node) -> Void = { _ in }
    ) throws -> (TestCluster, leader: Int) {
        var settings = TestCluster.fastSettings
        settings.snapshotEntries = .max
        let cluster = try TestCluster(size: size, seed: seed, settings: settings, prepare: prepare)
        cluster.run(microseconds: 10 * Self.timeout)
        let leader = try #require(cluster.leaderPosition)
        _ = cluster.put("first", "", on: leader)
        cluster.run(microseconds: 20_000)
        return (cluster, leader)
    }

    private func isolate(_ position: Int, in cluster: TestCluster) {
        for other in cluster.nodes.indices {
            cluster.cut.formUnion([[position, other], [other, position]])
        }
    }

    /// Sends a put now, which must succeed within the time and be applied once.
    private func expectWrite(on position: Int, of cluster: TestCluster, within limit: Microseconds)
        throws
    {
        let revision = cluster.nodes[position].status!.revision
        let put = cluster.put("key", "value", on: position)
        cluster.run(microseconds: limit)
        _ = try #require(cluster.responses[put]).get()
        cluster.cut = []
        cluster.run(microseconds: 3 * Self.timeout)
        #expect(cluster.nodes[position].status?.revision == revision + 1)
    }

    @Test(
        "a write at a follower survives the leader's partition", arguments: [3, 5],
        1...10 as ClosedRange<UInt64>)
    func silentLeader(size: Int, seed: UInt64) throws {
        let (cluster, leader) = try started(size: size, seed: seed)
        isolate(leader, in: cluster)
        try expectWrite(on: (leader + 1) % size, of: cluster, within: Self.timeout * 115 / 100)
    }

    @Test(
        "a leader that cannot receive steps down and announces it",
        arguments: 1...5 as ClosedRange<UInt64>
    )
    func oneWayCut(seed: UInt64) throws {
        let (cluster, leader) = try started(seed: seed)
        for other in cluster.nodes.indices { cluster.cut.insert([other, leader]) }
        try expectWrite(on: (leader + 1) % 3, of: cluster, within: Self.timeout * 130 / 100)
    }

    @Test("a deposed leader retries its own overwritten proposal")
    func ownProposal() throws {
        let (cluster, leader) = try started()
        let revision = cluster.nodes[leader].status!.revision
        isolate(leader, in: cluster)
        let put = cluster.put("key", "value", on: leader)
        cluster.run(microseconds: 2 * Self.timeout)
        cluster.cut = []
        cluster.run(microseconds: Self.timeout)
        _ = try #require(cluster.responses[put]).get()
        #expect(cluster.nodes.allSatisfy { $0.status?.revision == revision + 1 })
    }

    @Test("a cancelled write is not retried after a failover", arguments: [0, 1])
    func cancelledWrite(offset: Int) throws {
        let (cluster, leader) = try started()
        let (revision, holder) = (cluster.nodes[leader].status!.revision, (leader + offset) % 3)
        isolate(leader, in: cluster)
        cluster.deliver(.cancelled(cluster.put("key", "value", on: holder)), to: holder)
        cluster.run(microseconds: 2 * Self.timeout)
        cluster.cut = []
        cluster.run(microseconds: Self.timeout)
        #expect(cluster.nodes.allSatisfy { $0.status?.revision == revision })
        #expect(cluster.nodes[holder].status?.pendingWrites == 0)
    }

    @Test("a write is not sent if its deadline has passed before the timer fires")
    func expiredWrite() throws {
        let (cluster, leader) = try started()
        let (revision, holder) = (cluster.nodes[leader].status!.revision, (leader + 1) % 3)
        cluster.deliver(.peerDisconnected(MemberID(leader + 1)), to: holder)
        let put = cluster.put("key", "value", timeout: 100_000, on: holder)
        cluster.now += 200_000
        cluster.deliver(.peerConnected(MemberID(leader + 1)), to: holder)
        cluster.run(microseconds: Self.timeout)
        #expect(cluster.error(put) == .noLeader)
        #expect(cluster.nodes[leader].status?.revision == revision)
    }

    @Test("a write that a snapshot may contain is not retried")
    func snapshot() throws {
        let cluster = try TestCluster(size: 3, seed: 1)
        cluster.run(microseconds: 2 * Self.timeout)
        let leader = try #require(cluster.leaderPosition)
        let (behind, third) = ((leader + 1) % 3, (leader + 2) % 3)
        cluster.cut = [[leader, behind]]
        let put = cluster.put("once", "value", on: behind)
        for number in 0..<150 {
            _ = cluster.put("k\(number)", "", on: leader)
            cluster.run(microseconds: 3_000)
        }
        cluster.cut = []
        cluster.run(microseconds: Self.timeout)
        try #require(cluster.streamCount > 0 && cluster.responses[put] == nil)
        let revision = cluster.nodes[leader].status!.revision
        cluster.deliver(.transferLeadership(to: MemberID(third + 1)), to: leader)
        cluster.run(microseconds: Self.timeout)
        #expect(cluster.nodes.allSatisfy { $0.status?.revision == revision })
        guard case .failure(let failure) = cluster.responses[put] else {
            Issue.record("the write did not fail")
            return
        }
        #expect(failure.error == .timeoutDueToLeaderFailure)
    }

    @Test("a leader with a hung disk reports it and transfers leadership")
    func hungDisk() throws {
        let (cluster, leader) = try started()
        cluster.diskFreeAt[leader] = cluster.now + 5 * Self.timeout
        _ = cluster.put("key", "value", on: leader)
        cluster.run(microseconds: Self.timeout * 12 / 10)
        #expect(cluster.nodes[leader].status?.isDiskStalled == true)
        #expect(try #require(cluster.leaderPosition) != leader)
        cluster.run(microseconds: 5 * Self.timeout)
        #expect(cluster.nodes[leader].status?.isDiskStalled == false)
    }

    @Test("a leader with a hung disk stays if the others cannot commit without it")
    func allDisksHung() throws {
        let (cluster, leader) = try started()
        for position in [leader, (leader + 1) % 3] {
            cluster.diskFreeAt[position] = cluster.now + 3 * Self.timeout
        }
        let term = cluster.nodes[leader].status!.term
        try expectWrite(on: leader, of: cluster, within: 4 * Self.timeout)
        #expect(cluster.nodes[leader].status?.term == term)
    }

    @Test("transfers to a preferred member that keeps failing as the leader back off")
    func sickPreferredMember() throws {
        let (cluster, preferred) = try started {
            $0.placement.leaderPriority = $0.identity.memberID == 1 ? 100 : 50
        }
        try #require(preferred == 0)
        var pauses: [Int] = []
        for _ in 0..<5 {
            isolate(preferred, in: cluster)
            cluster.run(microseconds: 5 * Self.timeout / 2)
            cluster.cut = []
            cluster.run(microseconds: Self.timeout / 2)
            var pause = 2
            while cluster.leaderPosition != preferred, pause < 100 {
                cluster.run(microseconds: Self.timeout)
                pause += 1
            }
            pauses.append(pause)
            cluster.run(microseconds: Self.timeout / 2)
        }
        #expect(
            zip(pauses, [5, 10, 20, 40, 80]).allSatisfy { ($1...$1 + 2).contains($0) }, "\(pauses)")
    }

    @Test("a repeatedly partitioned follower does not back off from the preferred leader")
    func falseSuspicion() throws {
        let (cluster, preferred) = try started {
            $0.placement.leaderPriority = $0.identity.memberID == 1 ? 100 : 50
        }
        try #require(preferred == 0)
        for round in 0..<10 {
            isolate(1 + round % 2, in: cluster)
            cluster.run(microseconds: 2 * Self.timeout)
            cluster.cut = []
            cluster.run(microseconds: Self.timeout)
        }
        isolate(preferred, in: cluster)
        cluster.run(microseconds: 2 * Self.timeout)
        try #require([1, 2].contains(cluster.leaderPosition))
        cluster.cut = []
        cluster.run(microseconds: 6 * Self.timeout)
        #expect(cluster.leaderPosition == preferred)
    }

    @Test(
        "a lease expires even if leaders change faster than its TTL",
        arguments: [false, true])
    func leaseUnderChangingLeaders(isRenewed: Bool) throws {
        let (cluster, first) = try started()
        let lease = try cluster.grant(seconds: 10, on: first)
        _ = cluster.put("lock", "held", lease: lease, on: first)
        cluster.run(microseconds: 50_000)
        cluster.watch("lock", stream: 1, on: first)
        for round in 0..<12 {
            let leader = try #require(cluster.leaderPosition)
            cluster.deliver(.transferLeadership(to: nil), to: leader)
            cluster.run(microseconds: 2_500_000)
            if isRenewed, round % 3 == 0 {
                _ = cluster.leaseCall(.leaseKeepAlive, lease, on: first)
            }
            cluster.run(microseconds: 100_000)
            if round < 3 { #expect(cluster.watchedKeys(1).isEmpty) }
        }
        #expect(cluster.watchedKeys(1) == (isRenewed ? [] : ["lock"]))
    }
}
