import KVCore
import MartletDurableLog
import MartletReplica
import MartletTestSupport
import Testing

@Suite("Loading a snapshot")
struct SnapshotLoadingTests {
    private let node: TestCluster.Node
    private let file: String
    private let bytes: [UInt8]

    init() throws {
        let cluster = try TestCluster(size: 1, seed: 5)
        cluster.run(microseconds: 500_000)
        for number in 0..<100 {
            _ = cluster.put("k\(number)", "v", on: 0)
            cluster.run(microseconds: 20_000)
        }
        node = cluster.nodes[0]
        node.running = nil
        file = try #require(try node.disk.list().last { $0.hasPrefix("snap-") })
        let size = try #require(try node.disk.byteCount(of: file))
        bytes = try node.disk.read(file, offset: 0, byteCount: size)
    }

    private func incoming() -> IncomingSnapshot {
        IncomingSnapshot(clusterID: node.identity.clusterID, limits: StoreLimits())
    }

    @Test("a received snapshot replaces the remains of a longer one")
    func received() throws {
        var disk = MemoryDisk()
        try disk.write(SnapshotName.incoming, offset: 0, bytes: bytes + bytes)
        let snapshot = incoming()
        for byte in bytes { try snapshot.append([byte], on: &disk) }
        #expect(try snapshot.finish(on: &disk)?.base.index == SnapshotName.index(file))
        #expect(try disk.list() == [file])
        #expect(try disk.contents(of: file) == bytes)
    }

    @Test("a damaged byte at any place leaves no store and no file")
    func damaged() throws {
        for offset in bytes.indices {
            var disk = MemoryDisk()
            var damaged = bytes
            damaged[offset] ^= 1
            let snapshot = incoming()
            #expect(throws: LogError.self) {
                try snapshot.append(damaged, on: &disk)
                _ = try snapshot.finish(on: &disk)
            }
            // The pieces that were queued behind the error.
            try snapshot.append(bytes, on: &disk)
            #expect(try snapshot.finish(on: &disk) == nil)
            #expect(try disk.list().isEmpty)
        }
    }

    @Test("a file that is damaged while it arrives gets no name", arguments: FileDamage.allCases)
    func damagedFile(damage: FileDamage) throws {
        var disk = MemoryDisk()
        let snapshot = incoming()
        try snapshot.append(bytes, on: &disk)
        try disk.sync(SnapshotName.incoming)
        try damage.apply(to: SnapshotName.incoming, on: &disk)
        #expect(throws: LogError.self) { try snapshot.finish(on: &disk) }
        #expect(try disk.list().isEmpty)
    }

    @Test("a transfer that ends early leaves no file", arguments: [false, true])
    func truncated(isFinished: Bool) throws {
        var disk = MemoryDisk()
        let snapshot = incoming()
        try snapshot.append(bytes.dropLast(), on: &disk)
        if isFinished {
            #expect(throws: LogError.self) { try snapshot.finish(on: &disk) }
        } else {
            snapshot.discard(on: &disk)
        }
        #expect(try disk.list().isEmpty)
    }

    @Test("a late discard spares the file of the next transfer")
    func lateDiscard() throws {
        var disk = MemoryDisk()
        let (first, second) = (incoming(), incoming())
        first.discard(on: &disk)
        try second.append(bytes, on: &disk)
        first.discard(on: &disk)
        #expect(try second.finish(on: &disk) != nil)
    }

    @Test("recovery uses a preloaded snapshot, but only one that matches the log")
    func preloaded() throws {
        let loaded = try LoadedSnapshot.load(
            file, from: &node.disk, clusterID: node.identity.clusterID, limits: StoreLimits())
        try node.disk.write(file, offset: 0, bytes: [0])
        let recovered = try RecoveredReplica.open(
            &node.disk, identity: node.identity, limits: StoreLimits()
        ) { $0 == file ? loaded : nil }
        #expect(recovered.entryCount > 0)

        let other = try TestCluster(size: 1, seed: 6)
        other.run(microseconds: 500_000)
        for number in 0..<100 {
            _ = other.put("k\(number)", "other", on: 0)
            other.run(microseconds: 20_000)
        }
        #expect(throws: LogError.self) {
            try RecoveredReplica.open(
                &other.nodes[0].disk, identity: node.identity, limits: StoreLimits()
            ) { _ in loaded }
        }
    }
}
