import KVCore
import Testing

@testable import KVServer

@Suite("The capability bits of a peer")
struct PeerCapabilitiesTests {
    @Test("0.11.0 finds its bit and is admitted, and 0.6.0 is below the minimum")
    func releases() {
        #expect(PeerCapabilities().bits & 0x800 != 0)
        #expect(PeerCapabilities().clusterVersion == ClusterVersionRecord.newestVersion)
        let released: PeerCapabilities = PeerCapabilities(bits: 0x1fff)
        #expect(released.clusterVersion == ClusterVersionRecord.minimumVersion)
        #expect(PeerCapabilities(bits: 0x7ff).clusterVersion < ClusterVersionRecord.minimumVersion)
    }
}
