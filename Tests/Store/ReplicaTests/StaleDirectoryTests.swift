import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletTestSupport
import Testing

@testable import MartletReplica

/// Data directories that are rolled back, by a backup or a virtual machine snapshot.
@Suite("Stale data directories")
struct StaleDirectoryTests {
    private func cluster() throws -> TestCluster {
        let cluster = try TestCluster(size: 3, seed: 21)
        cluster.run(microseconds: 3_000_000)
        return cluster
    }

    private func put(_ count: Int, to cluster: TestCluster, on position: Int = 1) {
        for number in 0..<count {
            _ = cluster.put("k\(number)", "value", on: position)
            cluster.run(microseconds: 20_000)
        }
    }

    /// Returns the number of frames that a member has sent.
    private func frames(of position: Int, _ cluster: TestCluster) -> Int {
        cluster.frameCounts.reduce(0) { $0 + ($1.key[0] == position ? $1.value : 0) }
    }

    private func isOutdated(_ failure: ReplicaFailure?) -> Bool {
        if case .staleDirectory = failure { true } else { false }
    }

    @Test("a member whose directory predates its last start stops before sending anything")
    func earlierStart() throws {
        let cluster = try cluster()
        put(10, to: cluster)
        let copy = cluster.nodes[0].disk
        cluster.crash(0)
        try cluster.start(0)
        cluster.run(microseconds: 3_000_000)
        cluster.crash(0)
        cluster.nodes[0].disk = copy
        let sent = frames(of: 0, cluster)
        try cluster.start(0)
        #expect(isOutdated(cluster.nodes[0].stopped))
        cluster.run(microseconds: 3_000_000)
        #expect(frames(of: 0, cluster) == sent)
    }

    @Test("a directory copied since the last start is detected by its outdated log index")
    func sameStart() throws {
        let cluster = try cluster()
        put(10, to: cluster)
        let copy = cluster.nodes[0].disk
        // Write for longer than the interval between two reports.
        put(600, to: cluster)
        cluster.crash(0)
        cluster.nodes[0].disk = copy
        try cluster.start(0)
        #expect(isOutdated(cluster.nodes[0].stopped))
    }

    @Test(
        "entries that a sole voter appends do not hide a rollback", arguments: [true, false], 0...2)
    func soleVoter(isRolledBack: Bool, restarts: Int) throws {
        let cluster = try TestCluster(size: 1, seed: 21)
        cluster.run(microseconds: 3_000_000)
        let copy = cluster.nodes[0].disk
        put(600, to: cluster, on: 0)
        // A member that joins now receives this record.
        let original = try #require(cluster.nodes[0].running)
        let found = original.replica.directoryRecord(of: 1)
        let record = try #require(found)
        cluster.crash(0)
        if isRolledBack { cluster.nodes[0].disk = copy }
        try cluster.start(0)
        put(700, to: cluster, on: 0)
        for _ in 0..<restarts {
            cluster.crash(0)
            try cluster.start(0)
        }
        #expect(try #require(cluster.nodes[0].status).lastIndex > record.heldIndex)
        cluster.deliver(.directoryRecord(record), to: 0)
        #expect(isOutdated(cluster.nodes[0].stopped) == isRolledBack)
    }

    @Test(
        "failed starts neither condemn an intact directory nor excuse lost entries",
        arguments: [false, true])
    func failedStarts(isRolledBack: Bool) throws {
        let cluster = try cluster()
        put(10, to: cluster)
        let copy = cluster.nodes[0].disk
        put(600, to: cluster)
        cluster.crash(0)
        if isRolledBack { cluster.nodes[0].disk = copy }
        var record = StartRecord((1...StartRecord.maxCount).map { 1 << 40 + UInt64($0) })
        try record.add(1 << 41, to: &cluster.nodes[0].disk)
        try cluster.start(0)
        cluster.run(microseconds: 3_000_000)
        #expect(isOutdated(cluster.nodes[0].stopped) == isRolledBack)
    }

    @Test("a start's log is bounded by later starts, also across those of an older release")
    func startsOfOlderRelease() throws {
        var disk = MemoryDisk()
        for (start, index) in [(1, 0), (2, 20), (3, nil), (4, 40), (5, nil)] as [(UInt64, UInt64?)]
        {
            if let index {
                var history = try StartHistory(from: &disk)
                try history.add(start, lastIndex: index, to: &disk)
            } else {
                var record = try StartRecord.load(from: &disk)
                try record.add(start, to: &disk)
            }
        }
        let history = try StartHistory(from: &disk)
        let left = (UInt64(1)...6).map { history.indexLeft(by: $0, lastIndex: 60) }
        #expect(left == [20, 40, 40, 60, 60, nil])
    }

    @Test("a restarted member stays out of consensus until all peers have checked its directory")
    func silence() throws {
        let cluster = try cluster()
        put(10, to: cluster)
        let copy = cluster.nodes[0].disk
        cluster.crash(1)
        put(600, to: cluster, on: 2)
        cluster.crash(0)
        cluster.nodes[0].disk = copy
        let sent = frames(of: 0, cluster)
        // This member was down, so it cannot detect the stale copy.
        try cluster.start(1)
        try cluster.start(0, reaching: [1])
        cluster.run(microseconds: 200_000)
        #expect(cluster.nodes[0].stopped == nil)
        // The only frame is its zone and priority, which do not depend on the directory.
        #expect(frames(of: 0, cluster) == sent + 1)
        cluster.connect(0, 2)
        #expect(isOutdated(cluster.nodes[0].stopped))
    }

    @Test("a member installs no snapshot before its directory is checked")
    func snapshotDuringSilence() throws {
        let cluster = try cluster()
        put(10, to: cluster)
        let leader = try #require(cluster.leaderPosition)
        let (victim, witness) = ((leader + 1) % 3, (leader + 2) % 3)
        let copy = cluster.nodes[victim].disk
        put(600, to: cluster, on: leader)
        cluster.crash(victim)
        cluster.run(microseconds: 10_000)
        cluster.nodes[victim].disk = copy
        try cluster.start(victim, reaching: [])
        let source = try #require(cluster.nodes[leader].running)
        let lastIndex = cluster.nodes[victim].status?.lastIndex
        cluster.stream(
            from: leader, to: victim, file: SnapshotName.file(source.replica.snapshotIndex),
            term: source.replica.term)
        #expect(cluster.nodes[victim].status?.lastIndex == lastIndex)
        cluster.connect(victim, witness)
        #expect(isOutdated(cluster.nodes[victim].stopped))
    }

    @Test("a restarted member does not wait forever for an unreachable peer")
    func unreachable() throws {
        let cluster = try cluster()
        for position in 0..<3 { cluster.crash(position) }
        try cluster.start(0, reaching: [])
        try cluster.start(1, reaching: [0])
        cluster.run(microseconds: 3_000_000)
        #expect(cluster.nodes.prefix(2).contains { $0.running?.replica.isLeader ?? false })
    }

    @Test("a current directory is accepted after any number of restarts")
    func newest() throws {
        let cluster = try cluster()
        for _ in 0..<5 {
            put(20, to: cluster)
            cluster.crash(0)
            let copy = cluster.nodes[0].disk
            cluster.nodes[0].disk = copy
            try cluster.start(0)
            cluster.run(microseconds: 1_000_000)
            #expect(cluster.nodes[0].stopped == nil)
        }
    }

    @Test("an idle cluster writes no entries")
    func rest() throws {
        let cluster = try cluster()
        put(10, to: cluster)
        cluster.run(microseconds: 30_000_000)
        let index = cluster.nodes[0].status?.lastIndex
        cluster.run(microseconds: 300_000_000)
        #expect(cluster.nodes[0].status?.lastIndex == index)
    }
}
