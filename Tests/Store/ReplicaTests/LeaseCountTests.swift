import EtcdWire
import MartletReplica
import Testing

@Suite("The number of leases")
struct LeaseCountTests {
    @Test("only the default quota limits leases by their memory", arguments: [true, false])
    func limit(isDefault: Bool) throws {
        var settings = TestCluster.fastSettings
        settings.store.quotaBytes = 10 * 256
        settings.fitsQuotaToMemory = isDefault
        let cluster = try TestCluster(size: 1, seed: 1, settings: settings)
        cluster.run(microseconds: 2_000_000)
        for _ in 0..<10 { _ = try cluster.grant(seconds: 100, on: 0) }
        let eleventh = Result { try cluster.grant(seconds: 100, on: 0) }
        if case .failure(let failure as RequestFailure) = eleventh {
            #expect(failure.error == .noSpace && failure.detail.contains("allows 10 leases"))
        }
        #expect(cluster.nodes[0].running?.replica.counts.leases == (isDefault ? 10 : 11))
    }
}
