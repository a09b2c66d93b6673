import EtcdWire
import KVCore
import MartletRaftCore
import Testing

@testable import MartletReplica

@Suite("Members that lag")
struct LaggingMemberTests {
    private let second: Microseconds = 1_000_000

    private func started(_ change: (inout ReplicaSettings) -> Void = { _ in }) throws -> (
        TestCluster, leader: Int, follower: Int
    ) {
        var settings = TestCluster.fastSettings
        settings.snapshotEntries = .max
        change(&settings)
        let cluster = try TestCluster(size: 3, seed: 1, settings: settings)
        cluster.run(microseconds: 3 * second)
        let leader = try #require(cluster.leaderPosition)
        write(1, on: leader, of: cluster)
        return (cluster, leader, (leader + 1) % 3)
    }

    /// Writes every 10 ms.
    private func write(_ count: Int, bytes: Int = 0, on position: Int, of cluster: TestCluster) {
        for _ in 0..<count {
            _ = cluster.put("key", String(repeating: "x", count: bytes), on: position)
            cluster.run(microseconds: 10_000)
        }
    }

    @Test("a follower with a hung disk sends its clients away until it has caught up")
    func hungDisk() throws {
        let (cluster, leader, follower) = try started { $0.scheduling.writeWindowWork = 1 }
        let lease = try cluster.grant(seconds: 60, on: leader)
        cluster.watch("key", stream: 1, on: follower)
        cluster.diskFreeAt[follower] = cluster.now + 5 * second
        write(280, on: leader, of: cluster)
        #expect(cluster.watchErrors.isEmpty)
        let forwarded = cluster.put("forwarded", "", on: follower)
        var refused = [cluster.put("refused", "", on: follower), cluster.get("key", on: follower)]
        cluster.run(microseconds: second)
        cluster.watch("key", stream: 2, on: follower)
        refused += [
            cluster.put("refused", "", on: follower), cluster.get("key", on: follower),
            cluster.leaseCall(.leaseTimeToLive, lease, on: follower),
        ]
        let served = [
            cluster.leaseCall(.leaseKeepAlive, lease, on: follower),
            cluster.call(.probe, [], on: follower),
        ]
        cluster.run(microseconds: 20_000)
        #expect(cluster.watchErrors == [1: .memberBehind, 2: .memberBehind])
        #expect(refused.allSatisfy { cluster.error($0) == .useAnotherMember })
        #expect(served.allSatisfy(cluster.succeeded))

        cluster.run(microseconds: second * 17 / 10)
        #expect(cluster.succeeded(forwarded) && cluster.nodes[follower].status?.isBehind == true)
        cluster.run(microseconds: second)
        let read = cluster.get("refused", on: follower)
        cluster.run(microseconds: 20_000)
        #expect(TestCluster.integer(4, in: try #require(cluster.responses[read]).get()) == nil)
    }

    @Test("it relays renewals, also of an ended lease, for 20 election timeouts of each stall")
    func renewals() throws {
        let (cluster, leader, follower) = try started()
        let lease = try cluster.grant(seconds: 600, on: leader)
        func renew(after seconds: UInt64) -> [RequestID] {
            cluster.run(microseconds: seconds * second)
            defer { cluster.run(microseconds: 20_000) }
            return [lease ^ 1, lease].map { cluster.leaseCall(.leaseKeepAlive, $0, on: follower) }
        }
        for _ in 0..<2 {
            cluster.diskFreeAt[follower] = cluster.now + 30 * second
            write(20, on: leader, of: cluster)
            let relayed = renew(after: 1) + renew(after: 21)
            #expect(relayed.allSatisfy(cluster.succeeded))
            #expect(renew(after: 2).allSatisfy { cluster.error($0) == .useAnotherMember })
            #expect(renew(after: 10).allSatisfy(cluster.succeeded))
        }
    }

    @Test("a follower that the leader cannot hear is behind, but not once it has no leader")
    func oneWayCut() throws {
        let (cluster, leader, follower) = try started()
        cluster.cut = [[follower, leader]]
        write(400, on: leader, of: cluster)
        #expect(cluster.nodes[follower].status?.isBehind == true)
        cluster.cut.insert([leader, follower])
        cluster.run(microseconds: 2 * second)
        #expect(cluster.nodes[follower].status?.isBehind == false)
    }

    @Test("a cluster that is slow everywhere sheds nobody")
    func slowEverywhere() throws {
        let (cluster, leader, follower) = try started { $0.workLimits.inlineKeys = 0 }
        cluster.watch("key", stream: 1, on: follower)
        cluster.jobMicroseconds = 8 * second
        deleteAll(on: leader, of: cluster)
        write(600, on: leader, of: cluster)
        #expect(cluster.nodes.allSatisfy { $0.status!.appliedIndex < $0.status!.commitIndex })
        #expect(cluster.watchErrors.isEmpty)
    }

    private func deleteAll(on position: Int, of cluster: TestCluster) {
        var (deletion, body) = (DeleteRangeRequest(), [UInt8]())
        (deletion.key, deletion.rangeEnd) = ([0], [0])
        deletion.encode(into: &body)
        _ = cluster.call(.deleteRange, body, on: position)
    }

    @Test("a follower that applies slowly is behind, and holds a bounded number of entries")
    func slowApply() throws {
        let (cluster, leader, follower) = try started {
            ($0.workLimits.inlineKeys, $0.maxTailBytes) = (0, 1_000)
            $0.scheduling.maxUnappliedBytes = 10_000
        }
        cluster.cut = [[leader, follower]]
        deleteAll(on: leader, of: cluster)
        cluster.run(microseconds: 300_000)
        (cluster.cut, cluster.jobMicroseconds) = ([], 5 * second)
        write(400, bytes: 1_000, on: leader, of: cluster)
        let status = try #require(cluster.nodes[follower].status)
        #expect(status.isBehind && status.lastIndex - status.appliedIndex < 20)
        cluster.run(microseconds: 5 * second)
        #expect(cluster.nodes[follower].status?.revision == cluster.nodes[leader].status?.revision)
    }

    @Test("a restarted member that catches up promptly refuses nothing")
    func restart() throws {
        let (cluster, leader, follower) = try started()
        cluster.crash(follower)
        write(500, on: leader, of: cluster)
        try cluster.start(follower)
        cluster.watch("key", stream: 1, on: follower)
        write(500, on: leader, of: cluster)
        #expect(cluster.watchErrors.isEmpty && cluster.watchedKeys(1).count >= 500)
    }

    @Test(
        "a slow transfer needs one snapshot, unless the writes outrun it",
        arguments: [1 << 20, 1])
    func slowSnapshot(snapshotLogBytes: Int) throws {
        let (cluster, leader, follower) = try started {
            ($0.snapshotEntries, $0.snapshotLogBytes) = (50, snapshotLogBytes)
        }
        cluster.crash(follower)
        write(100, on: leader, of: cluster)
        cluster.streamMicroseconds = 3 * second
        try cluster.start(follower)
        write(700, bytes: 200, on: leader, of: cluster)
        #expect((cluster.streamCount == 1) == (snapshotLogBytes > 1))
        #expect(cluster.nodes[leader].running!.replica.position(at: 200) == nil)
    }
}
