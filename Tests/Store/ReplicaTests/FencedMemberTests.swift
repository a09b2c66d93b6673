import KVCore
import MartletDurableLog
import MartletReplica
import MartletTestSupport
import Testing

@Suite("Fencing")
struct FencedMemberTests {
    @Test("fenced members reject clients and send no Raft messages", arguments: [1, 3])
    func silent(size: Int) throws {
        let cluster = try TestCluster(size: size, seed: 3)
        cluster.run(microseconds: 2_000_000)
        let leader = try #require(cluster.leaderPosition)
        let fenced = Set([leader, (leader + 1) % size])
        for position in fenced { cluster.deliver(.fenced(notice: "fenced: why"), to: position) }
        var senders: Set<Int> = []
        cluster.tap = { from, _, frame in
            if case .raft? = try? PeerCodec.decode(frame, from: 1, to: 2) { senders.insert(from) }
        }
        let calls = [cluster.put("k", "v", on: leader), cluster.get("k", on: leader)]
        cluster.run(microseconds: 10_000_000)
        #expect(cluster.leaderPosition == nil)
        #expect(senders == Set(0..<size).subtracting(fenced))
        for call in calls {
            #expect(
                cluster.responses[call]
                    == .failure(.init(.noLeader, detail: "restore: fenced: why")))
        }
    }

    @Test("an origin gains only the missing facts, and only those of its own cluster")
    func origin() {
        let own = RestoreOrigin(clusterID: 8, source: 7, restoredAtMicroseconds: 100)
        let peer = RestoreOrigin(clusterID: 8, superseded: 7, restoredAtMicroseconds: 200)
        let merged = RestoreOrigin(
            clusterID: 8, source: 7, superseded: 7, restoredAtMicroseconds: 100)
        #expect(own.adding(peer) == merged)
        #expect(own.adding(RestoreOrigin(clusterID: 9, superseded: 7)) == own)
        #expect(RestoreOrigin(own.encoded()) == own)
    }

    @Test("a plan or a fence applies only to the cluster that it was written for")
    func leftovers() throws {
        func identity(_ cluster: UInt64) -> DirectoryIdentity {
            DirectoryIdentity(
                clusterID: cluster, memberID: 1, directoryID: DirectoryID(high: 1, low: 2))
        }
        var disk = MemoryDisk()
        let plan = FencingPlan(
            sourceClusterID: 7,
            members: [ClusterMember(id: 9, peerURLs: ["http://a:1"], role: .voter)],
            restored: identity(8), restore: nil)
        try plan.save(to: &disk)
        try Fence(clusterID: 8, successorClusterID: 6).save(to: &disk)
        #expect(try FencingPlan.load(from: &disk, identity: identity(8), restore: nil) == plan)
        #expect(try FencingPlan.load(from: &disk, identity: identity(5), restore: nil) == nil)
        #expect(try Fence.load(from: &disk, identity: identity(8))?.successorClusterID == 6)
        #expect(try Fence.load(from: &disk, identity: identity(5)) == nil)
        try disk.write(Fence.file, offset: 9, bytes: [0xff])
        #expect(throws: LogError.self) { try Fence.load(from: &disk, identity: identity(8)) }
    }
}
