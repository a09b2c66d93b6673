import Foundation
import KVClient
import Testing

@testable import kvctl

private func pair(
    _ value: String, _ revision: Int64, created: Int64, version: Int64
) -> Etcd.KeyValue {
    var pair = Etcd.KeyValue()
    (pair.key, pair.value) = (Data("k".utf8), Data(value.utf8))
    (pair.modRevision, pair.createRevision, pair.version) = (revision, created, version)
    return pair
}

private func change(
    _ pair: Etcd.KeyValue, after previous: Int64, before: Etcd.KeyValue? = nil
) -> Etcd.ChangeRecord {
    var change = Etcd.ChangeRecord()
    (change.kv, change.previousRevision) = (pair, previous)
    if let before { change.prevKv = before }
    return change
}

@Suite("Past values from the change history")
struct PastValueTests {
    /// The key's timeline: automatic writes at 10, 20, 40 and 80, manual writes at 30 and 50, a
    /// manual deletion at 60 and a manual re-creation at 70.
    private let program = pair("program", 20, created: 10, version: 2)
    private let first = pair("first", 30, created: 10, version: 3)
    private let second = pair("second", 50, created: 10, version: 5)
    private var changes: [Etcd.ChangeRecord] {
        [
            change(pair("anew", 70, created: 70, version: 1), after: 60),
            change(pair("", 60, created: 0, version: 0), after: 50),
            change(second, after: 40, before: pair("between", 40, created: 10, version: 4)),
            change(first, after: 20, before: program),
        ]
    }

    @Test(
        "the change history gives the value at each revision, or reports it as unknown",
        arguments: [
            (15, nil), (20, "program"), (29, "program"), (30, "first"), (39, "first"),
            (40, "between"),
            (49, "between"), (50, "second"), (59, "second"), (60, ""), (69, ""), (70, "anew"),
            (79, "anew"), (80, "now"), (99, "now"),
        ] as [(Int64, String?)])
    func values(revision: Int64, expected: String?) {
        let present = pair("now", 80, created: 70, version: 2)
        let found: String? =
            switch PastValue(at: revision, changes, present: present) {
            case .absent: ""
            case .value(let pair): String(decoding: pair.value, as: UTF8.self)
            case .unknown: nil
            }
        #expect(found == expected)
    }

    @Test("a value that the change history cannot determine is unknown")
    func unknown() {
        let present = pair("now", 80, created: 10, version: 9)
        #expect(PastValue(at: 50, [], present: present) == .unknown)
        #expect(PastValue(at: 80, [], present: present) == .value(present))
        // An automatic change deleted the key at an unknown revision.
        #expect(PastValue(at: 40, [change(first, after: 20)], present: nil) == .unknown)
        // The key may have been recreated several times since the manual deletion.
        let deletion = change(pair("", 30, created: 0, version: 0), after: 20)
        let anew = pair("now", 50, created: 50, version: 1)
        #expect(PastValue(at: 40, [deletion], present: anew) == .unknown)
        // The key did not exist before its manual creation.
        let made = change(pair("x", 30, created: 30, version: 1), after: 0)
        #expect(PastValue(at: 29, [made], present: nil) == .absent)
        // The replaced value has been evicted from the change history.
        let rest = change(pair("x", 50, created: 10, version: 3), after: 30)
        #expect(PastValue(at: 40, [rest], present: nil) == .unknown)
    }
}

@Suite("Point-in-time arguments")
struct PointInTimeTests {
    @Test("revisions, times and durations before now are parsed")
    func texts() throws {
        let now = try #require(TimeText.parse("2026-12-24 18:00:00", now: 0))
        func time(_ text: String) -> UInt64? { TimeText.parse(text, now: now) }
        #expect(PointInTime("1234", now: now) == .revision(1_234))
        #expect(PointInTime("10m", now: now) == .time(now - 600_000))
        #expect(PointInTime("1h30m ago", now: now) == .time(now - 5_400_000))
        #expect(PointInTime("2d", now: now) == .time(now - 172_800_000))
        #expect(PointInTime("17:59", now: now) == .time(now - 60_000))
        #expect(PointInTime("17:59:30", now: now) == .time(now - 30_000))
        #expect(
            PointInTime("18:01", now: now) == .time(now - 86_340_000),
            "a later time of day means yesterday")
        #expect(PointInTime("2026-12-24T18:00", now: now) == .time(now))
        #expect(time("2026-12-24T18:00:00Z") == 1_798_135_200_000)
        #expect(time("2026-12-24 19:00:00+01:00") == 1_798_135_200_000)
        #expect(time("2026-12-24") == now - 64_800_000)
        for wrong in [
            "", "0", "-5", "yesterday", "2026-13-01", "25:00", "10:5", "2026-12-24 18:00x",
            "2027-02-30 10:00", "2027-02-29", "2026-12-24 18", "26-12-24",
        ] {
            #expect(PointInTime(wrong, now: now) == nil, "\(wrong)")
        }
    }
}
