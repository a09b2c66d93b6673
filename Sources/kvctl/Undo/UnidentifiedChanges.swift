import FoundationEssentials
import KVClient

/// Groups the records that have no identity, by their source, time and size. They come from before
/// cluster version 8, or from an older kvctl.
struct UnidentifiedChanges {
    /// Batches of one command are at most this far apart.
    private static let batchGapMilliseconds: Int64 = 10_000
    /// A command splits its writes only beyond this size, in kvctl and in the web UI.
    private static let batchKeys: Int = 60
    private static let batchBytes: Int = 500_000
    /// Revisions of other clients that are skipped in the search for batches.
    private static let maxInterleaved: Int = 100

    /// The records of one command, newest revision first.
    private var records: [Etcd.ChangeRecord]
    private var keys: Set<Data>
    /// Small revisions of the same source, which are batches if a large one precedes them. An import
    /// can end with two: its last files, and its deletions.
    private var undecided: [[Etcd.ChangeRecord]] = []

    private init(_ newest: [Etcd.ChangeRecord]) {
        records = newest
        keys = Set(newest.map(\.kv.key))
    }

    /// The revisions of the command that wrote one of them. All readable keys count, because a
    /// prefix would hide the size of a batch.
    static func batches(of note: Etcd.ChangeNote, around revision: Int64, _ client: KVClient)
        async throws(KVClientError) -> Set<Int64>
    {
        var log = ChangeLog(client, ranges: [], keysOnly: true)
        var grouped: Set<Int64> = []
        while let record = try await log.nextRevision()?.first, record.kv.modRevision >= revision {
            guard record.note.hasSameSource(as: note), !grouped.contains(record.kv.modRevision)
            else { continue }
            let group: Set<Int64> = try await batches(endingAt: record.kv.modRevision, client)
            if group.contains(revision) { return group }
            grouped.formUnion(group)
        }
        return [revision]
    }

    /// Whether a revision is large enough for a batch that others were to follow.
    static func mayBeBatch(_ records: [Etcd.ChangeRecord]) -> Bool { records.count >= batchKeys }

    /// Whether a change only restores values that an earlier one replaced.
    static func isReversal(_ change: StoredChange, of earlier: StoredChange) -> Bool {
        let originals: [Data: Etcd.ChangeRecord] = Dictionary(
            earlier.records.map { ($0.kv.key, $0) }, uniquingKeysWith: { $1 })
        return change.records.allSatisfy { record in
            guard let original = originals[record.kv.key] else { return false }
            return record.newValue == original.oldValue
                && (record.oldValue == original.newValue || !record.knowsOldValue)
        }
    }

    private static func batches(endingAt last: Int64, _ client: KVClient)
        async throws(KVClientError) -> Set<Int64>
    {
        var log = ChangeLog(client, ranges: [], from: last)
        guard let newest = try await log.nextRevision() else { return [last] }
        var group = UnidentifiedChanges(newest)
        var interleaved: Int = 0
        while interleaved <= maxInterleaved, let earlier = try await log.nextRevision(),
            group.isClose(to: earlier)
        {
            if !group.absorb(earlier) { interleaved += 1 }
        }
        return Set(group.records.map(\.kv.modRevision))
    }

    private func isClose(to earlier: [Etcd.ChangeRecord]) -> Bool {
        abs(records[records.count - 1].note.time - earlier[0].note.time)
            <= Self.batchGapMilliseconds
    }

    /// Adds an earlier revision if it is another batch of the same command: it came over the same
    /// connection for the same reason, has other keys, and one transaction could not hold both.
    private mutating func absorb(_ earlier: [Etcd.ChangeRecord]) -> Bool {
        let note: Etcd.ChangeNote = records[0].note
        guard note.hasSameSource(as: earlier[0].note), !note.address.isEmpty, hasNoKey(of: earlier)
        else { return false }
        undecided.append(earlier)
        guard
            records.count + earlier.count > Self.batchKeys
                || Self.byteCount(records + earlier) > Self.batchBytes
        else { return false }
        for batch in undecided where hasNoKey(of: batch) {
            records += batch
            keys.formUnion(batch.map(\.kv.key))
        }
        undecided = []
        return true
    }

    private func hasNoKey(of others: [Etcd.ChangeRecord]) -> Bool {
        !others.contains { keys.contains($0.kv.key) }
    }

    private static func byteCount(_ records: [Etcd.ChangeRecord]) -> Int {
        records.reduce(0) { $0 + $1.kv.key.count + $1.kv.value.count }
    }
}

extension Etcd.ChangeNote {
    /// Whether both came over one connection for the same reason.
    fileprivate func hasSameSource(as other: Etcd.ChangeNote) -> Bool {
        user == other.user && address == other.address && reason == other.reason
            && automatic == other.automatic
    }
}
