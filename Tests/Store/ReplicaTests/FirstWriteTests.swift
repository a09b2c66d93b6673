import EtcdWire
import KVCore
import Testing

@testable import MartletReplica

@Suite("The first write of a new cluster")
struct FirstWriteTests {
    private func putWithReason(_ cluster: TestCluster) -> RequestID {
        var put = PutRequest()
        put.key = Array("key".utf8)[...]
        var body: [UInt8] = []
        put.encode(into: &body)
        let extras = EntryExtras(reason: Array("why".utf8)).encode()
        cluster.deliver(
            .requests([ClientRequest(id: 900, kind: .put, body: body, extras: extras)]), to: 0)
        return 900
    }

    @Test(
        "a write that precedes the cluster version is still in the change history",
        arguments: [1, 3])
    func isRetained(size: Int) throws {
        let cluster = try TestCluster(size: size, seed: 7)
        try #require(cluster.nodes[0].status?.clusterVersion == ClusterVersionRecord.firstVersion)
        let put = putWithReason(cluster)
        cluster.run(microseconds: 1_500_000)
        #expect(cluster.succeeded(put))
        #expect(cluster.nodes.allSatisfy { $0.status!.changeHistoryBytes > 0 })
    }

    @Test("the minimum version needs only a majority, and the first write waits for it")
    func absentMembers() throws {
        let cluster = try TestCluster(size: 3, seed: 8)
        for position in 1...2 { cluster.crash(position) }
        let early = cluster.put("early", "v", on: 0)
        cluster.run(microseconds: 2 * cluster.settings.requestTimeoutMicroseconds)
        #expect(cluster.error(early) == .noLeader)
        try cluster.start(1)
        let put = putWithReason(cluster)
        cluster.run(microseconds: 2_500_000)
        #expect(cluster.succeeded(put))
        let status = try #require(cluster.nodes[0].status)
        #expect(status.clusterVersion == ClusterVersionRecord.minimumVersion)
        #expect(status.revision == 2 && status.changeHistoryBytes > 0)
    }
}
