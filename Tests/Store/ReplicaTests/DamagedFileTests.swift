import KVCore
import MartletDurableLog
import MartletReplica
import MartletTestSupport
import Testing

enum FileDamage: CaseIterable {
    case deleted, emptied, zeroed, cutShort, flipped

    func apply(to file: String, on disk: inout MemoryDisk) throws {
        let size = try #require(try disk.byteCount(of: file))
        switch self {
        case .deleted: disk.drop(file)
        case .emptied: disk.cut(file, to: 0)
        case .zeroed: try disk.write(file, offset: 0, bytes: [UInt8](repeating: 0, count: size))
        case .cutShort: disk.cut(file, to: min(size / 2, 600))
        // In a segment, this is within the first batch.
        case .flipped: disk.flipBit(in: file, at: min(size / 2, 540))
        }
    }
}

@Suite("Damaged files and snapshot transfers")
struct DamagedFileTests {
    private func snapshots(_ node: TestCluster.Node) throws -> [String] {
        try node.disk.list().filter { $0.hasPrefix("snap-") }
    }

    private func write(_ count: Int, to cluster: TestCluster, on position: Int) {
        for number in 0..<count {
            _ = cluster.put("k\(number)", String(repeating: "v", count: 2_000), on: position)
            cluster.run(microseconds: 10_000)
        }
    }

    /// Returns a cluster in which one follower has missed these writes, and is still cut off.
    private func laggingCluster(writes: Int, _ change: (inout ReplicaSettings) -> Void = { _ in })
        throws -> (cluster: TestCluster, leader: Int, follower: Int)
    {
        var settings = TestCluster.fastSettings
        change(&settings)
        let cluster = try TestCluster(size: 3, seed: 6, settings: settings)
        cluster.run(microseconds: 1_000_000)
        let leader = try #require(cluster.nodes.firstIndex { $0.status?.isLeader ?? false })
        let follower = (leader + 1) % 3
        for peer in 0..<3 { cluster.cut.formUnion([[follower, peer], [peer, follower]]) }
        write(writes, to: cluster, on: leader)
        cluster.run(microseconds: 300_000)
        return (cluster, leader, follower)
    }

    @Test(
        "a stopped member has its whole data, or is refused with the file's name and unchanged",
        arguments: FileDamage.allCases, [10, 50, 170])
    func stopped(damage: FileDamage, writes: Int) throws {
        let cluster = try TestCluster(size: 1, seed: 5)
        let node = cluster.nodes[0]
        cluster.run(microseconds: 500_000)
        node.running = nil
        try cluster.start(0)
        cluster.run(microseconds: 2_000_000)
        write(writes, to: cluster, on: 0)
        cluster.run(microseconds: 500_000)
        let hash = try #require(node.status?.stateHash)
        for file in try node.disk.list() {
            var disk = node.disk
            try damage.apply(to: file, on: &disk)
            let calls = disk.callCount
            do {
                let identity = try #require(try DirectoryOwner(of: &disk).identity, "\(file)")
                let recovered = try RecoveredReplica.open(
                    &disk, identity: identity, limits: cluster.settings.store)
                let found = try recovered.wholeState().stateHash
                #expect(found == hash, "\(file)")
            } catch let error as LogError {
                // The log does not record the name of its snapshot.
                let isUnknown = damage == .deleted && file.hasPrefix("snap-")
                #expect(error.cause.hasPrefix(isUnknown ? "a snapshot" : file), "\(file): \(error)")
                #expect(disk.callCount == calls, "\(file)")
            }
        }
    }

    @Test(
        "a leader replaces a damaged file that a follower needs",
        arguments: FileDamage.allCases, ["snap-", "log-"])
    func running(damage: FileDamage, prefix: String) throws {
        let (cluster, leader, follower) = try laggingCluster(writes: 100) {
            $0.maxTailBytes = 1_000
            if prefix == "log-" { $0.snapshotEntries = .max }
        }
        let node = cluster.nodes[leader]
        let files = try node.disk.list().filter { $0.hasPrefix(prefix) }
        let file = files[files.count / 2]
        try damage.apply(to: file, on: &node.disk)
        cluster.cut = []
        cluster.run(microseconds: 4_000_000)
        #expect(node.repairs.count == 1)
        #expect(cluster.nodes[follower].status?.appliedIndex == node.status?.appliedIndex)
        #expect(try snapshots(node).count == 1)
        node.running = nil
        try cluster.start(leader)
    }

    @Test("a leader repairs a segment whose last entry only the lagging follower can commit")
    func uncommitted() throws {
        let (cluster, leader, follower) = try laggingCluster(writes: 100) {
            $0.maxTailBytes = 1_000
            $0.snapshotEntries = .max
        }
        let node = cluster.nodes[leader]
        cluster.crash(3 - leader - follower)
        let put = cluster.put("last", "1", on: leader)
        cluster.run(microseconds: 20_000)
        for file in try node.disk.list() where file.hasPrefix("log-") { node.disk.drop(file) }
        cluster.scrub(leader)
        cluster.cut = []
        cluster.run(microseconds: 4_000_000)
        #expect(cluster.succeeded(put) && node.running?.replica.isRepairing == false)
    }

    @Test("a transfer ends with its term, and its result does not count for the next one")
    func reelection() throws {
        let (cluster, leader, follower) = try laggingCluster(writes: 100)
        cluster.streamMicroseconds = 8_000_000
        cluster.cut = []
        cluster.run(microseconds: 1_000_000)
        let node = cluster.nodes[leader]
        let (term, before) = (try #require(node.status?.term), cluster.streamCount)
        let other = 3 - leader - follower
        for (from, to) in [(leader, other), (other, leader)] {
            cluster.deliver(.transferLeadership(to: cluster.nodes[to].identity.memberID), to: from)
            cluster.run(microseconds: 500_000)
        }
        try #require(node.status?.isLeader == true && node.status?.term == term + 2)
        #expect(cluster.cancelledStreamCount == 2)
        let id = cluster.nodes[follower].identity.memberID
        cluster.deliver(.snapshotSent(to: id, term: term, .failed("it was replaced")), to: leader)
        cluster.run(microseconds: 9_000_000)
        #expect(cluster.streamCount == before + 2)
        #expect(cluster.nodes[follower].status?.appliedIndex == node.status?.appliedIndex)
        #expect(try snapshots(cluster.nodes[follower]).count == 1)
    }

    @Test("a member removes older snapshots, whatever has left them")
    func sweep() throws {
        let (cluster, leader, _) = try laggingCluster(writes: 70)
        let node = cluster.nodes[leader]
        try node.disk.write(SnapshotName.file(3), offset: 0, bytes: [1])
        write(70, to: cluster, on: leader)
        #expect(try snapshots(node).count == 1)
    }
}
