import FoundationEssentials
import KVClient

/// Names the keys of an import that someone else has changed last, perhaps in an emergency.
enum OverwriteNotes {
    static func print(for plan: ImportPlan, _ client: KVClient, _ printer: Printer) async {
        do throws(KVClientError) {
            Output.note(lines: try await lines(for: plan, client, printer))
        } catch {
            // Servers other than Martlet have no change history.
            guard error.kind != .refused(.unimplemented) else { return }
            Output.note("kvctl: could not check who changed these keys last: \(error)")
        }
    }

    private static func lines(for plan: ImportPlan, _ client: KVClient, _ printer: Printer)
        async throws(KVClientError) -> [String]
    {
        let ranges: [KeyRange] =
            (plan.prefix.directoryKey.map { [.key($0)] } ?? []) + [.prefix(plan.prefix.bytes)]
        var log = ChangeLog(client, ranges: ranges, keysOnly: true)
        var missing: Set<Data> = Set(plan.changes.map { Data($0.key) })
        var newest: [Data: Etcd.ChangeRecord] = [:]
        while !missing.isEmpty, let records = try await log.nextRevision() {
            for record in records where missing.remove(record.kv.key) != nil {
                newest[record.kv.key] = record
            }
        }
        let caller: String? = try? client.userName()
        return plan.changes.compactMap { change in
            let key = Data(change.key)
            let start: String = "kvctl: note: \(printer.cell(key)) was last changed by"
            if let record = newest[key], isCurrent(record, for: change) {
                guard !record.note.user.isEmpty, record.note.user != caller else { return nil }
                return
                    "\(start) another user: revision \(record.kv.modRevision), \(printer.note(record.note))"
            }
            let revision: Int64 = change.storedRevision
            let wouldBeRecorded: Bool =
                revision >= max(log.oldestRevision, 1) && !log.truncatedRevisions.contains(revision)
            return wouldBeRecorded
                ? "\(start) another client, such as etcdctl: revision \(revision)" : nil
        }
    }

    /// Whether a record is that of the write which the import replaces.
    private static func isCurrent(_ record: Etcd.ChangeRecord, for change: ImportPlan.Change)
        -> Bool
    {
        change.kind == .new
            ? record.newValue == nil : record.kv.modRevision >= change.storedRevision
    }
}
