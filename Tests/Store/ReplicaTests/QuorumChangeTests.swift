import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica
import Testing

@Suite("A change of the voters")
struct QuorumChangeTests {
    @Test("a removal is rejected if a needed voter has just become unreachable", arguments: [0, 1])
    func silentVoter(offset: Int) throws {
        let cluster = try TestCluster(size: 3, seed: 5)
        cluster.run(microseconds: 3_000_000)
        let leader = try #require(cluster.leaderPosition)
        let (removed, silent) = ((leader + 1) % 3, (leader + 2) % 3)
        var body: [UInt8] = []
        WireWriter.appendUInt64(1, UInt64(removed + 1), to: &body)
        cluster.cut = [[silent, leader]]
        let rejected = cluster.call(.member(.remove), body, on: (leader + offset) % 3)
        cluster.run(microseconds: 2_500_000)
        #expect(cluster.error(rejected) == .unhealthyCluster)
        let put = cluster.put("a", "1", on: leader)
        cluster.run(microseconds: 100_000)
        #expect(cluster.succeeded(put))

        cluster.cut = []
        cluster.run(microseconds: 200_000)
        let accepted = cluster.call(.member(.remove), body, on: leader)
        cluster.run(microseconds: 50_000)
        #expect(cluster.succeeded(accepted))
    }
}
