import KVCore
import Testing

@testable import KVServer

@Suite("The capability bits of a peer")
struct PeerCapabilitiesTests {
    @Test("0.10.0 finds its twelve bits and is admitted, and 0.6.0 is below the minimum")
    func releases() {
        #expect(PeerCapabilities().bits & 0xfff == 0xfff)
        #expect(PeerCapabilities().clusterVersion == ClusterVersionRecord.newestVersion)
        #expect(PeerCapabilities(bits: 0xfff).clusterVersion == ClusterVersionRecord.minimumVersion)
        #expect(PeerCapabilities(bits: 0x7ff).clusterVersion < ClusterVersionRecord.minimumVersion)
    }
}
