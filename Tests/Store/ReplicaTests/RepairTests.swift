import MartletDurableLog
import MartletReplica
import MartletTestSupport
import Testing

extension TestCluster {
    /// Runs a whole scrub of a member, and reports what it finds.
    @discardableResult
    func scrub(_ position: Int) -> [String] {
        let node = nodes[position]
        let pass = ScrubPass(
            node.running!.replica.neededFiles, identity: node.identity, pieceBytes: 1_024)
        var found: [MartletReplica.FileDamage] = []
        while !pass.isFinished { found += [pass.step(on: &node.disk)].compactMap { $0 } }
        for damage in found { deliver(.fileDamaged(damage), to: position) }
        return found.map(\.file)
    }
}

@Suite("Scrubbing and repair")
struct RepairTests {
    /// Returns a sole member that has restarted, with a snapshot and several segments.
    private func soleMember() throws -> TestCluster {
        let cluster = try TestCluster(size: 1, seed: 5)
        for _ in 0..<2 {
            cluster.run(microseconds: 2_000_000)
            for number in 0..<50 {
                _ = cluster.put("k\(number)", String(repeating: "v", count: 2_000), on: 0)
                cluster.run(microseconds: 10_000)
            }
            cluster.run(microseconds: 500_000)
            cluster.crash(0)
            try cluster.start(0)
        }
        cluster.run(microseconds: 2_000_000)
        return cluster
    }

    private func expectRestart(_ cluster: TestCluster, _ note: Comment) throws {
        let node = cluster.nodes[0]
        cluster.run(microseconds: 500_000)
        let revision = try #require(node.status?.revision)
        #expect(node.stopped == nil && node.running?.replica.isRepairing == false, note)
        #expect(cluster.scrub(0) == [], note)
        cluster.crash(0)
        try cluster.start(0)
        cluster.run(microseconds: 2_000_000)
        #expect(node.status?.revision == revision, note)
    }

    @Test(
        "an idle sole member repairs each file that a start needs", arguments: FileDamage.allCases)
    func everyFile(damage: FileDamage) throws {
        let files = try soleMember().nodes[0].disk.list().filter {
            $0 != "purges" && !$0.hasSuffix(".tmp")
        }
        #expect(Set(files.map { $0.prefix(4) }) == ["iden", "log-", "snap", "star"])
        for file in files {
            let cluster = try soleMember()
            #expect(cluster.scrub(0) == [])
            try damage.apply(to: file, on: &cluster.nodes[0].disk)
            // The last segment is unused, and no batch has the flipped byte.
            let isHarmless = damage == .flipped && file == files.last { $0.hasPrefix("log-") }
            #expect(cluster.scrub(0) == (isHarmless ? [] : [file]))
            #expect(cluster.nodes[0].running?.replica.counts.repairs == (isHarmless ? 0 : 1))
            try expectRestart(cluster, "\(file)")
        }
    }

    /// Runs the check that the server runs every second.
    private func check(_ cluster: TestCluster) -> [String] {
        let node = cluster.nodes[0]
        let found = node.running!.replica.directoryCheck.damage(on: &node.disk)
        for damage in found { cluster.deliver(.fileDamaged(damage), to: 0) }
        return found.map(\.file)
    }

    @Test("older copies of the segments are noticed without a scrub, and leave the directory")
    func olderCopies() throws {
        let cluster = try soleMember()
        let node = cluster.nodes[0]
        let names = try node.disk.list().filter { $0.hasPrefix("log-") }
        let copies = try names.map { try #require(try node.disk.contents(of: $0)) }
        #expect(check(cluster) == [])
        _ = cluster.put("later", "1", on: 0)
        cluster.run(microseconds: 500_000)
        // The first round replaces the active segment, and the second also brings back obsolete ones.
        for round in 1...2 {
            for (name, bytes) in zip(names, copies) {
                try node.disk.write(name, offset: 0, bytes: bytes)
            }
            #expect(check(cluster).count == (round == 1 ? 1 : names.count))
            cluster.run(microseconds: 500_000)
            #expect(check(cluster) == [])
        }
        try expectRestart(cluster, "copies")
    }

    @Test("a gap that an older copy has left is noticed although later batches follow it")
    func gap() throws {
        let cluster = try soleMember()
        let node = cluster.nodes[0]
        let names = try node.disk.list().filter { $0.hasPrefix("log-") }
        let copies = try names.map { try #require(try node.disk.contents(of: $0)) }
        _ = cluster.put("lost", "1", on: 0)
        cluster.run(microseconds: 500_000)
        let previous = node.running!.replica.directoryCheck
        for (name, bytes) in zip(names, copies) {
            try node.disk.write(name, offset: 0, bytes: bytes)
        }
        _ = cluster.put("later", "1", on: 0)
        cluster.run(microseconds: 500_000)
        let check = node.running!.replica.directoryCheck
        #expect(check.damage(on: &node.disk).isEmpty)
        #expect(check.damage(on: &node.disk, since: previous).count == 1)
    }

    @Test("a member changes no snapshot in a directory that it has lost")
    func lostDirectory() throws {
        let cluster = try soleMember()
        let node = cluster.nodes[0]
        let before = node.snapshotCount
        node.running?.replica.setDirectoryLost(true)
        for number in 0..<100 { _ = cluster.put("k", "\(number)", on: 0) }
        cluster.run(microseconds: 500_000)
        #expect(node.snapshotCount == before)
        node.running?.replica.setDirectoryLost(false)
        _ = cluster.put("k", "last", on: 0)
        cluster.run(microseconds: 500_000)
        #expect(node.snapshotCount == before + 1)
    }

    @Test("the loss of all files is one repair")
    func allFiles() throws {
        let cluster = try soleMember()
        for file in try cluster.nodes[0].disk.list() { cluster.nodes[0].disk.drop(file) }
        #expect(cluster.scrub(0).count > 5)
        #expect(cluster.nodes[0].running?.replica.counts.repairs == 1)
        try expectRestart(cluster, "all")
    }

    @Test("a snapshot that fails during a repair is retried, because a stop would lose the data")
    func failedRepair() throws {
        let cluster = try soleMember()
        let node = cluster.nodes[0]
        node.disk.drop(try #require(try node.disk.list().first { $0.hasPrefix("snap-") }))
        cluster.snapshotError = DiskError(kind: .system(5), call: "write", file: "", reason: "EIO")
        cluster.scrub(0)
        cluster.run(microseconds: 1_000_000)
        #expect(node.stopped == nil && node.running?.replica.isRepairing == true)
        cluster.run(microseconds: 6_000_000)
        try expectRestart(cluster, "retry")
    }
}
