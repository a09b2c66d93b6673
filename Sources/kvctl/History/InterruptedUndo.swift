import EtcdWire
import FoundationEssentials
import KVClient

/// A change whose undo has begun and has not reported its result.
struct InterruptedUndo {
    /// How far back an undo looks for an interrupted one of another prefix.
    private static let maxCommands: Int = 20
    private static let maxRevisions: Int = 2_000

    let change: ManualChange
    /// The keys whose newest change is manual, and later than `change`.
    private let rewritten: Set<Data>

    /// Whether the undo may still write a key. A later command's result stays, even if it equals
    /// that of the change.
    func mayRevert(_ record: Etcd.ChangeRecord, now: Etcd.KeyValue?) -> Bool {
        !rewritten.contains(record.kv.key) && now?.value == record.newValue
    }

    /// - Parameter isExpected: whether to search the whole history.
    static func latest(
        in ranges: [KeyRange], isExpected: Bool, _ client: KVClient
    ) async throws(KVClientError) -> InterruptedUndo? {
        var log: ChangeLog = ChangeLog(client, ranges: ranges)
        var (asked, isManual): (Set<Int64>, [Data: Bool]) = ([], [:])
        for _ in 0..<(isExpected ? Int.max : maxRevisions) {
            var rest: ChangeLog = log
            guard isExpected || asked.count < maxCommands,
                let changes = try await log.nextRevision()
            else { break }
            let note: Etcd.ChangeNote = changes[0].note
            let marker: UndoMarker = UndoMarker(for: note, client)
            if !note.automatic, asked.insert(marker.lease).inserted, try await marker.isSet() {
                return try await ManualChange.latest(in: &rest) { $0.note.hasSameSource(as: note) }
                    .map {
                        InterruptedUndo(change: $0, rewritten: Set(isManual.filter(\.value).keys))
                    }
            }
            isManual.merge(changes.map { ($0.kv.key, !note.automatic) }) { newer, _ in newer }
        }
        return nil
    }
}
