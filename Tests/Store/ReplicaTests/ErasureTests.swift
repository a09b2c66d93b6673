import EtcdWire
import MartletReplica
import MartletTestSupport
import Testing

@Suite("Erasure of purged values")
struct ErasureTests {
    private let secret = "hunter2-Zq81xwKd7"

    /// Returns a cluster in which the secret has been overwritten.
    private func cluster(size: Int) throws -> (cluster: TestCluster, leader: Int) {
        let cluster = try TestCluster(size: size, seed: 3)
        cluster.run(microseconds: 3_000_000)
        let leader = try #require(cluster.leaderPosition)
        for value in [secret, "new"] { _ = cluster.put("password", value, on: leader) }
        cluster.run(microseconds: 100_000)
        return (cluster, leader)
    }

    /// Returns the revision of the purge.
    private func purge(_ cluster: TestCluster, on position: Int) throws -> Int64 {
        var body: [UInt8] = []
        WireWriter.appendString(1, "password", to: &body)
        let request = cluster.call(.extensionRequest(.purge), body, on: position)
        cluster.run(microseconds: 100_000)
        try #require(cluster.succeeded(request))
        return try #require(cluster.nodes[position].status?.revision)
    }

    private func compact(_ cluster: TestCluster, to revision: Int64, on position: Int) {
        var request = CompactionRequest()
        request.revision = revision
        request.physical = true
        var body: [UInt8] = []
        request.encode(into: &body)
        _ = cluster.call(.compact, body, on: position)
    }

    private func write(_ count: Int, to cluster: TestCluster, on position: Int) {
        for number in 0..<count {
            _ = cluster.put("k", "\(number)", on: position)
            cluster.run(microseconds: 1_000)
        }
    }

    private func hasSecret(_ node: TestCluster.Node) throws -> Bool {
        try node.disk.list().contains {
            try node.disk.contents(of: $0)?.firstRange(of: Array(secret.utf8)) != nil
        }
    }

    private func claim(_ node: TestCluster.Node) -> Int64 {
        node.running!.replica.erasureProgress.revision
    }

    @Test("a physical compaction without a purge writes no snapshot")
    func withoutPurge() throws {
        let (cluster, leader) = try cluster(size: 3)
        compact(cluster, to: 3, on: leader)
        cluster.run(microseconds: 1_000_000)
        #expect(cluster.nodes.map(\.snapshotCount) == [0, 0, 0])
    }

    @Test("an erasure writes one snapshot on each member, also under writes")
    func oneSnapshot() throws {
        let (cluster, leader) = try cluster(size: 3)
        let revision = try purge(cluster, on: leader)
        #expect(cluster.nodes.allSatisfy { claim($0) < revision })
        compact(cluster, to: revision, on: leader)
        write(30, to: cluster, on: leader)
        cluster.run(microseconds: 1_000_000)
        #expect(cluster.nodes.map(\.snapshotCount) == [1, 1, 1])
        #expect(try cluster.nodes.allSatisfy { try claim($0) >= revision && !hasSecret($0) })
    }

    @Test("an erasure keeps the entries for peers until one snapshot covers all that it removes")
    func oneStep() throws {
        let (cluster, leader) = try cluster(size: 3)
        let node = cluster.nodes[leader]
        let revision = try purge(cluster, on: leader)
        cluster.snapshotMicroseconds = 500_000
        write(70, to: cluster, on: leader)
        try #require(node.snapshotCount == 1)
        compact(cluster, to: revision, on: leader)
        cluster.run(microseconds: 700_000)
        let covered = node.running!.replica.snapshotIndex
        try #require(covered > 10 && node.snapshotCount == 2)
        let kept = node.running!.replica.position(at: covered - 10)
        #expect(kept != nil)
        cluster.run(microseconds: 2_000_000)
        #expect(try claim(node) >= revision && !hasSecret(node))
    }

    @Test(
        "a purge outlasts a snapshot and a restart, also without its record",
        arguments: [true, false])
    func restart(keepsRecord: Bool) throws {
        let (cluster, _) = try cluster(size: 1)
        let node = cluster.nodes[0]
        let revision = try purge(cluster, on: 0)
        write(200, to: cluster, on: 0)
        cluster.run(microseconds: 500_000)
        cluster.crash(0)
        if !keepsRecord { node.disk.drop("purges") }
        try cluster.start(0)
        cluster.run(microseconds: 2_000_000)
        #expect(try hasSecret(node) && claim(node) < revision)
        compact(cluster, to: keepsRecord ? revision : node.status!.revision, on: 0)
        cluster.run(microseconds: 500_000)
        #expect(try !hasSecret(node) && claim(node) >= revision)

        // The next start knows that nothing is left.
        cluster.crash(0)
        try cluster.start(0)
        cluster.run(microseconds: 2_000_000)
        #expect(claim(node) == node.status?.revision)
    }

    @Test("a member that skips a purge by a snapshot erases it too")
    func skipped() throws {
        let (cluster, leader) = try cluster(size: 3)
        let follower = (leader + 1) % 3
        cluster.crash(follower)
        _ = try purge(cluster, on: leader)
        write(200, to: cluster, on: leader)
        try cluster.start(follower)
        cluster.run(microseconds: 3_000_000)
        #expect(try cluster.streamCount == 1 && hasSecret(cluster.nodes[follower]))
        compact(cluster, to: cluster.nodes[leader].status!.revision, on: leader)
        cluster.run(microseconds: 1_000_000)
        #expect(try !cluster.nodes.contains(where: hasSecret))
    }
}
