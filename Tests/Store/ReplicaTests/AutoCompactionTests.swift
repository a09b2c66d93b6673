import EtcdWire
import KVCore
import MartletRaftCore
import MartletTestSupport
import Testing

@testable import MartletReplica

/// The leader compacts the history after its retention period, and when writes need the space.
@Suite("Automatic compaction")
struct AutoCompactionTests {
    private func cluster(
        quota: UInt64 = 1 << 30, _ change: (inout HistorySettings) -> Void
    ) throws -> TestCluster {
        var settings = TestCluster.fastSettings
        settings.store.quotaBytes = quota
        change(&settings.history)
        let cluster = try TestCluster(size: 3, seed: 11, settings: settings)
        cluster.run(microseconds: 3_000_000)
        return cluster
    }

    private func put(_ count: Int, to cluster: TestCluster, keys: Int = 1) -> [RequestID] {
        (0..<count).map { number in
            let request = cluster.put("k\(number % keys)", "value", on: number % 3)
            cluster.run(microseconds: 100_000)
            return request
        }
    }

    @Test("compaction keeps overwrites within the quota, and spares recent history")
    func space() throws {
        let cluster = try cluster(quota: 10_000) { $0.sparedMicroseconds = 2_000_000 }
        let requests = put(1_000, to: cluster)
        #expect(requests.allSatisfy(cluster.succeeded))
        #expect(cluster.compactions.count > 5)
        #expect(cluster.compactions.allSatisfy { $0.reason == .space && $0.logicalBytes > 8_000 })
        let status = try #require(cluster.nodes[0].status)
        #expect(status.logicalBytes <= 10_000)
        // At ten puts per second, the spared period has 20 revisions.
        let newest = try #require(cluster.compactions.last)
        #expect(newest.revision <= status.revision - 20)
    }

    @Test("recent history is compacted too before a write is rejected")
    func urgent() throws {
        let cluster = try cluster(quota: 10_000) { $0.sparedMicroseconds = 1_000_000_000 }
        #expect(put(300, to: cluster).allSatisfy(cluster.succeeded))
        #expect(cluster.compactions.map(\.logicalBytes).filter { $0 <= 9_700 } == [])
    }

    @Test("concurrent writes that exceed the quota together wait for compactions")
    func concurrentWrites() throws {
        let cluster = try cluster(quota: 20_000) { $0.sparedMicroseconds = 1_000_000_000 }
        let value = String(repeating: "x", count: 2_000)
        let requests = (0..<30).map { cluster.put("k\($0 % 2)", value, on: $0 % 3) }
        for _ in 0..<200 {
            cluster.run(microseconds: 10_000)
            #expect(cluster.nodes[0].status?.alarms == [])
        }
        #expect(requests.allSatisfy(cluster.succeeded))
        #expect(cluster.nodes[0].status?.revision == 31)
    }

    @Test("a burst of large writes is never rejected while history can be compacted")
    func largeWrites() throws {
        let cluster = try cluster(quota: 40_000) { $0.sparedMicroseconds = 1_000_000_000 }
        let value = String(repeating: "x", count: 4_000)
        let requests = (0..<200).map { number in
            let request = cluster.put("k\(number % 2)", value, on: number % 3)
            cluster.run(microseconds: 5_000)
            return request
        }
        cluster.run(microseconds: 1_000_000)
        #expect(requests.allSatisfy(cluster.succeeded))
    }

    @Test("when live keys fill the quota, writes are rejected until keys are deleted")
    func liveKeys() throws {
        let cluster = try cluster(quota: 10_000) { _ in }
        let requests = put(120, to: cluster, keys: 120)
        let rejected = requests.filter { !cluster.succeeded($0) }
        #expect(!rejected.isEmpty)
        #expect(cluster.compactions.isEmpty)
        #expect(cluster.nodes[0].status?.alarms == [Alarm(member: 0, kind: .noSpace)])
        var deletion = DeleteRangeRequest()
        deletion.key = [0]
        deletion.rangeEnd = [0]
        var body: [UInt8] = []
        deletion.encode(into: &body)
        let deleted = cluster.call(.deleteRange, body, on: 0)
        cluster.run(microseconds: 1_000_000)
        #expect(cluster.succeeded(deleted))
        #expect(cluster.nodes[0].status?.alarms == [])
        #expect(put(50, to: cluster, keys: 50).allSatisfy(cluster.succeeded))
    }

    @Test("revisions older than the retention period are compacted, also after a leader change")
    func periodic() throws {
        let cluster = try cluster { $0.retention = .microseconds(10_000_000) }
        _ = put(100, to: cluster)
        #expect(cluster.compactions.isEmpty)
        cluster.crash(try #require(cluster.leaderPosition))
        // Each member tracks the age of revisions with its own clock.
        cluster.run(microseconds: 5_000_000)
        let compacted = try #require(cluster.compactions.first)
        #expect(compacted.reason == .retention)
        #expect((2...60).contains(compacted.revision))
        cluster.run(microseconds: 30_000_000)
        let newest = try #require(cluster.compactions.last)
        #expect(newest.revision == cluster.nodes.compactMap(\.status?.revision).max())
    }

    @Test("revision retention keeps the configured number of revisions")
    func revisions() throws {
        let cluster = try cluster {
            $0.retention = .revisions(20)
            $0.reviewMicroseconds = 1_000_000
        }
        _ = put(100, to: cluster)
        cluster.run(microseconds: 3_000_000)
        let newest = try #require(cluster.compactions.last)
        #expect(newest.revision == 81)
    }
}
