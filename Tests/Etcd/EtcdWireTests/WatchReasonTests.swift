import Testing

@testable import EtcdWire

@Suite("Watch cancel reasons") struct WatchReasonTests {
    @Test("a cancel reason has the format that the Go client compares, and parses back")
    func reasons() {
        #expect(
            EtcdError.invalidAuthToken.watchReason
                == "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token")
        for error: EtcdError in [.invalidAuthToken, .permissionDenied, .userNameEmpty, .noLeader] {
            #expect(EtcdError(watchReason: error.watchReason) == error)
        }
        for text in [
            "", "mvcc: watcher range is empty", "rpc error: code = Odd desc = x",
            "rpc error: code = ",
        ] {
            #expect(EtcdError(watchReason: text) == nil)
        }
    }
}
