import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

extension Member {
    /// Returns a member at the cluster version that supports purges.
    static func withPurgeSupport() -> Member {
        let member = Member()
        let rules = ClusterVersionRecord(
            clusterVersion: ClusterVersionRecord.versionWithPurgeAndDocumentRules,
            quotaBytes: StoreLimits().quotaBytes)
        member.apply(.clusterVersion, rules.encode())
        return member
    }

    /// Every page, as `key@revision`, and the keys of the cursors between them.
    fileprivate func pages(
        _ ranges: [(String, String)] = [], by user: String? = nil,
        limits: ChangePage.Limits = ChangePage.Limits()
    ) throws -> (changes: [String], cursors: [String]) {
        var request = ChangesRequest()
        request.ranges = ranges.map { .init(key: $0.raw, rangeEnd: $1.raw) }
        var (changes, cursors) = ([String](), [String]())
        while true {
            let page = try store.changePage(request, by: user.map(principal), limits: limits)
            changes += page.items.map { "\(text($0.change.key))@\($0.change.numbers.modRevision)" }
            guard let next = page.next else { return (changes, cursors) }
            (request.revision, request.fromKey) = next
            cursors.append(text(next.key))
            try #require(cursors.count < 10_000, "paging makes no progress")
        }
    }
}

private func text(_ bytes: some Collection<UInt8>) -> String {
    String(decoding: bytes, as: UTF8.self)
}

@Suite("Change history by revision")
struct ChangePageTests {
    private static let keys = [
        "a", "a\0", "a/1", "a/2", "b/1", "b/secret", "c", "martlet/rollouts/to/b/",
        "martlet/rollouts/values/a/1", "martlet/rollouts/values/b/secret", "z",
    ]

    /// Manual transactions over varying keys, with varying gaps between their revisions.
    private func filled() -> Member {
        let member = Member.withPurgeSupport()
        for round in 1...40 {
            let puts = Self.keys.enumerated().filter { (round * 7919) >> $0.offset & 1 == 1 }
                .map { RequestOperation.put(putRequest($0.element, "\(round)")) }
            member.applyRequest(.txn, encoded(txnRequest(then: puts).encode), because: "")
            for _ in 0..<(round * round) % 37 { member.put("application", "") }
        }
        return member
    }

    /// Builds the expected list from the history query by key.
    private func expected(_ member: Member, where isWanted: (String) -> Bool) throws -> [String] {
        try member.changeRecords("\0", end: "\0").filter { isWanted(text($0.key)) }
            .sorted { $0.numbers.modRevision > $1.numbers.modRevision }
            .map { "\(text($0.key))@\($0.numbers.modRevision)" }
    }

    @Test(
        "pages of any size list each change once, newest first",
        arguments: [
            ChangePage.Limits(), .init(changes: 1), .init(changes: 7), .init(bytes: 1),
            .init(searches: 1), .init(searches: 5),
        ])
    func paging(limits: ChangePage.Limits) throws {
        let member = filled()
        let all = try expected(member) { _ in true }
        #expect(all.count > 150)
        #expect(try member.pages(limits: limits).changes == all)
        #expect(
            try member.pages([("z", ""), ("a", ""), ("b/", "b0")], limits: limits).changes
                == expected(member) { $0 == "a" || $0 == "z" || $0.hasPrefix("b/") })
    }

    @Test("neither changes nor cursors name a key that the user may not read", arguments: 1...4)
    func permissions(searches: Int) throws {
        let member = filled()
        let readable = ["a/1", "a/2", "z", "martlet/rollouts/to/b/", "martlet/rollouts/values/a/1"]
        let wanted = try expected(member, where: readable.contains)
        member.enableAuth()
        member.addUser(
            "alice", (.read, "a/", "a0"), (.write, "b/", "b0"), (.readWrite, "z", ""),
            (.read, "martlet/rollouts/", "martlet/rollouts0"))
        member.addUser("nobody")
        let (changes, cursors) = try member.pages(by: "alice", limits: .init(searches: searches))
        #expect(changes == wanted)
        #expect(!cursors.isEmpty && !cursors.contains { $0.contains("secret") || $0 == "c" })
        #expect(try member.pages([("b/", "b0")], by: "alice").changes.isEmpty)
        #expect(try member.pages(by: "nobody").changes.isEmpty)
        #expect(throws: EtcdError.userNameEmpty) { try member.pages() }
    }

    @Test("a revision with many unwanted keys costs a few searches")
    func seeks() throws {
        let member = Member.withPurgeSupport()
        member.put("mine", "1", because: "")
        for number in 0..<500 { member.put("other/\(number)", "") }
        member.applyRequest(
            .deleteRange, encoded(deleteRequest("other/", end: "other0").encode), because: "")
        let (changes, cursors) = try member.pages([("mine", "")], limits: .init(searches: 30))
        #expect(changes == ["mine@2"] && cursors.isEmpty)
    }

    @Test("each change has the value that it replaced, and is marked if it was automatic")
    func replaced() throws {
        let member = Member.withPurgeSupport()
        member.put("martlet/history/k", "50")
        member.put("k", "one", because: "")
        member.put("k", "two")
        member.applyRequest(.deleteRange, encoded(deleteRequest("k").encode), because: "")
        member.put("k", "three", because: "")
        let copy = Member(try decodeSnapshot(member.snapshot(), pieces: 100))
        var request = ChangesRequest()
        request.ranges = [.init(key: "k".raw, rangeEnd: [])]
        let items = try copy.store.changePage(request, by: nil).items
        #expect(items.map { $0.replaced.map { text($0.value) } } == [nil, "two", "one", nil])
        #expect(items.map(\.change.note.isAutomatic) == [false, false, true, false])
        request.ranges = Array(repeating: request.ranges[0], count: 17)
        #expect(throws: EtcdError.tooManyRanges(limit: 16)) {
            try copy.store.changePage(request, by: nil)
        }
    }

    @Test("earlier cluster versions do not mark automatic changes")
    func unmarked() throws {
        let member = Member.withChangeHistory()
        member.put("martlet/history/k", "50")
        member.put("k", "one")
        #expect(try member.changeRecords("k").map(\.note.isAutomatic) == [false])
    }

    @Test("the predicted effects of a last will match those of revoking its lease")
    func effects() throws {
        let member = Member.withPurgeSupport()
        member.grant(7, ttl: 60)
        for key in ["changed", "deleted", "overtaken"] { member.put(key, "old") }
        _ = member.confirmedCommit(
            7, .put(putRequest("changed", "new")), .deleteRange(deleteRequest("deleted")),
            .put(putRequest("created", "new")), .put(putRequest("overtaken", "new")))
        member.put("overtaken", "newer")
        _ = member.will(7, txnRequest(then: [.deleteRange(deleteRequest("x/", end: "x0"))]))
        let will = try #require(member.store.extensionState.wills[7])
        #expect(
            member.store.effects(of: will, lease: 7) == [
                WillEffect(kind: .change, key: "changed".raw),
                WillEffect(kind: .create, key: "deleted".raw),
                WillEffect(kind: .delete, key: "created".raw),
                WillEffect(kind: .delete, key: "x/".raw, rangeEnd: "x0".raw, isConditional: true),
            ])
        var revoke = LeaseRevokeRequest()
        revoke.id = 7
        member.applyRequest(.leaseRevoke, encoded(revoke.encode))
        #expect(
            try ["changed", "deleted", "created", "overtaken"].map(member.value)
                == ["old", "old", nil, "newer"])
    }
}
