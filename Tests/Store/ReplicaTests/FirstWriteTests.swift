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

    @Test("the first write proceeds if the cluster version cannot rise", arguments: [true, false])
    func withoutVersion(isAbsent: Bool) throws {
        let cluster = try TestCluster(size: 3, seed: 8) {
            if !isAbsent, $0.identity.memberID == 3 { $0.clusterVersion = 1 }
        }
        if isAbsent { cluster.crash(2) }
        let put = putWithReason(cluster)
        cluster.run(microseconds: isAbsent ? 2_500_000 : 1_500_000)
        #expect(cluster.succeeded(put))
        #expect(cluster.nodes[0].status?.clusterVersion == ClusterVersionRecord.firstVersion)
    }
}
