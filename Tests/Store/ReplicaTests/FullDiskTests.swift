import EtcdWire
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import MartletTestSupport
import Testing

@Suite("A member whose disk is full")
struct FullDiskTests {
    private func cluster(size: Int) throws -> (cluster: TestCluster, leader: Int) {
        var settings = TestCluster.fastSettings
        // Disable snapshots, which would free segments.
        settings.snapshotEntries = .max
        let cluster = try TestCluster(size: size, seed: 21, settings: settings)
        cluster.run(microseconds: 1_500_000)
        return (cluster, try #require(cluster.leaderPosition))
    }

    private func fill(_ cluster: TestCluster, _ positions: some Sequence<Int>) {
        for position in positions {
            cluster.nodes[position].disk.capacity = cluster.nodes[position].disk.usedBytes
        }
    }

    /// Puts values one at a time. About 60 of them fill a log segment.
    private func put(_ count: Int, to cluster: TestCluster, on position: Int) -> [RequestID] {
        (0..<count).map { number in
            let request = cluster.put(
                "k\(number)", String(repeating: "v", count: 900), on: position)
            cluster.run(microseconds: 10_000)
            return request
        }
    }

    private func rejection(_ cluster: TestCluster, _ request: RequestID) -> RequestFailure? {
        guard case .failure(let failure)? = cluster.responses[request] else { return nil }
        return failure
    }

    @Test("a leader with a full disk transfers leadership to a member with disk space")
    func leader() throws {
        let (cluster, leader) = try cluster(size: 3)
        fill(cluster, [leader])
        let requests = put(200, to: cluster, on: leader)
        cluster.run(microseconds: 6_000_000)
        #expect(cluster.nodes[leader].diskFullReports.count == 1)
        #expect(cluster.leaderPosition != leader)
        let successor = try #require(cluster.leaderPosition)
        #expect(cluster.nodes.allSatisfy { $0.isRunning })
        // The former leader follows while its segment has space. Then it rejects writes, because it
        // could not learn their outcome.
        let firstRefused = requests.firstIndex { !cluster.succeeded($0) } ?? requests.count
        #expect(firstRefused > 60)
        for request in requests[firstRefused...] {
            let failure = try #require(rejection(cluster, request))
            #expect([.noSpace, .timeout].contains(failure.error), "\(failure)")
            #expect(failure.error == .timeout || failure.detail.contains("free space"))
        }
        #expect(cluster.succeeded(put(1, to: cluster, on: successor)[0]))

        cluster.nodes[leader].disk.capacity = .max
        cluster.run(microseconds: 6_000_000)
        #expect(cluster.nodes[leader].diskFullReports.map { $0 == nil } == [false, true])
        #expect(cluster.succeeded(put(1, to: cluster, on: leader)[0]))
        #expect(
            cluster.nodes[leader].status?.stateHash == cluster.nodes[successor].status?.stateHash)
    }

    @Test("if all disks are full, writes fail, reads succeed, and writes resume with free space")
    func nobody() throws {
        for size in [1, 3] {
            let (cluster, leader) = try cluster(size: size)
            let first = put(1, to: cluster, on: leader)[0]
            #expect(cluster.succeeded(first))
            fill(cluster, 0..<size)
            _ = put(80, to: cluster, on: leader)
            cluster.run(microseconds: 10_000_000)
            let present = try #require(cluster.leaderPosition)
            let rejected = cluster.put("k0", "new", on: present)
            let read = cluster.get("k0", on: present)
            cluster.run(microseconds: 1_500_000)
            let failure = try #require(rejection(cluster, rejected))
            #expect(failure.error == .noSpace)
            #expect(failure.detail.contains("log-") && failure.detail.contains("free space"))
            #expect(cluster.succeeded(read))

            for node in cluster.nodes { node.disk.capacity = .max }
            cluster.run(microseconds: 7_000_000)
            let later = cluster.put("k0", "new", on: try #require(cluster.leaderPosition))
            cluster.run(microseconds: 100_000)
            #expect(cluster.succeeded(later))
            #expect(cluster.nodes.allSatisfy { $0.diskFullReports.count == 2 && $0.isRunning })
        }
    }

    @Test("a follower with a full disk falls behind, and the leader does not keep resending")
    func follower() throws {
        let (cluster, leader) = try cluster(size: 3)
        let full = (leader + 1) % 3
        fill(cluster, [full])
        var sentBytes = 0
        cluster.tap = { from, to, frame in
            if from == leader, to == full { sentBytes += frame.count }
        }
        let requests = put(300, to: cluster, on: leader)
        #expect(requests.allSatisfy(cluster.succeeded))
        #expect(cluster.leaderPosition == leader)
        let behind = cluster.nodes[full]
        #expect(behind.status!.lastIndex < cluster.nodes[leader].status!.lastIndex - 50)
        sentBytes = 0
        cluster.run(microseconds: 10_000_000)
        // Allow for two retries of the appends and a hundred heartbeats. A resend at each heartbeat
        // would add 4 KiB.
        #expect(sentBytes < 100_000, "\(sentBytes)")

        behind.disk.capacity = .max
        cluster.run(microseconds: 6_000_000)
        #expect(behind.status?.lastIndex == cluster.nodes[leader].status?.lastIndex)
        #expect(behind.status?.stateHash == cluster.nodes[leader].status?.stateHash)
    }

    @Test("a follower with a full disk can still record its vote")
    func vote() throws {
        let (cluster, leader) = try cluster(size: 3)
        let full = (leader + 1) % 3
        fill(cluster, [full])
        _ = put(300, to: cluster, on: leader)
        // Without that vote there is no majority.
        cluster.crash(leader)
        cluster.run(microseconds: 5_000_000)
        #expect(cluster.leaderPosition == (leader + 2) % 3)
    }

    @Test("a member with a nearly full disk frees log segments with a snapshot")
    func snapshot() throws {
        let (cluster, leader) = try cluster(size: 1)
        let disk = cluster.nodes[leader].disk
        cluster.nodes[leader].disk.capacity = disk.usedBytes + (40 << 10)
        for number in 0..<600 {
            _ = cluster.put("k\(number % 5)", String(repeating: "v", count: 900), on: leader)
            cluster.run(microseconds: 10_000)
        }
        cluster.run(microseconds: 2_000_000)
        let node = cluster.nodes[leader]
        #expect(node.isRunning && !node.diskFullReports.isEmpty)
        let later = cluster.put("k0", "new", on: leader)
        cluster.run(microseconds: 100_000)
        #expect(cluster.succeeded(later), "\(String(describing: cluster.responses[later]))")
    }

    @Test("a snapshot that fails on a full disk is retried with backoff")
    func snapshotWithoutRoom() throws {
        var settings = TestCluster.fastSettings
        settings.log.segmentByteCount = 1 << 20
        let cluster = try TestCluster(size: 1, seed: 22, settings: settings)
        cluster.run(microseconds: 500_000)
        let node = cluster.nodes[0]
        node.disk.capacity = node.disk.usedBytes + 100
        for number in 0..<100 {
            _ = cluster.put("k\(number)", "value", on: 0)
            cluster.run(microseconds: 10_000)
        }
        #expect(node.isRunning)
        #expect(try !node.disk.list().contains { $0.hasPrefix("snap") })
        let calls = node.disk.callCount
        cluster.run(microseconds: 60_000_000)
        #expect(node.disk.callCount - calls < 30)
        node.disk.capacity = .max
        cluster.run(microseconds: 100_000_000)
        #expect(try node.disk.list().contains { $0.hasPrefix("snap-") })
    }
}
