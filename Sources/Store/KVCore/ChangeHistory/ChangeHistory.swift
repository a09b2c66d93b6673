import EtcdWire
import MartletBounds

/// Sorted by revision, then by key: the oldest changes come first.
enum RevisionOrder: TreeOrder {
    @inline(__always)
    static func lead(of version: VersionStorage) -> Int64 { version.modRevision }
}

/// The limits on how many versions of a key the change history retains.
public enum RetainedVersions {
    /// The valid values under `ReservedKeys.history`. The minimum is the default for manual
    /// changes, which share the limit with automatic ones.
    public static let allowed = 50...1_000
}

/// The change history: the author, time and reason of changes, retained beyond compaction.
///
/// Each record is a copy, so its accounted size is its real memory use, independent of the store's
/// revision history.
struct ChangeHistory {
    /// The history's budget is the quota divided by this number, in addition to the quota.
    static let quotaDivisor: UInt64 = 10

    private(set) var byKey = KeyTree<KeyOrder>()
    private(set) var byRevision = KeyTree<RevisionOrder>()
    /// The logical size of all records, measured as for the quota.
    private(set) var byteCount: UInt64 = 0
    /// Changes before this revision may have been removed, because of their age or the size budget.
    private(set) var startRevision: Int64 = 0
    /// The revisions that reached the limit on records per entry, so that some of their changes may
    /// have no record. Oldest first. Snapshots omit this, and applying an entry never depends on it.
    var truncatedRevisions: [Int64] = []

    var count: Int { byKey.count }

    init() {}

    /// Creates an empty history that begins at this revision.
    init(startRevision: Int64) { self.startRevision = startRevision }

    /// A copy for `Store.fork`.
    mutating func fork() -> ChangeHistory {
        _ = (byKey.fork(), byRevision.fork())
        return self
    }

    /// Returns whether more than `limit` changes are from this revision or older. The tree's counts
    /// are of no use here, because they omit deletions.
    func hasMore(than limit: Int, through revision: Int64) -> Bool {
        hasMore(than: limit) { $0.modRevision <= revision }
    }

    /// Returns whether freeing `bytes` removes more than `limit` changes. Only whole revisions are
    /// removed.
    func hasMore(than limit: Int, inOldestBytes bytes: UInt64) -> Bool {
        var freed: UInt64 = 0
        var revision: Int64 = 0
        return hasMore(than: limit) { record in
            defer {
                freed = freed + record.logicalBytes
                revision = record.modRevision
            }
            return freed < bytes || record.modRevision == revision
        }
    }

    /// Returns whether a condition holds for more than `limit` consecutive changes, starting at the
    /// oldest.
    private func hasMore(than limit: Int, while holds: (VersionStorage) -> Bool) -> Bool {
        guard count > limit else { return false }
        var found: Int = 0
        let start = UnsafeRawBufferPointer(start: nil, count: 0)
        byRevision.reader.scan(from: TreePosition(lead: 0, bytes: start)) { record in
            guard holds(record) else { return false }
            found += 1
            return found <= limit
        }
        return found > limit
    }

    /// Returns the newest record of a version's key.
    func newest(of version: VersionStorage) -> VersionStorage? {
        var newest: VersionStorage?
        visit(recordsOf: version) {
            newest = $0
            return false
        }
        return newest
    }

    /// Visits the records of a version's key, newest first.
    private func visit(recordsOf version: VersionStorage, _ visit: (VersionStorage) -> Bool) {
        version.withKey(ChangeRecordKey.prefix(_:)).withUnsafeBytes { beginning in
            byKey.reader.scan(from: TreePosition(lead: 0, bytes: beginning)) { record in
                record.withKey { $0.starts(with: beginning) } && visit(record)
            }
        }
    }

    /// Adds a record, unless this change already has one.
    mutating func add(_ record: VersionStorage) {
        guard record.withKey({ byKey.find($0) }) == nil else { return }
        byKey.upsert(record)
        byRevision.upsert(record)
        byteCount += record.logicalBytes
    }

    /// Removes a record. The key's next record embeds its value, so that the next change can be
    /// reverted for as long as it is retained.
    private mutating func remove(_ record: VersionStorage) {
        if let next = newer(than: record), let whole = ChangeRecord.record(next, replacing: record)
        {
            byKey.upsert(whole)
            byRevision.upsert(whole)
            byteCount += whole.logicalBytes - next.logicalBytes
        }
        erase(record)
    }

    private mutating func erase(_ record: VersionStorage) {
        byKey.remove(positionOf: record)
        byRevision.remove(positionOf: record)
        byteCount -= record.logicalBytes
    }

    /// Removes all records of a key without embedding their values in newer records, and returns
    /// them newest first.
    mutating func removeAll(ofKey key: ArraySlice<UInt8>) -> [VersionStorage] {
        var records: [VersionStorage] = []
        byKey.reader.scan(ChangeRecordKey.range(KeyRange(key: key, rangeEnd: []))) {
            records.append($0)
            return true
        }
        for record in records { erase(record) }
        return records
    }

    /// The version that a change replaced; nil if there was none or it is not retained.
    func replaced(by change: ChangeRecord) -> KeyValue? {
        guard change.before == nil, change.previousRevision > 0 else { return change.before }
        let place = change.key.withUnsafeBytes {
            ChangeRecordKey.of($0, at: change.previousRevision)
        }
        guard let record = place.withUnsafeBytes({ byKey.find($0) }), !record.isTombstone else {
            return nil
        }
        return KeyValue(
            key: change.key[...], value: ChangeRecord(record).value[...], numbers: record.numbers)
    }

    /// Returns the next newer record of the same key.
    private func newer(than record: VersionStorage) -> VersionStorage? {
        var newer: VersionStorage?
        record.withKey(ChangeRecordKey.prefix(ofRecordKey:)).withUnsafeBytes { beginning in
            byKey.reader.scan(from: TreePosition(lead: 0, bytes: beginning)) { other in
                guard other.modRevision > record.modRevision else { return false }
                newer = other
                return true
            }
        }
        return newer
    }

    /// Removes a key's oldest records until at most `limit` remain.
    mutating func trim(recordsOf version: VersionStorage, to limit: Int) {
        var seen = 0
        var surplus = [VersionStorage]()
        visit(recordsOf: version) { record in
            seen += 1
            if seen > limit { surplus.append(record) }
            return true
        }
        guard !surplus.isEmpty else { return }
        Bound.keptVersions.reached()
        for record in surplus { remove(record) }
    }

    /// Removes the oldest revisions until the history takes at most `limit` bytes.
    mutating func trim(toBytes limit: UInt64) {
        guard byteCount > limit else { return }
        Bound.keptBytes.reached()
        while byteCount > limit, let oldest = first(from: 0) { expire(through: oldest.modRevision) }
    }

    /// Returns the oldest record at or after a revision.
    func first(from revision: Int64) -> VersionStorage? {
        var first: VersionStorage?
        let start = UnsafeRawBufferPointer(start: nil, count: 0)
        byRevision.reader.scan(from: TreePosition(lead: revision, bytes: start)) {
            first = $0
            return false
        }
        return first
    }

    /// Returns the newest revision in a range that precedes every recorded change made after
    /// `time`.
    func revision(at time: UInt64, within revisions: ClosedRange<Int64>) -> Int64 {
        var start = revisions.lowerBound + 1
        var end = revisions.upperBound + 1
        var newest = revisions.upperBound
        while start < end {
            let middle = start + (end - start) / 2
            guard let change = first(from: middle), change.modRevision < end else {
                end = middle
                continue
            }
            if ChangeRecord(change).note.time > time {
                newest = change.modRevision - 1
                end = middle
            } else {
                start = change.modRevision + 1
            }
        }
        return newest
    }

    /// Removes all records up to and including a revision.
    mutating func expire(through revision: Int64) {
        while let oldest = first(from: 0), oldest.modRevision <= revision { remove(oldest) }
        startRevision = max(startRevision, revision + 1)
        truncatedRevisions.removeAll { $0 <= revision }
    }

    /// Derives `truncatedRevisions` from the records of a snapshot.
    mutating func findTruncatedRevisions(limit: Int) {
        guard count >= limit else { return }
        var found: [Int64] = []
        var revision: Int64 = 0
        var records: Int = 0
        let start = UnsafeRawBufferPointer(start: nil, count: 0)
        byRevision.reader.scan(from: TreePosition(lead: 0, bytes: start)) { record in
            records = record.modRevision == revision ? records + 1 : 1
            revision = record.modRevision
            if records == limit { found.append(revision) }
            return true
        }
        truncatedRevisions = found
    }

    mutating func takeView() -> ChangeHistoryView {
        ChangeHistoryView(
            tree: byKey.takeView(), startRevision: startRevision, byteCount: byteCount)
    }
}

/// An immutable view of the change history at one point in time.
struct ChangeHistoryView: Sendable {
    let tree: TreeView<KeyOrder>
    let startRevision: Int64
    let byteCount: UInt64
}
