import FoundationEssentials
import KVClient
import KVCore

/// What one command has written under a prefix: one revision, or several if it wrote in batches.
package struct StoredChange: Equatable {
    /// Newest revision first, and each revision by key.
    let records: [Etcd.ChangeRecord]
    /// Nil for an application's write that the change history does not retain.
    let note: Etcd.ChangeNote?

    init(_ records: [Etcd.ChangeRecord], note: Etcd.ChangeNote?) {
        precondition(!records.isEmpty, "a change has at least one key")
        self.records = records
        self.note = note
    }

    package var revisions: ClosedRange<Int64> {
        records[records.count - 1].kv.modRevision...records[0].kv.modRevision
    }

    var isManual: Bool { note?.automatic == false }

    package var name: String { Self.name(of: revisions) }

    /// One record for each key, from its value before the change to that after it.
    var effects: [Etcd.ChangeRecord] {
        var byKey: [Data: Etcd.ChangeRecord] = Dictionary(minimumCapacity: records.count)
        for var record in records {
            let isCreation: Bool = record.kv.version == 1
            if let newer = byKey[record.kv.key] { record.kv = newer.kv }
            let isTransient: Bool = isCreation && record.kv.version == 0
            if isCreation { record.kv.version = 1 }
            byKey[record.kv.key] = isTransient ? nil : record
        }
        return byKey.sorted { $0.key.precedes($1.key) }.map(\.value)
    }

    func summary(_ console: any ChangeConsole) -> String {
        "\(name), \(note.map(console.describe) ?? "by an application")"
    }

    /// Such as `revision 7`.
    package static func name(of revisions: ClosedRange<Int64>) -> String {
        revisions.count == 1
            ? "revision \(revisions.upperBound)"
            : "revisions \(revisions.lowerBound) to \(revisions.upperBound)"
    }

    /// Says why the record of a revision is truncated.
    package static func truncation(of revision: Int64) -> String {
        "the change history records only the first \(StoreLimits().recordedChangesPerEntry) keys of "
            + "revision \(revision)"
    }
}

/// Equal for the revisions of one change.
enum ChangeKey: Hashable {
    /// An ID groups only one user's revisions, because clients choose it.
    case batches(user: Data, id: Int64, after: Int64)
    case revision(Int64)

    init(_ note: Etcd.ChangeNote?, at revision: Int64) {
        guard let note, note.identity.after > 0, note.identity.after < revision else {
            self = .revision(revision)
            return
        }
        self = .batches(
            user: Data(note.user.utf8), id: note.identity.id, after: note.identity.after)
    }

    init(_ record: Etcd.ChangeRecord) { self.init(record.note, at: record.kv.modRevision) }
}

extension Etcd.ChangeRecord {
    /// Nil for a deletion.
    package var newValue: Data? { kv.version > 0 ? kv.value : nil }
    /// Nil for a new key, and unless `knowsOldValue`.
    package var oldValue: Data? { hasPrevKv ? prevKv.value : nil }
    var knowsOldValue: Bool { hasPrevKv || kv.version == 1 }
    /// Whether it wrote the value that the key already had.
    var keptValue: Bool { hasPrevKv && oldValue == newValue }
}
