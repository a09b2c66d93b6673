import FoundationEssentials
import KVClient
import MartletSettings
import enum KVCore.RetainedVersions

/// Reads the part of a change that lies in a subtree, from the change history and, for what that
/// lacks, from the revision history.
struct ChangeReader {
    let session: ChangeSession
    let subtree: Subtree
    /// Whether to search all of the subtree's history for what is left of a compacted write.
    var acceptsRemains: Bool = true

    var store: any KeyStore { session.store }

    /// The latest manual change that has altered a value; nil if there is none.
    func latestChange() async throws -> StoredChange? {
        var log = ChangeLog(store, ranges: subtree.ranges)
        var revision: Int64 = 0
        while revision == 0, let records = try await log.nextRevision() {
            if records[0].note.automatic || records.allSatisfy(\.keptValue) { continue }
            revision = records[0].kv.modRevision
        }
        // A truncated record may omit all keys of this subtree.
        for truncated in log.truncatedRevisions.reversed() where truncated > revision {
            guard try await store.changeNote(at: truncated)?.automatic != true else { continue }
            if let hidden = try await change(containing: truncated) { return hidden }
        }
        return revision > 0 ? try await change(containing: revision) : nil
    }

    /// Returns nil if the change has no key there that the caller may read.
    func change(containing revision: Int64) async throws -> StoredChange? {
        let note: Etcd.ChangeNote? = try await store.changeNote(at: revision)
        let records: [Etcd.ChangeRecord]
        if let note, !note.automatic {
            records = try await manualRecords(of: batches(of: note, around: revision))
        } else if let events = try await events(at: revision) {
            records = events
        } else {
            records = acceptsRemains ? try await remains(ofCompacted: revision) : []
        }
        return records.isEmpty ? nil : StoredChange(records, note: note)
    }

    /// Nil also if the histories have lost a part of it.
    func knownChange(containing revision: Int64) async throws -> StoredChange? {
        do {
            return try await change(containing: revision)
        } catch is ChangeError {
            return nil
        }
    }

    /// How the keys differ from their state after a change, if they do.
    func difference(after change: StoredChange) async throws(KVClientError) -> RangeDifference? {
        var found: RangeDifference?
        for range in try await HistoryReader.readable(subtree.ranges, in: store).0
        where found != .newerKey {
            found =
                try await store.difference(of: range, from: change.revisions.upperBound) ?? found
        }
        return found
    }

    /// The change history silently omits the keys that the caller may not read.
    func mayReadSubtree() async throws -> Bool {
        for range in subtree.ranges {
            var request: Etcd.RangeRequest = .keys(range)
            request.countOnly = true
            if try await ifPermitted({ try await store.range(request) }) != nil { return true }
        }
        return false
    }

    /// Each key's newest record, without values, if it is manual and later than a change.
    func rewrites(after change: StoredChange) async throws(KVClientError) -> [Data: Etcd.KeyValue] {
        var log = ChangeLog(store, ranges: subtree.ranges, keysOnly: true)
        var newest: [Data: Etcd.ChangeRecord] = [:]
        while let records = try await log.nextRevision(),
            records[0].kv.modRevision > change.revisions.upperBound
        {
            newest.merge(records.map { ($0.kv.key, $0) }) { newer, _ in newer }
        }
        return newest.filter { !$0.value.note.automatic }.mapValues(\.kv)
    }

    /// The keys with so many later versions that the change history may have discarded their part
    /// of a change.
    func busyKeys(since change: StoredChange) async throws(KVClientError) -> [Data] {
        var log = ChangeLog(store, ranges: subtree.ranges, keysOnly: true)
        var counts: [Data: Int] = [:]
        while let records = try await log.nextRevision(),
            records[0].kv.modRevision > change.revisions.lowerBound
        {
            for record in records { counts[record.kv.key, default: 0] += 1 }
        }
        for record in change.records { counts[record.kv.key] = nil }
        return counts.filter { $0.value >= RetainedVersions.allowed.lowerBound }.keys
            .sorted { $0.precedes($1) }
    }

    // MARK: - The change history

    private func batches(of note: Etcd.ChangeNote, around revision: Int64) async throws
        -> Set<Int64>
    {
        let wanted = ChangeKey(note, at: revision)
        guard case .batches(_, _, let after) = wanted else { return [revision] }
        var log = ChangeLog(store, ranges: subtree.ranges, keysOnly: true)
        var found: Set<Int64> = [revision]
        while let record = try await log.nextRevision()?.first, record.kv.modRevision > after {
            guard ChangeKey(record) == wanted else { continue }
            // Two undos of one change can have one identity. Each ends with its last batch.
            if record.note.identity.finished {
                if record.kv.modRevision < revision { break }
                found = [revision]
            }
            found.insert(record.kv.modRevision)
        }
        // An undo's bound is the change that it reverts, which expires first.
        guard log.oldestRevision <= after + 1 || note.identity.reverts > 0 else {
            throw ChangeError(
                "that change was written in batches, and the change history may have discarded the "
                    + "first ones, so nothing was reverted; see \(comparison(since: after))")
        }
        return found
    }

    private func manualRecords(of revisions: Set<Int64>) async throws -> [Etcd.ChangeRecord] {
        let newestFirst: [Int64] = revisions.sorted(by: >)
        var log = ChangeLog(store, ranges: subtree.ranges, from: newestFirst[0])
        var next: [Etcd.ChangeRecord]? = try await log.nextRevision()
        var all: [Etcd.ChangeRecord] = []
        for revision in newestFirst {
            while let first = next?.first, first.kv.modRevision > revision {
                next = try await log.nextRevision()
            }
            let recorded: [Etcd.ChangeRecord] = (next ?? []).filter {
                $0.kv.modRevision == revision
            }
            if log.truncatedRevisions.contains(revision) {
                guard let events = try await events(at: revision) else { throw loss(of: revision) }
                all += events
            } else if recorded.allSatisfy(\.knowsOldValue) {
                all += recorded
            } else {
                all += try await events(at: revision) ?? recorded
            }
        }
        return all
    }

    /// The failure for a truncated record whose revision is compacted.
    private func loss(of revision: Int64) -> ChangeError {
        ChangeError(
            "\(StoredChange.truncation(of: revision)), and that revision is compacted, so nothing was "
                + "reverted; only a backup has all old values. \(comparison(since: revision - 1)) "
                + "shows the recorded ones")
    }

    private func comparison(since revision: Int64) -> String {
        "kvctl diff \(subtree.placeholderText) --from \(revision)"
    }

    // MARK: - The revision history

    /// All changes of one revision in the subtree; nil if their old values are compacted.
    private func events(at revision: Int64) async throws -> [Etcd.ChangeRecord]? {
        var events: [Etcd.Event] = []
        do throws(KVClientError) {
            for range in try await HistoryReader.readable(subtree.ranges, in: store).0 {
                guard let part = try await store.events(at: revision, in: range) else {
                    return nil
                }
                events += part
            }
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            throw ChangeError(
                "the change history lacks all or part of revision \(revision), and you may not read "
                    + "the whole prefix, so nothing was reverted; name a prefix that you may read")
        }
        return events.sorted { $0.kv.key.precedes($1.kv.key) }.map { event in
            var record = Etcd.ChangeRecord()
            record.kv = event.kv
            if event.hasPrevKv { record.prevKv = event.prevKv }
            return record
        }
    }

    /// What the keys and the change history still show of an application's write.
    private func remains(ofCompacted revision: Int64) async throws -> [Etcd.ChangeRecord] {
        session.console.note(
            "warning: revision \(revision) is compacted, so it may have had further keys, "
                + "which it deleted or which have changed since")
        var changes: [KeyChanges.Transition] = []
        for range in try await HistoryReader.readable(subtree.ranges, in: store).0 {
            changes += try await KeyChanges.read(store, range).changes
        }
        return changes.filter { $0.pair.modRevision == revision }.map { change in
            var record = Etcd.ChangeRecord()
            record.kv = change.pair
            if let replaced = change.replaced { record.prevKv = replaced }
            return record
        }
    }
}
