import EtcdWire
import KVCore
import MartletRaftCore
import MartletTestSupport
import Testing

@testable import MartletReplica

/// A member whose state has diverged is detected, stops serving and is repaired.
@Suite("Corruption alarms")
struct CorruptionAlarmTests {
    private func cluster(size: Int = 3) throws -> TestCluster {
        let cluster = try TestCluster(size: size, seed: 31)
        cluster.run(microseconds: 3_000_000)
        _ = cluster.put("k", "value", on: 0)
        // Run until all members have reported their state hashes.
        cluster.run(microseconds: 20_000_000)
        #expect(cluster.nodes.allSatisfy { $0.status?.alarms == [] })
        return cluster
    }

    /// Writes for long enough that the members compare their state hashes.
    private func write(to cluster: TestCluster, on position: Int) {
        for number in 0..<40 {
            _ = cluster.put("k\(number)", "value", on: position)
            cluster.run(microseconds: 500_000)
        }
    }

    private func corrupt(_ position: Int, _ cluster: TestCluster) {
        cluster.nodes[position].running!.replica.corruptState()
    }

    private func failure(_ request: RequestID, _ cluster: TestCluster) -> EtcdError? {
        if case .failure(let failure)? = cluster.responses[request] { failure.error } else { nil }
    }

    @Test("a corrupt member sends no snapshot, which would spread its state")
    func snapshot() throws {
        let cluster = try cluster()
        corrupt(0, cluster)
        write(to: cluster, on: 1)
        func send(from replica: inout Replica) -> Bool {
            replica.snapshots.streamSnapshot(to: 3, &replica.node, replica.corruption)
            return replica.node.effects.contains {
                if case .sendSnapshot = $0 { true } else { false }
            }
        }
        #expect([0, 1].map { send(from: &cluster.nodes[$0].running!.replica) } == [false, true])
    }

    @Test(
        "a corrupt member stops serving, gives up leadership, and is repaired by a resync",
        arguments: [true, false])
    func minority(isLeader: Bool) throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leaderPosition)
        let wrong = isLeader ? leader : (leader + 1) % 3
        let healthy = (wrong + 1) % 3
        cluster.watch("w", stream: 5, on: wrong)
        corrupt(wrong, cluster)
        write(to: cluster, on: healthy)
        let id = MemberID(wrong + 1)
        #expect(cluster.nodes[healthy].status?.alarms == [Alarm(member: id, kind: .corrupt)])
        #expect(cluster.leaderPosition != wrong)
        #expect(cluster.watchErrors[5] == .corrupt)
        let rejected = cluster.get("k", on: wrong)
        let served = cluster.get("k", on: healthy)
        cluster.run(microseconds: 1_000_000)
        #expect(failure(rejected, cluster) == .corrupt)
        #expect(cluster.succeeded(served))

        // The corrupt member still votes and replicates.
        cluster.crash((wrong + 2) % 3)
        cluster.run(microseconds: 3_000)
        let written = cluster.put("k", "other", on: healthy)
        cluster.run(microseconds: 5_000_000)
        #expect(cluster.succeeded(written))
        try cluster.start((wrong + 2) % 3)

        let order = AlarmRequest(action: .resync, member: id, kind: .corrupt)
        let resynced = cluster.call(.alarm, order.encode(), on: healthy)
        cluster.run(microseconds: 10_000_000)
        #expect(cluster.succeeded(resynced))
        #expect(cluster.nodes[healthy].status?.alarms == [])
        let again = cluster.get("k", on: wrong)
        cluster.run(microseconds: 1_000_000)
        #expect(cluster.succeeded(again))
        let hashes = Set(cluster.nodes.compactMap { $0.status?.stateHash })
        #expect(hashes.count == 1)

        // The repair survives a restart.
        cluster.crash(wrong)
        try cluster.start(wrong)
        write(to: cluster, on: healthy)
        #expect(cluster.nodes[healthy].status?.alarms == [])
    }

    @Test("a resync that a restart replays before it reviews the alarms stays pending")
    func replayedResync() throws {
        let cluster = try cluster()
        corrupt(1, cluster)
        write(to: cluster, on: 0)
        let running = cluster.nodes[1].running!
        var restarted = CorruptionGuard()
        restarted.resync(2, running.replica.node)
        let stopsServing = restarted.review(&running.replica.node)
        let awaitsResync = restarted.awaitsResync
        #expect(stopsServing && awaitsResync)
    }

    @Test("without a majority state, no member serves until an operator resyncs one")
    func split() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leaderPosition)
        let other = (leader + 1) % 3
        cluster.crash((leader + 2) % 3)
        corrupt(other, cluster)
        write(to: cluster, on: leader)
        #expect(cluster.nodes[leader].status?.alarms == [Alarm(member: 0, kind: .corrupt)])
        let rejected = cluster.get("k", on: leader)
        cluster.run(microseconds: 1_000_000)
        #expect(failure(rejected, cluster) == .corrupt)

        let order = AlarmRequest(action: .resync, member: MemberID(other + 1), kind: .corrupt)
        _ = cluster.call(.alarm, order.encode(), on: leader)
        cluster.run(microseconds: 60_000_000)
        // The member that was down has not reported its hash yet.
        let third = (leader + 2) % 3
        #expect(
            cluster.nodes[leader].status?.alarms
                == [Alarm(member: MemberID(third + 1), kind: .corrupt)])
        try cluster.start(third)
        cluster.run(microseconds: 20_000_000)
        #expect(cluster.nodes[leader].status?.alarms == [])
        let served = [cluster.get("k", on: leader), cluster.get("k", on: other)]
        cluster.run(microseconds: 1_000_000)
        #expect(served.allSatisfy(cluster.succeeded))
    }

    @Test("during an alarm for all members, a leader with a full disk hands over")
    func fullDisk() throws {
        var settings = TestCluster.fastSettings
        settings.snapshotEntries = .max
        let cluster = try TestCluster(size: 3, seed: 31, settings: settings) {
            $0.placement.leaderPriority = $0.identity.memberID == 1 ? 100 : 50
        }
        cluster.run(microseconds: 10_000_000)
        cluster.crash(2)
        corrupt(1, cluster)
        write(to: cluster, on: 0)
        try #require(cluster.leaderPosition == 0)
        try #require(cluster.nodes[0].status?.alarms == [Alarm(member: 0, kind: .corrupt)])
        cluster.nodes[0].disk.capacity = cluster.nodes[0].disk.usedBytes
        let filler = AlarmRequest(action: .deactivate, member: 1, kind: .noSpace).encode()
        for _ in 0..<5_000 where cluster.nodes[0].diskFullReports.isEmpty {
            _ = cluster.call(.alarm, filler, on: 0)
            cluster.run(microseconds: 5_000)
        }
        cluster.run(microseconds: 1_000_000)
        #expect(cluster.leaderPosition == 1)
    }

    @Test("a restart repairs corruption that was only in memory")
    func restart() throws {
        var settings = TestCluster.fastSettings
        settings.snapshotEntries = 10_000
        settings.snapshotLogBytes = 1 << 30
        let cluster = try TestCluster(size: 3, seed: 32, settings: settings)
        cluster.run(microseconds: 3_000_000)
        corrupt(1, cluster)
        write(to: cluster, on: 0)
        #expect(cluster.nodes[0].status?.alarms == [Alarm(member: 2, kind: .corrupt)])
        cluster.crash(1)
        try cluster.start(1)
        cluster.run(microseconds: 10_000_000)
        #expect(cluster.nodes[0].status?.alarms == [])
    }

    @Test("a returning third member breaks the tie between two states")
    func decided() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leaderPosition)
        let wrong = (leader + 1) % 3
        let third = (leader + 2) % 3
        cluster.crash(third)
        corrupt(wrong, cluster)
        write(to: cluster, on: leader)
        try cluster.start(third)
        cluster.run(microseconds: 60_000_000)
        #expect(
            cluster.nodes[leader].status?.alarms
                == [Alarm(member: MemberID(wrong + 1), kind: .corrupt)])
    }

    @Test("a resync of a member without a corruption alarm is rejected")
    func healthy() throws {
        let cluster = try cluster()
        let order = AlarmRequest(action: .resync, member: 2, kind: .corrupt)
        let rejected = cluster.call(.alarm, order.encode(), on: 0)
        cluster.run(microseconds: 1_000_000)
        #expect(failure(rejected, cluster)?.code == .failedPrecondition)
    }
}
