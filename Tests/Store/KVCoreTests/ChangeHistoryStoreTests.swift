import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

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
        #expect(
            copy.store.extensionState.history.deletions
                == member.store.extensionState.history.deletions)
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
        #expect(member.store.extensionState.history.times.marks.count <= TimeMarks.limit)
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
    func correctedClock() {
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
        let times = member.store.extensionState.history.times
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
