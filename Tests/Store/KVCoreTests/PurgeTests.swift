import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

private func purgeRequest(_ key: String) -> [UInt8] {
    var body: [UInt8] = []
    WireWriter.appendString(1, key, to: &body)
    return body
}

extension Member {
    /// The number of purged values; nil after a failure.
    @discardableResult
    fileprivate func purge(_ key: String) -> Int? {
        guard case .purged(let count) = applyRequest(.purge, purgeRequest(key)).outcome else {
            return nil
        }
        return count
    }

    /// Whether a snapshot still contains the text after a full compaction.
    fileprivate func retains(_ text: String) -> Bool {
        compact(store.revision)
        while store.compactStep(budget: 100) != .finished {}
        return snapshot().firstRange(of: Array(text.utf8)) != nil
    }
}

@Suite("Purging the change history")
struct PurgeTests {
    @Test("a purge removes a value from its record, the next record and a rollout's records")
    func everywhere() throws {
        let member = Member.withPurgeSupport()
        member.put("db", "hunter2")
        member.put("db", "hunter2 again", because: "")
        member.put("martlet/rollouts/values/db", "hunter2 staged", because: "")
        member.applyRequest(
            .deleteRange, encoded(deleteRequest("martlet/rollouts/values/db").encode), because: "")
        member.put("db", "hunter2 from an application")
        member.put("db", "harmless", because: "fix")
        member.put("db/other", "kept", because: "")
        member.put("db\0", "kept", because: "")
        #expect(member.retains("hunter2"))
        let (bytes, hash) = (member.store.changeHistoryBytes, member.store.stateHash)
        #expect(member.purge("db") == 4)
        #expect(!member.retains("hunter2"))
        #expect(member.store.changeHistoryBytes < bytes && member.store.stateHash != hash)
        let left = try member.changeRecords("db")
        #expect(
            left.map(\.note.reason) == [Array("fix".utf8)], "the current value keeps its author")
        #expect(left.map(\.previousRevision) == [ChangeRecord.unknownRevision])
        #expect(try member.changeRecords("db\0", end: "dc").count == 2)
        #expect(try member.value("db") == "harmless")
        #expect(member.purge("db") == 0)

        let copy = Member(try decodeSnapshot(member.snapshot(), pieces: 100))
        #expect(copy.store.stateHash == member.store.stateHash)
        #expect(copy.store.changeHistoryBytes == member.store.changeHistoryBytes)
        #expect(try member.store.changePage(ChangesRequest(), by: nil).items.count == 3)
    }

    @Test("a purged key that is created again is not recorded as never having existed")
    func deleted() throws {
        let member = Member.withPurgeSupport()
        member.put("db", "hunter2", because: "")
        member.applyRequest(.deleteRange, encoded(deleteRequest("db").encode), because: "")
        #expect(member.purge("db") == 1)
        #expect(!member.retains("hunter2"))
        member.put("db", "new", because: "")
        #expect(try member.changeRecords("db").map(\.previousRevision) == [3])
    }

    @Test("a purge is rejected while a revert could restore an old value")
    func pendingConfirmation() {
        let member = Member.withPurgeSupport()
        member.put("db", "hunter2", because: "")
        member.grant(7, ttl: 60)
        _ = member.confirmedCommit(7, .put(putRequest("db", "harmless")))
        #expect(
            member.applyRequest(.purge, purgeRequest("db")).error
                == .unconfirmedChangeExists(key: Array("db".utf8), lease: 7))
        _ = member.will(7, nil)
        #expect(member.purge("db") == 1)
        #expect(!member.retains("hunter2"))
    }

    @Test("a purge needs cluster version 6, a key and the root role")
    func rejected() throws {
        #expect(
            Member.withChangeHistory().applyRequest(.purge, purgeRequest("db")).error == .notCapable
        )
        let member = Member.withPurgeSupport()
        member.put("db", "hunter2", because: "")
        member.put("db", "harmless", because: "")
        #expect(member.applyRequest(.purge, []).error == .emptyKey)
        member.enableAuth()
        member.addUser("alice", (.readWrite, "\0", "\0"))
        #expect(member.apply(.purge, purgeRequest("db"), by: "alice").error == .permissionDenied)
        #expect(member.store.extensionState.history.records.count == 2)
        #expect(member.apply(.purge, purgeRequest("db"), by: "root").error == nil)
        #expect(member.store.extensionState.history.records.count == 1)
    }
}
