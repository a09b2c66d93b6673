import EtcdWire
import KVCore
import MartletRaftCore
import Testing

@testable import MartletReplica

@Suite("Sharing a member among clients")
struct SchedulingTests {
    /// Three members with twenty keys of 500 bytes below `k`.
    private func started(
        _ configure: (inout ReplicaSettings) -> Void = { _ in }
    ) throws -> (TestCluster, leader: Int) {
        var settings = TestCluster.fastSettings
        settings.snapshotEntries = .max
        settings.workLimits.inlineKeys = 5
        settings.scheduling.smallRequestWork = 20
        settings.scheduling.writeWindowWork = 25
        configure(&settings)
        let cluster = try TestCluster(size: 3, seed: 1, settings: settings)
        cluster.run(microseconds: 1_500_000)
        let leader = try #require(cluster.leaderPosition)
        for number in 0..<20 {
            _ = cluster.put("k\(number)", String(repeating: "v", count: 500), on: leader)
        }
        cluster.run(microseconds: 500_000)
        return (cluster, leader)
    }

    private func list(_ cluster: TestCluster, client: ClientID, on position: Int) -> RequestID {
        var request = RangeRequest()
        (request.key, request.rangeEnd) = (Array("k".utf8)[...], Array("l".utf8)[...])
        request.serializable = true
        var body: [UInt8] = []
        request.encode(into: &body)
        cluster.client = client
        defer { cluster.client = 0 }
        return cluster.call(.range, body, on: position)
    }

    /// A put that is large for the deletion in its other branch, which never runs.
    private func heavyWrite(
        _ cluster: TestCluster, timeout: Microseconds? = nil, on position: Int
    ) -> RequestID {
        var (put, deletion, txn) = (PutRequest(), DeleteRangeRequest(), TxnRequest())
        put.key = Array("heavy".utf8)[...]
        (deletion.key, deletion.rangeEnd) = (Array("k".utf8)[...], Array("l".utf8)[...])
        (txn.success, txn.failure) = ([.put(put)], [.deleteRange(deletion)])
        var body: [UInt8] = []
        txn.encode(into: &body)
        return cluster.call(.txn, body, timeout: timeout, on: position)
    }

    @Test("bulk reads are spread over turns, and another client's does not wait for all of them")
    func lists() throws {
        let (cluster, leader) = try started {
            ($0.scheduling.turnWork, $0.scheduling.turnPauseMicroseconds) = (400, 1_000)
        }
        let greedy = (0..<100).map { _ in list(cluster, client: 1, on: leader) }
        let modest = list(cluster, client: 2, on: leader)
        #expect(greedy.count { cluster.responses[$0] != nil } == 1)
        cluster.run(microseconds: 2_500)
        #expect(cluster.succeeded(modest))
        #expect(greedy.count { cluster.responses[$0] != nil } < 20)
        cluster.run(microseconds: 200_000)
        #expect(greedy.allSatisfy { cluster.succeeded($0) })
    }

    @Test("many watchers that resume together catch up over many turns")
    func catchUp() throws {
        let (cluster, leader) = try started { $0.scheduling.turnWork = 400 }
        let streams: Range<WatchStreamID> = 1..<51
        for stream in streams { cluster.watch("k", from: 2, stream: stream, on: leader) }
        #expect(streams.map { cluster.watchedKeys($0).count }.reduce(0, +) <= 20)
        cluster.run(microseconds: 100_000)
        #expect(streams.allSatisfy { cluster.watchedKeys($0).count == 20 })
    }

    @Test("a crowd delays neither another group's catch-up, nor a small read in its own group")
    func crowd() throws {
        let (cluster, leader) = try started {
            ($0.scheduling.turnWork, $0.scheduling.turnPauseMicroseconds) = (400, 1_000)
        }
        _ = cluster.put("big", String(repeating: "v", count: 10_000), on: leader)
        cluster.run(microseconds: 100_000)
        var reads: [RequestID] = []
        for number: UInt64 in 1...501 {
            let isModest: Bool = number == 501
            let client: ClientID = ClientID(group: isModest ? 2 : 1, connection: number)
            cluster.deliver(.watchOpened(number, client), to: leader)
            cluster.watch("k", from: 2, stream: number, on: leader)
            cluster.client = ClientID(group: 1, connection: number)
            var (range, body): (RangeRequest, [UInt8]) = (RangeRequest(), [])
            (range.key, range.serializable) = (Array((isModest ? "k1" : "big").utf8)[...], true)
            range.encode(into: &body)
            reads.append(cluster.call(.range, body, on: leader))
        }
        cluster.run(microseconds: 50_000)
        #expect(cluster.watchedKeys(501).count == 20 && cluster.watchedKeys(500).isEmpty)
        #expect(cluster.succeeded(reads[500]) && cluster.responses[reads[499]] == nil)
    }

    @Test("a paused client waits until it resumes, cancels, or reaches its deadline")
    func pausedClient() throws {
        let (cluster, leader) = try started()
        cluster.deliver(.clientPaused(1), to: leader)
        let (expiring, other) = (
            list(cluster, client: 1, on: leader), list(cluster, client: 2, on: leader)
        )
        cluster.run(microseconds: 4_000_000)
        #expect(cluster.responses[expiring] == nil && cluster.succeeded(other))
        let (cancelled, late) = (
            list(cluster, client: 1, on: leader), list(cluster, client: 1, on: leader)
        )
        cluster.deliver(.cancelled(cancelled), to: leader)
        cluster.run(microseconds: 1_100_000)
        #expect(cluster.error(expiring) == .tooManyRequests)
        cluster.deliver(.clientResumed(1), to: leader)
        #expect(cluster.succeeded(late) && cluster.responses[cancelled] == nil)
        #expect(cluster.nodes[leader].status?.queuedRequests == 0)
    }

    @Test("a full memory budget delays large reads, but not small reads, writes or events")
    func memoryFull() throws {
        let (cluster, leader) = try started()
        cluster.deliver(.memoryFull(true), to: leader)
        let large = list(cluster, client: 1, on: leader)
        let small = [cluster.get("k1", on: leader), cluster.put("a", "b", on: leader)]
        cluster.watch("k", from: 2, stream: 1, on: leader)
        cluster.run(microseconds: 500_000)
        #expect(small.allSatisfy { cluster.succeeded($0) })
        #expect(cluster.responses[large] == nil && cluster.watchedKeys(1).count == 20)
        cluster.deliver(.memoryFull(false), to: leader)
        #expect(cluster.succeeded(large) && cluster.watchedKeys(1).count == 20)
    }

    @Test("a full memory budget serves the reads and events that fit into their client's share")
    func shares() throws {
        let (cluster, leader) = try started { $0.scheduling.keptMemoryBytes = 100_000 }
        let crowd: [ClientID] = (1...50).map { ClientID(group: 1, connection: $0) }
        let modest: ClientID = ClientID(group: 2, connection: 51)
        for client in crowd { cluster.deliver(.clientHoldsMemory(client, true), to: leader) }
        cluster.deliver(.memoryFull(true), to: leader)
        for (stream, client) in [(1, crowd[0]), (2, modest), (3, crowd[1])]
            as [(WatchStreamID, ClientID)]
        {
            cluster.deliver(.watchOpened(stream, client), to: leader)
        }
        for stream: WatchStreamID in [1, 2] {
            cluster.watch("k", from: 2, stream: stream, on: leader)
        }
        cluster.run(microseconds: 100_000)
        _ = cluster.put("k-large", String(repeating: "v", count: 5_000), on: leader)
        cluster.run(microseconds: 100_000)
        cluster.watch("k", from: 2, stream: 3, on: leader)
        let lists: [RequestID] = [crowd[0], modest].map { list(cluster, client: $0, on: leader) }
        cluster.run(microseconds: 100_000)
        #expect(cluster.responses[lists[0]] == nil && cluster.succeeded(lists[1]))
        #expect(cluster.watchedKeys(1).count == 20 && cluster.watchedKeys(2).count == 21)
        #expect(cluster.watchedKeys(3).count < 21)
        for client in crowd { cluster.deliver(.clientHoldsMemory(client, false), to: leader) }
        cluster.run(microseconds: 100_000)
        #expect([1, 3].allSatisfy { cluster.watchedKeys($0) == cluster.watchedKeys(2) })
    }

    @Test("a small write waits for one bulk write of each member", arguments: [0, 1])
    func bulkWrites(offset: Int) throws {
        let (cluster, leader) = try started()
        cluster.jobMicroseconds = 50_000
        let heavy = (0..<40).map { _ in heavyWrite(cluster, on: (leader + offset) % 3) }
        cluster.run(microseconds: 10_000)
        let put = cluster.put("a", "b", on: leader)
        cluster.run(microseconds: 100_000)
        #expect(cluster.succeeded(put))
        cluster.run(microseconds: 4_800_000)
        #expect(heavy.allSatisfy { cluster.succeeded($0) })
    }

    @Test("short deadlines do not get bulk writes past the leader's backlog", arguments: [0, 1])
    func impatientWrites(offset: Int) throws {
        let (cluster, leader) = try started()
        cluster.jobMicroseconds = 3_000_000
        let first = cluster.nodes[leader].status!.lastIndex
        for _ in 0..<50 {
            _ = heavyWrite(cluster, timeout: 10_000, on: (leader + offset) % 3)
            cluster.run(microseconds: 20_000)
        }
        #expect(cluster.nodes[leader].status!.lastIndex - first < 5)
    }

    @Test("forwarded writes that were lost with their connection free the write window")
    func lostForwards() throws {
        let (cluster, leader) = try started { $0.scheduling.writeWindowWork = 1 }
        let follower = (leader + 1) % 3
        cluster.cut = [[follower, leader]]
        let (lost, queued) = (
            cluster.put("a", "1", on: follower), cluster.put("b", "2", on: follower)
        )
        cluster.cut = []
        cluster.run(microseconds: 100_000)
        #expect(cluster.responses[queued] == nil)
        cluster.deliver(.peerConnected(MemberID(leader + 1)), to: follower)
        cluster.run(microseconds: 100_000)
        #expect(cluster.succeeded(queued) && cluster.responses[lost] == nil)
    }

    @Test("a follower that reconnects after its election timeout frees the write window too")
    func lostForwardsWithoutLeader() throws {
        let (cluster, leader) = try started { $0.scheduling.writeWindowWork = 1 }
        let follower = (leader + 1) % 3
        let term = cluster.nodes[leader].status?.term
        cluster.cut = [[follower, leader], [leader, follower]]
        let lost = cluster.put("a", "1", on: follower)
        cluster.run(microseconds: 2 * cluster.settings.raft.electionTimeoutMicroseconds)
        try #require(cluster.nodes[follower].leader == nil)
        cluster.cut = []
        cluster.deliver(.peerConnected(MemberID(leader + 1)), to: follower)
        let later = cluster.put("b", "2", on: follower)
        cluster.run(microseconds: 300_000)
        #expect(cluster.nodes[leader].status?.term == term)
        #expect(cluster.succeeded(later) && cluster.responses[lost] == nil)
    }

    @Test("unapplied bytes are bounded, and the writes beyond them wait")
    func unappliedBytes() throws {
        let (cluster, leader) = try started {
            ($0.maxTailBytes, $0.scheduling.maxUnappliedBytes) = (1_000, 2_000)
            $0.scheduling.writeWindowWork = .max
        }
        cluster.jobMicroseconds = 1_000_000
        _ = heavyWrite(cluster, on: leader)
        let puts = (0..<30).map { _ in
            cluster.put("a", String(repeating: "v", count: 500), on: leader)
        }
        cluster.run(microseconds: 900_000)
        let status = cluster.nodes[leader].status!
        #expect(status.lastIndex - status.appliedIndex < 10)
        cluster.run(microseconds: 1_500_000)
        #expect(puts.allSatisfy { cluster.succeeded($0) })
    }

    @Test("an abandoned lease expires under a persistent backlog")
    func expiry() throws {
        let (cluster, leader) = try started { $0.scheduling.writeWindowWork = 100 }
        let lease = try cluster.grant(seconds: 2, on: leader)
        _ = cluster.put("lock", "held", lease: lease, on: leader)
        cluster.run(microseconds: 50_000)
        cluster.watch("lock", stream: 1, on: leader)
        cluster.jobMicroseconds = 50_000
        let heavy = (0..<90).map { _ in heavyWrite(cluster, on: leader) }
        cluster.run(microseconds: 2_400_000)
        #expect(cluster.watchedKeys(1) == ["lock"])
        #expect(heavy.contains { cluster.responses[$0] == nil })
    }

    @Test("a renewal that waits longer than the TTL keeps the lease", arguments: [0, 1])
    func heldRenewal(offset: Int) throws {
        let (cluster, leader) = try started()
        let lease = try cluster.grant(seconds: 2, on: leader)
        _ = cluster.put("lock", "held", lease: lease, on: leader)
        cluster.run(microseconds: 50_000)
        cluster.watch("lock", stream: 1, on: leader)
        cluster.jobMicroseconds = 4_000_000
        _ = heavyWrite(cluster, on: leader)
        cluster.run(microseconds: 500_000)
        let renewal = cluster.leaseCall(.leaseKeepAlive, lease, on: (leader + offset) % 3)
        cluster.run(microseconds: 5_000_000)
        #expect(TestCluster.integer(3, in: try #require(cluster.responses[renewal]).get()) == 2)
        #expect(cluster.watchedKeys(1).isEmpty)
        cluster.run(microseconds: 700_000)
        #expect(cluster.watchedKeys(1) == ["lock"])
    }

    @Test("a stream that holds too many denied watches is rejected, and a small one is not")
    func heldWatches() {
        var held = HeldWatchRequests()
        let large = [UInt8](repeating: 0, count: 6_000)
        let taken = (0..<3).map { _ in held.append(large, on: 1, limit: 10_000) }
        #expect(taken == [true, true, false])
        let isModestTaken = held.append([1, 2, 3], on: 2, limit: 10_000)
        #expect(isModestTaken)
        _ = held.remove(1)
        let isTakenAgain = held.append(large, on: 2, limit: 10_000)
        #expect(isTakenAgain)
    }

    @Test("groups take turns, then their connections, and a parked connection keeps its order")
    func fairQueue() {
        var queue: FairQueue<UInt64> = FairQueue()
        // The digits are the group, the connection and the item.
        for item: UInt64 in [111, 112, 121, 131, 241, 242, 351, 352] {
            queue.append(item, for: ClientID(group: item / 100, connection: item / 10))
        }
        var order: [UInt64] = []
        while let item = queue.popFirst(skipping: { $0 == 35 }) { order.append(item) }
        queue.resume(35)
        while let item = queue.popFirst() { order.append(item) }
        #expect(order == [111, 241, 121, 242, 131, 112, 351, 352])
    }
}
