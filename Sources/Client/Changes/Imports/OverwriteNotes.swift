import FoundationEssentials
import KVClient

extension ChangeSession {
    /// Names the keys of an import that someone else has changed last, perhaps in an emergency.
    func noteOverwrites(
        by operations: [KeyOperation], under prefix: DirectoryPrefix, author: String?
    )
        async
    {
        do throws(KVClientError) {
            for line in try await overwrites(by: operations, under: prefix, author: author) {
                console.note(line)
            }
        } catch {
            // Servers other than Martlet have no change history.
            guard error.kind != .refused(.unimplemented) else { return }
            console.note("could not check who changed these keys last: \(error)")
        }
    }

    private func overwrites(
        by operations: [KeyOperation], under prefix: DirectoryPrefix, author: String?
    )
        async throws(KVClientError) -> [String]
    {
        let ranges: [KeyRange] =
            (prefix.directoryKey.map { [.key($0)] } ?? []) + [.prefix(prefix.bytes)]
        var log = ChangeLog(store, ranges: ranges, keysOnly: true)
        var origins: [Data: Origin] = Dictionary(minimumCapacity: operations.count)
        for operation in operations {
            origins[operation.key] = Origin(revision: operation.storedRevision ?? 0)
        }
        var missing: Set<Data> = Set(origins.keys)
        while !missing.isEmpty, let records = try await log.nextRevision() {
            for record in records where missing.contains(record.kv.key) {
                if origins[record.kv.key]?.consider(record) == true {
                    missing.remove(record.kv.key)
                }
            }
        }
        return operations.map(\.key).compactMap { key in
            var start: String { "note: \(key.quoted) was last changed by" }
            if let record = origins[key]?.record {
                guard !record.note.user.isEmpty, record.note.user != author else { return nil }
                return
                    "\(start) another user: revision \(record.kv.modRevision), \(console.describe(record.note))"
            }
            let revision: Int64 = origins[key]?.revision ?? 0
            let wouldBeRecorded: Bool =
                revision >= max(log.oldestRevision, 1) && !log.truncatedRevisions.contains(revision)
            return wouldBeRecorded
                ? "\(start) another client, such as etcdctl: revision \(revision)" : nil
        }
    }

    /// The write that an import replaces. A change that its own author has undone does not count:
    /// a failed deployment restores an emergency fix, and the next one overwrites it again.
    private struct Origin {
        /// 0 for a deletion.
        var revision: Int64
        var record: Etcd.ChangeRecord?

        /// Takes the key's records, newest first. Returns whether the search is over.
        mutating func consider(_ older: Etcd.ChangeRecord) -> Bool {
            guard let undo = record else {
                guard Self.isWrite(older, at: revision) else { return true }
                record = older
                return older.note.identity.reverts == 0
            }
            guard Self.isWrite(older, at: Self.revision(before: undo)),
                older.kv.modRevision <= undo.note.identity.reverts,
                older.note.user == undo.note.user
            else { return true }
            self = Origin(revision: Self.revision(before: older))
            return false
        }

        private static func revision(before record: Etcd.ChangeRecord) -> Int64 {
            record.kv.version == 1 ? 0 : record.previousRevision
        }

        private static func isWrite(_ record: Etcd.ChangeRecord, at revision: Int64) -> Bool {
            revision == 0 ? record.newValue == nil : record.kv.modRevision >= revision
        }
    }
}
