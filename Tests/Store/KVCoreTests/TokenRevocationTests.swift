import EtcdWire
import Testing

@testable import KVCore

@Suite("Tokens and auth disable")
struct TokenRevocationTests {
    @Test(
        "from cluster version 7, auth disable invalidates older tokens",
        arguments: [6, 7] as [UInt32])
    func disabling(version: UInt32) {
        let member = Member()
        member.apply(
            .clusterVersion,
            ClusterVersionRecord(clusterVersion: version, quotaBytes: 1 << 30).encode())
        member.enableAuth()
        let before = member.store.auth.revision
        #expect(member.change(.disable) == nil)
        #expect(member.change(.enable) == nil)
        func put(provenAt: UInt64) -> EtcdError? {
            member.apply(
                .put, encoded(putRequest("a", "1").encode), by: "root", authRevision: provenAt
            )
            .error
        }
        #expect(put(provenAt: before) == (version == 7 ? .invalidAuthToken : nil))
        #expect(put(provenAt: member.store.auth.revision) == nil)
        #expect(put(provenAt: .max) == nil, "a client certificate stays valid")
    }
}
