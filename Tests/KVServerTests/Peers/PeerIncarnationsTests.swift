import Testing

@testable import KVServer

@Suite("Several processes of one member")
struct PeerIncarnationsTests {
    /// Process 1 has connected first. Returns whether each later hello is admitted.
    private func verdicts(
        _ senders: [UInt64], onRecord: UInt64?, atPeerURL: UInt64?, isConnected: Bool = true
    ) -> [Bool] {
        var incarnations = PeerIncarnations(first: 1)
        let evidence = PeerIncarnations.Evidence(
            onRecord: onRecord, atPeerURL: atPeerURL, isConnected: isConnected)
        return senders.map { incarnations.admit($0, given: evidence) }
    }

    @Test("the process on record returns and stays", arguments: [nil, 1, 2] as [UInt64?])
    func recorded(atPeerURL: UInt64?) {
        #expect(
            verdicts([2, 1, 2, 1], onRecord: 1, atPeerURL: atPeerURL) == [true, true, false, true])
    }

    @Test("if neither is on record, the peer URL decides", arguments: [nil, 9] as [UInt64?])
    func unrecorded(onRecord: UInt64?) {
        #expect(verdicts([2, 1, 2], onRecord: onRecord, atPeerURL: 1) == [true, true, false])
        #expect(verdicts([2, 1, 2], onRecord: onRecord, atPeerURL: 2) == [true, false, true])
        #expect(verdicts([2, 1, 2], onRecord: onRecord, atPeerURL: nil) == [true, false, true])
    }

    @Test("a dead process's delayed hello does not lock out its successor")
    func delayedHello() {
        let admitted = verdicts([2, 1, 2], onRecord: 1, atPeerURL: 2, isConnected: false)
        #expect(admitted == [true, true, true])
    }

    @Test("a clone stays rejected while the original reconnects")
    func reconnection() {
        let admitted = verdicts([2, 1, 2], onRecord: 1, atPeerURL: 1, isConnected: false)
        #expect(admitted == [true, true, false])
    }
}
