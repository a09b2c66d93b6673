import Testing

@testable import KVServer

@Suite("Several processes of one member")
struct PeerIncarnationsTests {
    /// Returns whether each hello is admitted, after process 1 has connected. `atPeerURL` lists
    /// the processes that have responded there, in order.
    private func verdicts(
        _ senders: [UInt64], onRecord: UInt64?, atPeerURL: UInt64?..., isConnected: Bool = true
    ) -> [Bool] {
        var incarnations = PeerIncarnations()
        _ = incarnations.admit(1, onRecord: nil, isConnected: false)
        for responder in atPeerURL { incarnations.setResponder(responder) }
        return senders.map { incarnations.admit($0, onRecord: onRecord, isConnected: isConnected) }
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

    @Test("a process does not return once its clone has responded at the peer URL")
    func movedURL() {
        #expect(verdicts([2, 1], onRecord: 9, atPeerURL: 1, nil, 2, nil, 1) == [true, false])
        #expect(verdicts([2, 1], onRecord: 9, atPeerURL: 1, nil) == [true, false])
        #expect(verdicts([2, 1], onRecord: 9, atPeerURL: 9, nil, 1, nil, 1) == [true, true])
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
