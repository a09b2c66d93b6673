import KVClient
import Testing

@testable import kvctl

@Suite("The choice of an undo without --revision")
struct UndoChoiceTests {
    struct Row {
        var undos: [UnfinishedUndo] = []
        var canaryStart: Int64 = 0
        let plain: UndoChoice.Outcome
        var resumed: UndoChoice.Outcome = .nothingToResume
        var staleMarkers: [Int64] = []
    }

    private static let old: StoredChange = change(at: 5)
    private static let latest: StoredChange = change(at: 9)

    private static func change(at revision: Int64) -> StoredChange {
        var record = Etcd.ChangeRecord()
        record.kv.modRevision = revision
        return StoredChange([record], note: nil)
    }

    private static func undo(
        _ evidence: UnfinishedUndo.Evidence = .marker, of change: StoredChange? = old,
        isLatest: Bool = false, left: Int = 0, isOwn: Bool = true
    ) -> UnfinishedUndo {
        UnfinishedUndo(
            change: change, marker: 1, evidence: evidence, isLatest: isLatest, remainingCount: left,
            hasSameScope: isOwn && change != nil)
    }

    static let rows: [Row] = [
        Row(plain: .revertLatest),
        Row(canaryStart: 8, plain: .revertLatest),
        Row(canaryStart: 10, plain: .canaryIsNewer),
        // The latest change is an undo.
        Row(undos: [undo(isLatest: true)], plain: .resume(old), resumed: .resume(old)),
        Row(
            undos: [undo(.history, isLatest: true, left: 2)], canaryStart: 10, plain: .resume(old),
            resumed: .resume(old)),
        Row(undos: [undo(of: nil, isLatest: true)], plain: .unreadable, resumed: .unreadable),
        // Other changes have followed it.
        Row(undos: [undo(left: 2)], plain: .overtaken(old, undo(left: 2)), resumed: .resume(old)),
        Row(undos: [undo()], plain: .revertLatest, resumed: .resume(old), staleMarkers: [1]),
        Row(undos: [undo(.history)], plain: .revertLatest, staleMarkers: [1]),
        Row(undos: [undo(isOwn: false)], plain: .revertLatest),
        Row(undos: [undo(of: nil)], plain: .revertLatest),
        Row(
            undos: [undo(of: nil), undo(left: 2)], plain: .overtaken(old, undo(left: 2)),
            resumed: .resume(old)),
    ]

    @Test(arguments: rows.indices)
    func choice(index: Int) {
        let row: Row = Self.rows[index]
        let facts = UndoFacts(latest: Self.latest, undos: row.undos, canaryStart: row.canaryStart)
        let plain = UndoChoice(facts, resumes: false)
        let resumed = UndoChoice(facts, resumes: true)
        #expect(plain.outcome == row.plain && plain.staleMarkers == row.staleMarkers)
        #expect(resumed.outcome == row.resumed && resumed.staleMarkers.isEmpty)
    }
}
