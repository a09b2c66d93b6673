import EtcdWire
import Testing

@testable import KVCore

private func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

@Suite("Confirmed commits and last wills")
struct LastWillTests {
    @Test("unconfirmed changes are reverted when their lease expires, unless overwritten since")
    func takenBack() throws {
        for isCompacted in [false, true] {
            let member = Member.withChangeHistory()
            member.put("a", "old")
            member.put("gone", "there")
            member.grant(7, ttl: 60)
            #expect(
                member.confirmedCommit(
                    7, .put(putRequest("a", "new")), .put(putRequest("b", "new")),
                    .put(putRequest("c", "new")), .deleteRange(deleteRequest("gone"))
                ).error == nil)
            #expect(try member.value("a") == "new")
            #expect(try member.value("gone") == nil)
            member.put("c", "somebody's")
            if isCompacted {
                member.compact(member.store.revision)
                while member.store.compactStep(budget: 100) != .finished {}
            }
            let before = member.store.revision
            member.expire([7])
            #expect(member.store.revision == before + 1, "the revert is one revision")
            #expect(try member.value("a") == "old")
            #expect(try member.value("b") == nil)
            #expect(try member.value("c") == "somebody's")
            #expect(try member.value("gone") == "there")
            let ended = try #require(member.store.extensionState.wills.ended.last)
            #expect((ended.restoredCount, ended.skippedCount) == (3, 1))
            #expect(ended.skippedKeys == [Array("c".utf8)])
            #expect(
                try member.changeRecords("a").first.map { text($0.note.reason) }
                    == "taken back, not confirmed in time: try")
            #expect(member.store.leaseBytes == 0)
        }
    }

    @Test("a revert does not restore a key that a later write deleted", arguments: [false, true])
    func deletedByOthers(isCompacted: Bool) throws {
        let member = Member.withChangeHistory()
        member.grant(7, ttl: 60)
        member.put("a", "old")
        _ = member.confirmedCommit(7, .deleteRange(deleteRequest("a")))
        member.put("a", "somebody's")
        member.delete("a")
        if isCompacted { member.compact(member.store.revision) }
        member.expire([7])
        #expect(try member.value("a") == nil)
        #expect(member.store.extensionState.wills.ended.last?.skippedKeys == [[0x61]])
    }

    @Test("a revert restores a key whose new value was deleted with its lease", arguments: [7, 8])
    func attached(lease: Int64) throws {
        let member = Member.withChangeHistory()
        member.grant(7, ttl: 60)
        member.grant(8, ttl: 60)
        member.put("a", "old")
        _ = member.confirmedCommit(7, .put(putRequest("a", "new", lease: lease)))
        member.expire(lease == 7 ? [7] : [8, 7])
        #expect(try member.value("a") == "old")
    }

    @Test("a revert skips a key that a last will has written meanwhile")
    func writtenByWill() throws {
        let member = Member.withChangeHistory()
        member.grant(7, ttl: 60)
        member.grant(8, ttl: 60)
        #expect(member.will(7, txnRequest(then: [.put(putRequest("a", "will's"))])).error == nil)
        _ = member.confirmedCommit(8, .put(putRequest("a", "new")))
        member.expire([7, 8])
        #expect(try member.value("a") == "will's")
    }

    @Test("a confirmed change persists, and cannot be confirmed twice")
    func confirmed() throws {
        let member = Member.withChangeHistory()
        member.grant(7, ttl: 60)
        _ = member.confirmedCommit(7, .put(putRequest("a", "new")))
        #expect(member.will(7, nil).error == nil)
        #expect(member.will(7, nil).error == .willNotFound)
        member.revoke(7)
        #expect(try member.value("a") == "new")
        #expect(member.will(7, nil).error == .leaseNotFound)
        #expect(member.store.extensionState.wills.ended.map(\.outcome) == [.cancelled])
    }

    @Test("a confirmed commit that changes nothing needs no confirmation")
    func nothing() {
        let member = Member.withChangeHistory()
        member.grant(7, ttl: 60)
        #expect(member.confirmedCommit(7, .deleteRange(deleteRequest("none"))).error == nil)
        #expect(member.store.extensionState.wills.sorted.isEmpty)
    }

    @Test("a key can have only one unconfirmed change at a time")
    func conflicts() throws {
        let member = Member.withChangeHistory()
        member.grant(7, ttl: 60)
        member.grant(8, ttl: 60)
        _ = member.confirmedCommit(7, .put(putRequest("a", "1")))
        let refusal = EtcdError.unconfirmedChangeExists(key: [0x61], lease: 7)
        #expect(
            refusal.message.contains("kvctl confirm 0000000000000007 --revert"),
            "the lease ID is formatted as kvctl prints it")
        #expect(member.confirmedCommit(8, .put(putRequest("a", "2"))).error == refusal)
        #expect(
            member.confirmedCommit(7, .deleteRange(deleteRequest("A", end: "z"))).error == refusal)
        #expect(member.confirmedCommit(9, .put(putRequest("b", "2"))).error == .leaseNotFound)
        #expect(try member.value("a") == "1")
        member.revoke(7)
        #expect(member.confirmedCommit(8, .put(putRequest("a", "2"))).error == nil)
    }

    @Test("a lease cannot have more unconfirmed changes than one entry can revert")
    func limit() {
        var limits = StoreLimits()
        limits.unconfirmedChanges = 3
        let member = Member.withChangeHistory(limits)
        member.grant(7, ttl: 60)
        for key in ["a", "b"] {
            #expect(member.confirmedCommit(7, .put(putRequest(key, "1"))).error == nil)
        }
        #expect(
            member.confirmedCommit(7, .put(putRequest("c", "1")), .put(putRequest("d", "1"))).error
                == .tooManyChanges(limit: 3))
        #expect(member.confirmedCommit(7, .put(putRequest("c", "1"))).error == nil)
    }

    @Test("the previous values of a confirmed commit must fit into the quota") func room() {
        let member = Member.withChangeHistory(StoreLimits(quotaBytes: 10_000))
        member.grant(7, ttl: 60)
        member.put("a", String(repeating: "x", count: 6_000))
        #expect(member.confirmedCommit(7, .put(putRequest("a", ""))).error == .noSpace)
        #expect(member.confirmedCommit(7, .put(putRequest("b", ""))).error == nil)
    }

    @Test("a last will's transaction runs when its lease is revoked, and a failure is recorded")
    func transaction() throws {
        let member = Member.withChangeHistory()
        member.grant(7, ttl: 60)
        member.grant(8, ttl: 60)
        member.put("alive", "yes", lease: 7)
        let txn = txnRequest(
            [compare("owner", .version, .equal, .version(0))],
            then: [.put(putRequest("owner", "nobody"))])
        #expect(member.will(7, txn).error == nil)
        #expect(member.store.leaseBytes > 128, "the will is charged to the quota")
        #expect(
            member.will(8, txnRequest(then: [.put(putRequest("x", "", lease: 99))])).error == nil)
        member.revoke(7)
        member.revoke(8)
        #expect(try member.value("alive") == nil)
        #expect(try member.value("owner") == "nobody")
        #expect(try member.value("x") == nil)
        #expect(member.store.extensionState.wills.ended.map(\.outcome) == [.carriedOut, .failed])
        #expect(
            member.store.extensionState.wills.ended.last?.failure == EtcdError.leaseNotFound.message
        )
    }

    @Test("unconfirmed changes count towards the key limit of an expiry entry")
    func portions() {
        let member = Member.withChangeHistory()
        for lease in 1...4 as ClosedRange<Int64> {
            member.grant(lease, ttl: 60)
            for number in 0..<10 {
                _ = member.confirmedCommit(lease, .put(putRequest("\(lease)/\(number)", "1")))
            }
        }
        var workLimits = WorkLimits()
        workLimits.expiredKeys = 25
        #expect(member.store.expiryBatchCount([1, 2, 3, 4], within: workLimits) == 2)
    }

    @Test("revoking a lease or cancelling its will needs write permission for the will's keys")
    func rights() throws {
        let member = Member.withChangeHistory()
        member.grant(7, ttl: 60)
        member.grant(8, ttl: 60)
        member.enableAuth()
        member.addUser("alice", (.readWrite, "a", "b"))
        member.addUser("bob", (.readWrite, "b", "c"))
        let change = leaseTransaction(7, txnRequest(then: [.put(putRequest("a", "1"))]))
        #expect(member.apply(.confirmedCommit, change, by: "bob").error == .permissionDenied)
        // A user also cannot attach a confirmed commit to a lease that holds another user's keys.
        let put = encoded(putRequest("a", "0", lease: 8).encode)
        #expect(member.apply(.put, put, by: "alice").error == nil)
        let own = leaseTransaction(8, txnRequest(then: [.put(putRequest("b", "1"))]))
        #expect(member.apply(.confirmedCommit, own, by: "bob").error == .permissionDenied)
        #expect(member.apply(.confirmedCommit, change, by: "alice").error == nil)
        var request = LeaseRevokeRequest()
        request.id = 7
        let revoke = encoded(request.encode)
        #expect(member.apply(.leaseRevoke, revoke, by: "bob").error == .permissionDenied)
        #expect(member.apply(.will, leaseTransaction(7, nil), by: "bob").error == .permissionDenied)
        #expect(member.apply(.will, leaseTransaction(7, nil), by: "alice").error == nil)
    }
}
