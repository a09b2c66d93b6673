import EtcdWire
import MartletRaftCore
import MartletReplica
import MartletTestSupport
import Testing

@Suite("Leases while the leader cannot propose")
struct LeaseTransferTests {
    /// A TTL that is long enough to be checkpointed.
    private static let seconds: Int64 = 100
    private static let checkpointMicroseconds: Microseconds = 20_000_000

    private func started(size: Int, seed: UInt64) throws -> TestCluster {
        var settings = TestCluster.fastSettings
        settings.leaseCheckpointMicroseconds = Self.checkpointMicroseconds
        // Disable snapshots, which would only slow down these long runs.
        settings.snapshotEntries = .max
        let cluster = try TestCluster(size: size, seed: seed, settings: settings)
        cluster.run(microseconds: 500_000)
        return cluster
    }

    /// Starts a transfer that cannot complete, because the target is unreachable, and returns the
    /// leader.
    private func transferring(_ cluster: TestCluster) throws -> Int {
        let leader = try #require(cluster.leaderPosition)
        let target = (leader + 1) % 3
        cluster.cut.insert([leader, target])
        cluster.deliver(.transferLeadership(to: MemberID(target + 1)), to: leader)
        try #require(cluster.nodes[leader].status!.isTransferring)
        return leader
    }

    private func left(_ lease: Int64, _ cluster: TestCluster, on position: Int) throws -> Int64 {
        let query = cluster.leaseCall(.leaseTimeToLive, lease, on: position)
        cluster.run(microseconds: 300_000)
        let message = try #require(cluster.responses[query]).get()
        return try #require(TestCluster.integer(3, in: message))
    }

    private func isAlive(_ renewal: RequestID, _ cluster: TestCluster) throws -> Bool {
        let message = try #require(cluster.responses[renewal]).get()
        return TestCluster.integer(3, in: message) == Self.seconds
    }

    @Test("a renewal clears the lease's checkpoint, so it survives a restart")
    func renewal() throws {
        let cluster = try started(size: 1, seed: 51)
        let lease = try cluster.grant(seconds: Self.seconds, on: 0)
        cluster.run(microseconds: 50_000_000)
        #expect(try left(lease, cluster, on: 0) <= 51)
        // A new leader resumes from the last checkpoint.
        cluster.crash(0)
        try cluster.start(0)
        cluster.run(microseconds: 500_000)
        let fromCheckpoint = try left(lease, cluster, on: 0)
        #expect((50...62).contains(fromCheckpoint), "\(fromCheckpoint)")
        // After a renewal, it resumes from the full TTL.
        let renewal = cluster.leaseCall(.leaseKeepAlive, lease, on: 0)
        cluster.run(microseconds: 100_000)
        #expect(try isAlive(renewal, cluster))
        cluster.crash(0)
        try cluster.start(0)
        cluster.run(microseconds: 500_000)
        #expect(try left(lease, cluster, on: 0) >= Self.seconds - 1)
    }

    @Test("a last will runs on time despite frequent restarts")
    func lastWill() throws {
        let cluster = try started(size: 1, seed: 54)
        let lease = try cluster.grant(seconds: Self.seconds, on: 0)
        let start = cluster.now
        var put = PutRequest()
        (put.key, put.value) = (Array("k".utf8)[...], Array("v".utf8)[...])
        var transaction: [UInt8] = []
        TxnRequest(put).encode(into: &transaction)
        var will: [UInt8] = []
        WireWriter.appendInt64(1, lease, to: &will)
        WireWriter.appendPresentBytes(2, transaction[...], to: &will)
        let set = cluster.call(.extensionRequest(.will), will, on: 0)
        cluster.run(microseconds: 100_000)
        #expect(cluster.succeeded(set))
        func isDone() throws -> Bool {
            let read = cluster.get("k", on: 0)
            cluster.run(microseconds: 500_000)
            return TestCluster.value(in: try #require(cluster.responses[read]).get()) == "v"
        }
        while try !isDone(), cluster.now < start + 300_000_000 {
            cluster.run(microseconds: 13_000_000)
            cluster.crash(0)
            try cluster.start(0)
            cluster.run(microseconds: 500_000)
        }
        let seconds = Double(cluster.now - start) / 1e6
        // Each of the eleven starts may add a twentieth of the TTL.
        #expect((100...160).contains(seconds), "\(seconds)")
    }

    @Test("a checkpointed lease is renewed although the log briefly rejects proposals")
    func full() throws {
        let cluster = try started(size: 1, seed: 52)
        let lease = try cluster.grant(seconds: Self.seconds, on: 0)
        cluster.run(microseconds: 50_000_000)
        cluster.settings.maxUnsyncedBytes = 1
        cluster.crash(0)
        try cluster.start(0)
        cluster.run(microseconds: 500_000)
        let put = cluster.put("a", "1", on: 0)
        // The put is not synced yet, so the entry that clears the checkpoint is rejected.
        let renewal = cluster.leaseCall(.leaseKeepAlive, lease, on: 0)
        #expect(cluster.responses[renewal] == nil)
        cluster.run(microseconds: 100_000)
        #expect(cluster.succeeded(put))
        #expect(try isAlive(renewal, cluster))
        cluster.crash(0)
        try cluster.start(0)
        cluster.run(microseconds: 500_000)
        #expect(try left(lease, cluster, on: 0) >= Self.seconds - 1)
    }

    @Test("a checkpointed lease is renewed after a leadership transfer has failed")
    func failedHandOver() throws {
        let cluster = try started(size: 3, seed: 53)
        let lease = try cluster.grant(seconds: Self.seconds, on: 0)
        cluster.run(microseconds: 50_000_000)
        let leader = try transferring(cluster)
        let start = cluster.now
        let renewals = (0..<3).map { cluster.leaseCall(.leaseKeepAlive, lease, on: $0) }
        cluster.run(microseconds: 200_000)
        #expect(cluster.nodes[leader].status!.isTransferring)
        // No renewal may be acknowledged before the checkpoint is cleared.
        #expect(renewals.allSatisfy { cluster.responses[$0] == nil })
        cluster.cut = []
        cluster.run(microseconds: 2_000_000)
        #expect(try renewals.allSatisfy { try isAlive($0, cluster) })
        let last = try #require(renewals.compactMap { cluster.respondedAt[$0] }.max())
        #expect(last - start < 1_500_000)
    }

    @Test(
        "a checkpointed lease is renewed by the new leader after a transfer", arguments: 0..<3)
    func handOver(position: Int) throws {
        let cluster = try started(size: 3, seed: 54)
        let lease = try cluster.grant(seconds: Self.seconds, on: 0)
        cluster.run(microseconds: 50_000_000)
        let leader = try #require(cluster.leaderPosition)
        cluster.deliver(.transferLeadership(to: nil), to: leader)
        let renewal = cluster.leaseCall(.leaseKeepAlive, lease, on: position)
        cluster.run(microseconds: 500_000)
        let successor = try #require(cluster.leaderPosition)
        #expect(successor != leader)
        #expect(try isAlive(renewal, cluster))
        #expect(try left(lease, cluster, on: position) >= Self.seconds - 1)
    }

    @Test("a lease that is due during a failed transfer expires soon after the transfer ends")
    func refusedExpiry() throws {
        let cluster = try started(size: 3, seed: 55)
        let lease = try cluster.grant(seconds: 5, on: 0)
        let put = cluster.put("a", "1", lease: lease, on: 0)
        cluster.run(microseconds: 4_700_000)
        #expect(cluster.succeeded(put))
        let leader = try transferring(cluster)
        let before = cluster.nodes[leader].status!.lastIndex
        let effects = cluster.effectCount
        cluster.run(microseconds: 700_000)
        // The lease is due, but its expiry cannot be proposed.
        #expect(cluster.nodes[leader].status!.isTransferring)
        #expect(cluster.nodes[leader].status!.lastIndex == before)
        #expect(cluster.effectCount - effects < 200)
        // A renewal still succeeds, because the expiry is not in the log.
        let renewal = cluster.leaseCall(.leaseKeepAlive, lease, on: leader)
        cluster.run(microseconds: 50_000)
        let message = try #require(cluster.responses[renewal]).get()
        #expect(TestCluster.integer(3, in: message) == 5)
        cluster.run(microseconds: 4_700_000)
        let other = try cluster.grant(seconds: 100, on: leader)
        _ = try transferring(cluster)
        // The lease becomes due before the transfer is abandoned.
        cluster.run(microseconds: 1_300_000)
        #expect(cluster.leaderPosition == leader)
        cluster.cut = []
        let get = cluster.get("a", on: leader)
        cluster.run(microseconds: 100_000)
        #expect(TestCluster.value(in: try #require(cluster.responses[get]).get()) == nil)
        #expect(try left(other, cluster, on: leader) > 90)
    }
}
