import EtcdWire
import KVCore
import MartletRaftCore
import Testing

@testable import MartletReplica

@Suite("Large entries, applied in the background")
struct BackgroundApplyTests {
    /// Three members with ten keys, whose deletion takes several election timeouts.
    private func started(seed: UInt64) throws -> (TestCluster, leader: Int) {
        var settings = TestCluster.fastSettings
        settings.workLimits.inlineKeys = 5
        let cluster = try TestCluster(size: 3, seed: seed, settings: settings)
        cluster.run(microseconds: 1_500_000)
        let leader = try #require(cluster.leaderPosition)
        for number in 0..<10 { _ = cluster.put("k\(number)", "old", on: leader) }
        cluster.run(microseconds: 100_000)
        cluster.jobMicroseconds = 4_000_000
        return (cluster, leader)
    }

    private func deleteAll(_ cluster: TestCluster, on position: Int) -> RequestID {
        var request = DeleteRangeRequest()
        (request.key, request.rangeEnd) = (Array("k".utf8)[...], Array("l".utf8)[...])
        var body: [UInt8] = []
        request.encode(into: &body)
        return cluster.call(.deleteRange, body, on: position)
    }

    @Test("the leader keeps its term and leases, and no later request overtakes the entry")
    func meanwhile() throws {
        let (cluster, leader) = try started(seed: 5)
        let lease = try cluster.grant(seconds: 3, on: leader)
        let term = cluster.nodes[leader].status!.term
        let deletion = deleteAll(cluster, on: leader)
        cluster.run(microseconds: 2_000_000)
        let put = cluster.put("k1", "new", on: leader)
        let read = cluster.get("k2", on: (leader + 1) % 3)
        let renewal = cluster.leaseCall(.leaseKeepAlive, lease, on: leader)
        var stale = RangeRequest()
        (stale.key, stale.serializable) = (Array("k2".utf8)[...], true)
        var body: [UInt8] = []
        stale.encode(into: &body)
        let serializable = cluster.call(.range, body, on: leader)
        cluster.run(microseconds: 1_500_000)
        #expect(TestCluster.value(in: try #require(cluster.responses[serializable]).get()) == "old")
        #expect([deletion, put, read].allSatisfy { cluster.responses[$0] == nil })

        cluster.run(microseconds: 700_000)
        #expect(TestCluster.integer(2, in: try #require(cluster.responses[deletion]).get()) == 10)
        #expect(cluster.succeeded(put))
        #expect(TestCluster.value(in: try #require(cluster.responses[read]).get()) == nil)
        #expect(TestCluster.integer(3, in: try #require(cluster.responses[renewal]).get()) == 3)
        #expect(cluster.nodes.allSatisfy { $0.status?.term == term })
        #expect(Set(cluster.nodes.map { $0.status!.stateHash }).count == 1)
    }

    @Test("a snapshot that arrives during a background apply supersedes its result")
    func overtakenBySnapshot() throws {
        let (cluster, leader) = try started(seed: 6)
        let slow = (leader + 1) % 3
        cluster.cut = [[leader, slow]]
        cluster.jobMicroseconds = 1_000
        _ = deleteAll(cluster, on: leader)
        cluster.run(microseconds: 20_000)
        (cluster.cut, cluster.jobMicroseconds) = ([], 3_000_000)
        cluster.run(microseconds: 200_000)
        let isForked = cluster.nodes[slow].running!.replica.node.backgroundApply.isRunning
        try #require(isForked)

        cluster.cut = [[leader, slow], [slow, leader]]
        for number in 0..<200 {
            _ = cluster.put("k\(number)", "new", on: leader)
            cluster.run(microseconds: 5_000)
        }
        cluster.cut = []
        cluster.run(microseconds: 4_000_000)
        #expect(cluster.streamCount > 0)
        #expect(Set(cluster.nodes.map { $0.status!.stateHash }).count == 1)
    }
}

extension BackgroundApplyTests {
    @Test("watchers that join or pause while the changes are matched get each event once")
    func watchers() throws {
        var settings = TestCluster.fastSettings
        (settings.workLimits.inlineKeys, settings.workLimits.watches.visits) = (5, 1)
        let cluster = try TestCluster(size: 1, seed: 7, settings: settings)
        cluster.run(microseconds: 500_000)
        let keys = (0..<10).map { "k\($0)" }
        for key in keys { _ = cluster.put(key, "", on: 0) }
        cluster.run(microseconds: 100_000)
        for stream in WatchStreamID(1)...3 { cluster.watch("k", stream: stream, on: 0) }

        let deletion = deleteAll(cluster, on: 0)
        while !cluster.nodes[0].running!.replica.node.awaitsWatchers {
            try #require(cluster.responses[deletion] == nil)
            cluster.run(microseconds: 500)
        }
        cluster.watch("k", stream: 4, on: 0)
        cluster.deliver(.watchPaused(2), to: 0)
        cluster.deliver(.watchClosed(3), to: 0)
        let put = cluster.put("k", "", on: 0)
        cluster.run(microseconds: 10_000)
        #expect(cluster.succeeded(deletion))
        #expect(cluster.watchedKeys(1).isEmpty && cluster.responses[put] == nil)
        cluster.deliver(.watchResumed(2), to: 0)
        cluster.run(microseconds: 200_000)
        #expect(cluster.succeeded(put))
        #expect([1, 2, 3, 4].map(cluster.watchedKeys) == [keys + ["k"], keys + ["k"], [], ["k"]])
    }
}
