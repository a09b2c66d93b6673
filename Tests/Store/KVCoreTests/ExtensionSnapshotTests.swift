import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

@Suite("Change history and last wills in snapshots")
struct ExtensionSnapshotTests {
    private func populated() -> Member {
        let member = Member.withChangeHistory()
        member.put("martlet/history/h/", "60")
        member.put("martlet/rules/p/", "json")
        member.grant(7, ttl: 60)
        member.grant(8, ttl: 60)
        member.grant(9, ttl: 60)
        for number in 1...30 { member.put("k\(number % 4)", "\(number)", because: "r\(number)") }
        _ = member.confirmedCommit(
            7, .put(putRequest("k1", "new")), .deleteRange(deleteRequest("k2")))
        _ = member.confirmedCommit(8, .put(putRequest("n", "new")))
        _ = member.will(8, txnRequest(then: [.put(putRequest("w", "w"))]))
        _ = member.confirmedCommit(9, .put(putRequest("o", "o")))
        member.put("o", "other")
        member.expire([9])
        member.compact(member.store.revision - 3)
        return member
    }

    @Test(
        "a decoded store has the same history and wills, and behaves the same",
        arguments: [1, 17, 100_000])
    func roundTrip(pieces: Int) throws {
        let member = populated()
        let copy = Member(try decodeSnapshot(member.snapshot(), pieces: pieces))
        for each in [member, copy] {
            each.put("h/x", "1")
            each.put("k3", "z", because: "later")
            each.expire([7])
            each.revoke(8)
        }
        #expect(member.snapshot() == copy.snapshot())
        #expect(member.store.stateHash == copy.store.stateHash)
        #expect(try copy.value("k1") == "29")
        #expect(try copy.value("w") == "w")
        #expect(try copy.changeRecords("h/x").count == 1)
        let hasRules = copy.store.hasValidationRules
        #expect(hasRules)
    }

    @Test("last wills round-trip with any block size", arguments: [1, 100, 1 << 20])
    func blocks(blockBytes: Int) throws {
        let member = populated()
        var encoder = SnapshotEncoder(member.store.takeView(), blockBytes: blockBytes)
        var decoder = SnapshotDecoder()
        while let bytes = encoder.next(maxBytes: 1) { try decoder.feed(bytes) }
        let copy = try decoder.finish()
        #expect(
            copy.extensionState.wills.sorted.map(\.will)
                == member.store.extensionState.wills.sorted.map(\.will))
        #expect(copy.extensionState.wills.ended == member.store.extensionState.wills.ended)
    }

    @Test("a snapshot with a flipped bit is rejected", arguments: 1...4 as ClosedRange<UInt64>)
    func damage(seed: UInt64) {
        var random = Seeded(seed: seed)
        let bytes = populated().snapshot()
        for _ in 0..<200 {
            var damaged = bytes
            damaged[random.below(damaged.count)] ^= UInt8(1 << random.below(8))
            #expect(throws: SnapshotError.self) { _ = try decodeSnapshot(damaged, pieces: 1_000) }
        }
    }
}
