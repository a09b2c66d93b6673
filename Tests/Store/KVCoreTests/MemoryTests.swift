import ByteCoding
import EtcdWire
import TestSupport
import Testing

@testable import KVCore

/// Encodes the request of a confirmed commit or a last will.
func leaseTransaction(_ lease: Int64, _ txn: TxnRequest?) -> [UInt8] {
    var body: [UInt8] = []
    WireWriter.appendInt64(1, lease, to: &body)
    if let txn {
        var bytes: [UInt8] = []
        txn.encode(into: &bytes)
        WireWriter.appendPresentBytes(2, bytes[...], to: &body)
    }
    return body
}

extension Member {
    /// Returns a member at the cluster version that supports the change history.
    static func withChangeHistory(_ limits: StoreLimits = StoreLimits()) -> Member {
        let member = Member(limits: limits)
        let rules = ClusterVersionRecord(
            clusterVersion: ClusterVersionRecord.versionWithChangeHistory,
            quotaBytes: limits.quotaBytes)
        member.apply(.clusterVersion, rules.encode())
        return member
    }

    /// Applies a client's request with a timestamp. A reason makes it a manual change.
    @discardableResult
    func applyRequest(
        _ kind: EntryKind, _ body: [UInt8], at time: UInt64 = 1, because reason: String? = nil
    ) -> ApplyResult {
        let extras = EntryExtras(
            reason: reason.map { Array($0.utf8) }, address: Array("10.0.0.1".utf8))
        return apply(
            Envelope.encode(
                kind: kind, origin: Origin(member: 1, boot: 1, sequence: index + 1), time: time,
                extras: extras.encode()[...], body: body[...]))
    }

    @discardableResult
    func put(_ key: String, _ value: String, at time: UInt64 = 1, because reason: String)
        -> ApplyResult
    {
        applyRequest(.put, encoded(putRequest(key, value).encode), at: time, because: reason)
    }

    func confirmedCommit(_ lease: Int64, _ operations: RequestOperation...) -> ApplyResult {
        applyRequest(
            .confirmedCommit, leaseTransaction(lease, txnRequest(then: operations)), because: "try")
    }

    func will(_ lease: Int64, _ txn: TxnRequest?) -> ApplyResult {
        applyRequest(.will, leaseTransaction(lease, txn))
    }

    func changeRecords(_ key: String, end: String = "") throws -> [ChangeRecord] {
        var request = HistoryRequest()
        (request.key, request.rangeEnd) = (key.raw, end.raw)
        return try store.changeRecords(request, limit: .max, maximumBytes: .max).changes
    }

    func value(_ key: String) throws -> String? {
        try range(rangeRequest(key)).first?.value
    }
}

private func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

@Suite("Change history")
struct ChangeHistoryStoreTests {
    @Test("a manual change keeps its author, time, reason and previous value across compaction")
    func outlivesCompaction() throws {
        let member = Member.withChangeHistory()
        member.put("a", "program")
        member.put("a", "one", at: 10, because: "first")
        member.put("a", "two", at: 20, because: "")
        member.put("a", "program again")
        member.applyRequest(
            .deleteRange, encoded(deleteRequest("a").encode), at: 30, because: "gone")
        member.put("b", "x", because: "other")
        member.compact(member.store.revision)
        while member.store.compactStep(budget: 100) != .finished {}
        let records = try member.changeRecords("a")
        #expect(records.map(\.numbers.modRevision) == [6, 4, 3])
        #expect(records.map { text($0.value) } == ["", "two", "one"])
        #expect(records.map(\.isDeletion) == [true, false, false])
        #expect(records.map { text($0.note.reason) } == ["gone", "", "first"])
        #expect(records.map(\.note.time) == [30, 20, 10])
        #expect(records.map(\.previousRevision) == [5, 3, 2])
        #expect(
            records.map { $0.before.map { text([UInt8]($0.value)) } } == [
                "program again", nil, "program",
            ])
        #expect(text(records[0].note.address) == "10.0.0.1")
        #expect(try member.changeRecords("a", end: "c").count == 4)
    }

    @Test("automatic changes are retained under prefixes with a retention setting")
    func prefixes() throws {
        let member = Member.withChangeHistory()
        member.put("p/1", "a")
        member.put("martlet/history/p/", "50")
        for value in 1...60 { member.put("p/1", "\(value)") }
        member.put("q", "1")
        #expect(try member.changeRecords("p/1").count == 50, "the same limit as for manual changes")
        #expect(try member.changeRecords("q").isEmpty)
        member.put("martlet/history/p/", "55")
        for value in 1...60 { member.put("p/1", "\(value)") }
        #expect(try member.changeRecords("p/1").count == 55)
        member.delete("martlet/history/p/")
        member.put("p/1", "last")
        #expect(try member.changeRecords("p/1").first.map { text($0.value) } == "60")
    }

    @Test("each page continues where the previous one ended")
    func pages() throws {
        let member = Member.withChangeHistory()
        for number in 0..<30 { member.put("k\(number % 3)", "\(number)", because: "") }
        var request = HistoryRequest()
        (request.key, request.rangeEnd) = ("k".raw, "l".raw)
        var seen: [Int64] = []
        while true {
            let (changes, more) = try member.store.changeRecords(
                request, limit: 4, maximumBytes: .max)
            seen += changes.map(\.numbers.modRevision)
            guard more, let last = changes.last else { break }
            (request.key, request.beforeRevision) = (last.key[...], last.numbers.modRevision)
        }
        #expect(seen.count == 30)
        #expect(seen == (try member.changeRecords("k", end: "l").map(\.numbers.modRevision)))
        #expect(Set(seen).count == 30)
    }

    @Test("the history uses at most a tenth of the quota, and evicts the oldest changes first")
    func share() throws {
        let member = Member.withChangeHistory(StoreLimits(quotaBytes: 100_000))
        for number in 0..<200 {
            member.put("k", String(repeating: "x", count: 500), because: "\(number)")
            member.compact(member.store.revision)
        }
        #expect(member.store.changeHistoryBytes <= 10_000)
        #expect(member.store.changeHistoryBytes > 9_000)
        let records = try member.changeRecords("k")
        #expect(records.first.map { text($0.note.reason) } == "199")
        #expect(member.store.changeHistoryStart == records.last!.numbers.modRevision)
    }

    @Test("expiry by age removes all changes up to a revision")
    func age() throws {
        let member = Member.withChangeHistory()
        for time in 1...5 { member.put("k", "\(time)", at: UInt64(time) * 10, because: "") }
        func outdated(_ time: UInt64, atOnce: UInt64 = .max) -> Int64? {
            member.store.expiredRevision(before: time, now: .max, atOnce: atOnce)
        }
        let revision = try #require(outdated(30))
        #expect(revision == 4)
        #expect(outdated(9) == nil)
        #expect(outdated(1_000) == 6)
        #expect(outdated(1_000, atOnce: 10) == 3)
        #expect(outdated(1_000, atOnce: 0) == 2, "it covers at least one revision")
        var body: [UInt8] = []
        body.append(littleEndian: revision)
        member.apply(.historyExpiry, body)
        #expect(try member.changeRecords("k").map(\.note.time) == [50, 40])
        #expect(member.store.changeHistoryStart == 5)
    }

    @Test("a very large change does not evict the earlier history")
    func largeDeletion() throws {
        var limits = StoreLimits(quotaBytes: 100_000)
        limits.recordedChangesPerEntry = 20
        let member = Member.withChangeHistory(limits)
        member.put("mine", "old", because: "first")
        member.put("mine", "new", because: "second")
        for number in 0..<30 {
            member.put("k\(number)", String(repeating: "x", count: 1_000))
        }
        let deletion = encoded(deleteRequest("k", end: "l").encode)
        member.applyRequest(.deleteRange, deletion, because: "all of it")
        #expect(try member.value("k7") == nil)
        #expect(try member.changeRecords("mine").map { text($0.value) } == ["new", "old"])
        let records = try member.changeRecords("k", end: "l")
        #expect(records.count == 20)
        #expect(records.allSatisfy { $0.isDeletion && $0.before == nil && $0.previousRevision > 0 })
    }

    @Test("a key deleted before the last compaction is not recorded as never having existed")
    func forgottenPast() throws {
        let member = Member.withChangeHistory()
        member.put("k", "1")
        member.delete("k")
        member.put("new", "1", because: "")
        member.compact(member.store.revision)
        member.put("k", "2", because: "")
        #expect(try member.changeRecords("new").map(\.previousRevision) == [0])
        #expect(
            try member.changeRecords("k").map(\.previousRevision) == [3],
            "the revision of its deletion")
        // An automatic put and deletion after a recorded deletion must not be overlooked either.
        member.applyRequest(.deleteRange, encoded(deleteRequest("k").encode), because: "")
        member.put("k", "3")
        member.delete("k")
        member.compact(member.store.revision)
        member.put("k", "4", because: "")
        #expect(try member.changeRecords("k").first?.previousRevision == 8)
    }

    @Test("after a compaction, a key is recorded as new unless its prefix had unrecorded deletions")
    func newKeys() throws {
        let member = Member.withChangeHistory()
        member.put("busy/1", "")
        member.delete("busy/1")
        member.put("busy/1", "")
        member.compact(member.store.revision)
        member.put("busy/2", "", because: "")
        member.put("calm/1", "", because: "")
        #expect(try member.changeRecords("busy/2").map(\.previousRevision) == [3])
        #expect(try member.changeRecords("calm/1").map(\.previousRevision) == [0])
        // A manual deletion has its own record, so it does not affect the prefix.
        member.applyRequest(.deleteRange, encoded(deleteRequest("calm/1").encode), because: "")
        member.compact(member.store.revision)
        member.put("calm/2", "", because: "")
        #expect(try member.changeRecords("calm/2").map(\.previousRevision) == [0])
        let copy = Member(try decodeSnapshot(member.snapshot(), pieces: 100))
        #expect(copy.store.extensionState.deletions == member.store.extensionState.deletions)
    }

    @Test("a removed record passes its value to the key's next record")
    func takenOver() throws {
        var limits = StoreLimits()
        limits.retainedVersions = 2
        let member = Member.withChangeHistory(limits)
        member.put("k", "old", because: "")
        member.put("other", "x", because: "")
        member.put("k", "new", because: "")
        var body: [UInt8] = []
        body.append(littleEndian: Int64(3))
        member.apply(.historyExpiry, body)
        let change = try #require(try member.changeRecords("k").first)
        #expect(try member.changeRecords("k").count == 1)
        #expect(change.before.map { text([UInt8]($0.value)) } == "old")
        #expect(change.before?.numbers.modRevision == 2)
        #expect(text(change.value) == "new")
        for value in ["3", "4"] { member.put("k", value, because: "") }
        #expect(
            try member.changeRecords("k").map { $0.before.map { text([UInt8]($0.value)) } } == [
                nil, "new",
            ])
        let copy = Member(try decodeSnapshot(member.snapshot(), pieces: 100))
        #expect(copy.store.changeHistoryBytes == member.store.changeHistoryBytes)
    }

    @Test("times map to revisions: recent ones to the second, older ones less precisely")
    func times() throws {
        let member = Member.withChangeHistory()
        func revision(at time: UInt64) -> Int64 { member.store.revision(at: time, now: .max) }
        #expect(revision(at: 5) == 1, "nothing has changed yet")
        for second in 10..<10_000 as Range<UInt64> {
            member.applyRequest(.put, encoded(putRequest("k", "").encode), at: second * 1_000)
            // This change is too close to the previous one to get its own time mark.
            if second == 10 {
                member.applyRequest(.put, encoded(putRequest("k", "").encode), at: 10_400)
            }
            if second == 11 { #expect(revision(at: 10_500) == 3) }
        }
        #expect(revision(at: 9_999) == 1, "the time before the first change")
        #expect(revision(at: 99_999_000) == member.store.revision)
        for second in [20, 5_000, 9_000, 9_998] as [UInt64] {
            let exact = Int64(second) - 7
            let found = revision(at: second * 1_000)
            let error = Int64(10_000 - second) / 128
            #expect((exact...exact + error).contains(found), "\(second): \(found)")
        }
        #expect(member.store.extensionState.times.marks.count <= TimeMarks.limit)
    }

    @Test("a temporarily wrong clock does not affect lookups of other times", arguments: [-1, 1])
    func wrongClock(direction: Int64) throws {
        let member = Member.withChangeHistory()
        let day: Int64 = 86_400
        let start = 10 * day
        var revisions: [Int64: Int64] = [:]
        for second in stride(from: 0, to: 3_000 as Int64, by: 5) {
            let isWrong = (1_000..<1_100).contains(second)
            let time = start + second + (isWrong ? direction * day : 0)
            member.put("k", "", at: UInt64(time * 1_000), because: "")
            revisions[second] = member.store.revision
        }
        for second in [500, 990, 1_200, 2_000, 2_995] as [Int64] {
            let found = member.store.revision(
                at: UInt64((start + second) * 1_000), now: UInt64((start + 3_000) * 1_000))
            #expect(found == revisions[second], "\(second)")
        }
        // The wrong timestamps do not prevent changes from expiring either.
        let end = UInt64((start + 2 * day) * 1_000)
        #expect(
            member.store.expiredRevision(before: end, now: end, atOnce: .max)
                == member.store.revision)
    }

    @Test("timestamps of a clock that ran ahead for long are ignored once it is corrected")
    func mendedClock() {
        let member = Member.withChangeHistory()
        let day: UInt64 = 86_400
        for second in stride(from: 10 * day, to: 10 * day + 4_000, by: 5) {
            let isWrong = second < 10 * day + 3_900
            member.put("k", "", at: (second + (isWrong ? day : 0)) * 1_000, because: "")
        }
        let now = 10 * day + 4_000
        let found = member.store.revision(at: (now - 52) * 1_000, now: now * 1_000)
        #expect(found == member.store.revision - 10)
    }

    @Test(
        "a wrong clock makes the times around it ambiguous",
        arguments: [
            // Each case has the timestamps of changes, ambiguous times and unambiguous times, in
            // minutes.
            ([10, 20, 30], [], [5, 15, 35]),
            ([10, 20, 900, 901, 50, 60], [25, 45], [15, 55]),
            ([10, 20, 1, 2, 50, 60, 70], [15, 25, 45], [55, 75]),
            ([10, 20, 30, 1, 50], [35], [15, 25, 55]),
            ([10, 20, 900], [25, 99], [15]),
            ([900, 901], [5, 99], []),
            ([5, 10, 40, 50, 20, 22, 24, 60, 70], [15, 21, 23, 45], [7, 65]),
        ] as [([UInt64], [UInt64], [UInt64])])
    func ambiguousTimes(stamps: [UInt64], ambiguous: [UInt64], certain: [UInt64]) {
        let minute: UInt64 = 60_000
        let member = Member.withChangeHistory()
        for stamp in stamps { member.put("k", "", at: stamp * minute, because: "") }
        let times = member.store.extensionState.times
        let found = (ambiguous + certain).filter {
            times.isAmbiguous(at: $0 * minute, now: 100 * minute)
        }
        #expect(found == ambiguous)
    }

    @Test(
        "record keys preserve the order of keys with zero bytes",
        arguments: 1...3 as ClosedRange<UInt64>)
    func places(seed: UInt64) {
        var random = Seeded(seed: seed)
        func key() -> [UInt8] {
            (0..<random.below(5)).map { _ in [0, 1, 254, 255][random.below(4)] }
        }
        for _ in 0..<3_000 {
            let (first, second) = (key(), key())
            let (one, other) = (Int64(random.below(300)), Int64(random.below(300)))
            let places = [(first, one), (second, other)].map { key, revision in
                key.withUnsafeBytes { ChangeRecordKey.of($0, at: revision) }
            }
            #expect(places[0].withUnsafeBytes(ChangeRecordKey.key) == first)
            let expected =
                first == second ? one > other : first.lexicographicallyPrecedes(second)
            #expect(places[0].lexicographicallyPrecedes(places[1]) == expected)
            let range = ChangeRecordKey.range(KeyRange(key: first[...], rangeEnd: second[...]))
            if !second.isEmpty, second != [0], first.lexicographicallyPrecedes(second) {
                #expect(places[0].withUnsafeBytes(range.contains))
                #expect(!places[1].withUnsafeBytes(range.contains))
            }
        }
    }

    @Test("an older cluster version records no history and rejects confirmed commits and wills")
    func gate() throws {
        let member = Member()
        member.put("a", "1", because: "early")
        #expect(try member.changeRecords("a").isEmpty)
        #expect(member.confirmedCommit(1, .put(putRequest("a", "2"))).error == .notCapable)
        #expect(member.will(1, nil).error == .notCapable)
    }
}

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

@Suite("Validation rule revisions in apply")
struct RuleRevisionTests {
    @Test(
        "from cluster version 6, a changed rule of a shorter prefix also rejects a put",
        arguments: [UInt32(5), 6])
    func shorterPrefix(version: UInt32) {
        let member = Member()
        member.apply(
            .clusterVersion,
            ClusterVersionRecord(clusterVersion: version, quotaBytes: 1 << 20).encode())
        member.put("martlet/rules/p/a", "exact json")
        let extras = EntryExtras(ruleRevision: member.store.revision).encode()
        member.put("martlet/rules/p/", "integer")
        let result = member.apply(
            Envelope.encode(
                kind: .put, origin: Origin(member: 1, boot: 1, sequence: 99), time: 1,
                extras: extras[...], body: encoded(putRequest("p/ab", "v").encode)[...]))
        #expect(result.error?.code == (version == 6 ? .aborted : nil))
        #expect(member.store.storedValidationRules().allowsExtendedRules == (version == 6))
    }

    @Test("a put is rejected only if its key's rule is newer than the rules it was checked against")
    func fence() throws {
        let member = Member.withChangeHistory()
        member.put("martlet/rules/p/", "{}")
        let rule = member.store.revision
        func put(_ key: String, checked: Int64) -> EtcdError? {
            let extras = EntryExtras(ruleRevision: checked).encode()
            return member.apply(
                Envelope.encode(
                    kind: .put, origin: Origin(member: 1, boot: 1, sequence: 99), time: 1,
                    extras: extras[...], body: encoded(putRequest(key, "v").encode)[...])
            ).error
        }
        #expect(put("p/a", checked: 0)?.code == .aborted)
        #expect(put("p/a", checked: rule) == nil)
        #expect(put("q", checked: 0) == nil)
        member.grant(7, ttl: 60)
        #expect(
            member.will(7, txnRequest(then: [.put(putRequest("p/a", "v"))])).error?.code == .aborted
        )
        member.put("martlet/rules/p/", "{\"x\":1}")
        #expect(put("p/a", checked: rule)?.code == .aborted)
        #expect(put("p/a", checked: member.store.revision) == nil)
        member.put("martlet/rules/p/a", "json")
        let known = member.store.revision
        // After this deletion the shorter prefix's rule applies, which the value was not checked
        // against.
        member.delete("martlet/rules/p/a")
        #expect(put("p/a", checked: known)?.code == .aborted)
        let rules = member.store.storedValidationRules()
        #expect(put("p/a", checked: rules.revision) == nil)
        let copy = try decodeSnapshot(member.snapshot(), pieces: 1_000)
        #expect(copy.storedValidationRules().revision == rules.revision)
        member.delete("martlet/rules/p/")
        #expect(put("p/a", checked: 0) == nil)
    }
}
