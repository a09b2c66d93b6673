import EtcdWire
import MartletRaftCore
import MartletReplica
import MartletTestSupport
import Testing

@Suite("Request deadlines")
struct DeadlineTests {
    /// Returns a cluster with a follower that is partitioned from its peers.
    private func isolated(seed: UInt64) throws -> (cluster: TestCluster, follower: Int) {
        let cluster = try TestCluster(size: 3, seed: seed)
        cluster.run(microseconds: 500_000)
        let follower = (try #require(cluster.leaderPosition) + 1) % 3
        for peer in 0..<3 where peer != follower {
            cluster.cut.insert([peer, follower])
            cluster.cut.insert([follower, peer])
        }
        return (cluster, follower)
    }

    private func failure(_ request: RequestID, _ cluster: TestCluster) throws -> RequestFailure {
        guard case .failure(let failure) = try #require(cluster.responses[request]) else {
            throw Unexpected()
        }
        return failure
    }

    private struct Unexpected: Error {}

    @Test("a read fails with etcd's error shortly before its client's deadline")
    func read() throws {
        let (cluster, follower) = try isolated(seed: 41)
        let start = cluster.now
        let patient = cluster.get("a", on: follower)
        let short = cluster.get("a", timeout: 1_000_000, on: follower)
        let shorter = cluster.get("a", timeout: 100_000, on: follower)
        cluster.run(microseconds: 7_000_000)
        #expect(cluster.respondedAt[shorter] == start + 90_000)
        #expect(cluster.respondedAt[short] == start + 980_000)
        #expect(cluster.respondedAt[patient] == start + 5_000_000)
        #expect(try failure(shorter, cluster).error == .deadlineExceeded)
        #expect(try failure(short, cluster).error == .deadlineExceeded)
        #expect(try failure(patient, cluster).error == .noLeader)
    }

    @Test("a request with a longer timeout than the member's fails at the member's timeout")
    func patientClient() throws {
        let (cluster, follower) = try isolated(seed: 42)
        let start = cluster.now
        let read = cluster.get("a", timeout: 3_600_000_000, on: follower)
        cluster.run(microseconds: 6_000_000)
        #expect(cluster.respondedAt[read] == start + 5_000_000)
        #expect(try failure(read, cluster).error == .noLeader)
    }

    @Test("a timed-out write reports whether it was never sent or its outcome is unknown")
    func write() throws {
        let (cluster, follower) = try isolated(seed: 43)
        let start = cluster.now
        // The follower still has a leader, so the write is forwarded and lost.
        let sent = cluster.put("a", "1", timeout: 300_000, on: follower)
        cluster.run(microseconds: 3_000_000)
        #expect(cluster.respondedAt[sent] == start + 280_000)
        #expect(try failure(sent, cluster).error == .timeout)
        let unsent = cluster.put("a", "2", timeout: 300_000, on: follower)
        cluster.run(microseconds: 1_000_000)
        #expect(try failure(unsent, cluster).error == .noLeader)
        #expect(try failure(unsent, cluster).detail.contains("nothing was written"))
    }

    @Test("a lease request fails before its client's deadline")
    func lease() throws {
        let (cluster, follower) = try isolated(seed: 44)
        let start = cluster.now
        let renewal = cluster.leaseCall(.leaseKeepAlive, 7, timeout: 400_000, on: follower)
        cluster.run(microseconds: 1_000_000)
        #expect(cluster.respondedAt[renewal] == start + 380_000)
        #expect(try failure(renewal, cluster).error == .timeout)
    }

    @Test("a follower backs off from a leader that stepped down in its term")
    func steppedDown() throws {
        let cluster = try TestCluster(size: 3, seed: 45)
        cluster.run(microseconds: 500_000)
        let leader = try #require(cluster.leaderPosition)
        let followers = (0..<3).filter { $0 != leader }
        let put = cluster.put("a", "1", on: leader)
        cluster.run(microseconds: 50_000)
        #expect(cluster.succeeded(put))
        // 1. The leader can send but not receive. It steps down, and its notice is lost.
        cluster.tap = { [unowned cluster] from, to, frame in
            guard case .steppedDown? = try? PeerCodec.decode(frame, from: 1, to: 2) else { return }
            cluster.cut.insert([from, to])
        }
        for follower in followers { cluster.cut.insert([follower, leader]) }
        while cluster.nodes[leader].status!.isLeader { cluster.run(microseconds: 10_000) }
        let term = cluster.nodes[leader].status!.term
        cluster.cut = []
        // 2. A follower retries its read there until another leader is elected.
        let before = cluster.frameCounts[[followers[0], leader], default: 0]
        let read = cluster.get("a", on: followers[0])
        var sent = 0
        while cluster.leaderPosition == nil {
            sent = cluster.frameCounts[[followers[0], leader], default: 0] - before
            cluster.run(microseconds: 5_000)
            try #require(cluster.now < 60_000_000)
        }
        #expect(cluster.nodes[followers[0]].status!.term > term)
        #expect((2...12).contains(sent), "\(sent) frames were sent to the former leader")
        // 3. The new leader confirms the read.
        cluster.run(microseconds: 200_000)
        #expect(TestCluster.value(in: try #require(cluster.responses[read]).get()) == "1")
    }
}
