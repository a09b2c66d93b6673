import Bounds
import EtcdWire

/// Sorted by revision, then by key: the oldest changes come first.
enum RevisionOrder: TreeOrder {
    @inline(__always)
    static func lead(of version: VersionStorage) -> Int64 { version.modRevision }
}

/// How many versions of a key may be kept.
public enum KeptVersions {
    /// What `ReservedKeys.history` may hold: no less than is kept of people's changes, among which they are.
    public static let allowed = 50...1_000
}

/// Changes that are kept beyond compactions, for people: who changed what, when and why.
///
/// Each is a copy, so that what it takes is what it says, whatever becomes of the map's own history.
struct KeptHistory {
    /// The part of the quota that they may take, beside what the quota counts.
    static let shareOfQuota: UInt64 = 10

    private(set) var byKey = KeyTree<KeyOrder>()
    private(set) var byRevision = KeyTree<RevisionOrder>()
    /// What all records take, as the quota counts.
    private(set) var byteCount: UInt64 = 0
    /// Older changes than this revision may be gone, for their age or for want of space.
    private(set) var beginning: Int64 = 0

    var count: Int { byKey.count }

    init() {}

    /// An empty history that begins at this revision.
    init(beginning: Int64) { self.beginning = beginning }

    /// A copy for `Store.fork`.
    mutating func fork() -> KeptHistory {
        _ = (byKey.fork(), byRevision.fork())
        return self
    }

    /// Whether more than `limit` changes are from this revision or older. The tree's counts cannot
    /// tell, because they omit deletions.
    func hasMore(than limit: Int, through revision: Int64) -> Bool {
        hasMore(than: limit) { $0.modRevision <= revision }
    }

    /// Whether freeing so many bytes removes more than `limit` changes. Only whole revisions are removed.
    func hasMore(than limit: Int, inOldestBytes bytes: UInt64) -> Bool {
        var (freed, revision): (UInt64, Int64) = (0, 0)
        return hasMore(than: limit) { record in
            defer { (freed, revision) = (freed + record.logicalBytes, record.modRevision) }
            return freed < bytes || record.modRevision == revision
        }
    }

    /// Whether a condition holds for more than `limit` changes in a row, from the oldest on.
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

    /// The newest kept change of a key.
    func newest(of version: VersionStorage) -> VersionStorage? {
        var newest: VersionStorage?
        visit(recordsOf: version) {
            newest = $0
            return false
        }
        return newest
    }

    /// Visits the kept changes of a version's key, newest first.
    private func visit(recordsOf version: VersionStorage, _ visit: (VersionStorage) -> Bool) {
        version.withKey(KeptPlace.beginning).withUnsafeBytes { beginning in
            byKey.reader.scan(from: TreePosition(lead: 0, bytes: beginning)) { record in
                record.withKey { $0.starts(with: beginning) } && visit(record)
            }
        }
    }

    /// Adds a record, unless there is one of this change.
    mutating func add(_ record: VersionStorage) {
        guard record.withKey({ byKey.find($0) }) == nil else { return }
        byKey.upsert(record)
        byRevision.upsert(record)
        byteCount += record.logicalBytes
    }

    /// Lets go of a change. The next one of its key takes over what it replaced: that is wanted back for as long.
    private mutating func remove(_ record: VersionStorage) {
        if let next = newer(than: record), let whole = KeptChange.record(next, replacing: record) {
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

    /// Removes all records of a key, without handing their values to a neighbour, and returns them
    /// newest first.
    mutating func removeAll(ofKey key: ArraySlice<UInt8>) -> [VersionStorage] {
        var records: [VersionStorage] = []
        byKey.reader.scan(KeptPlace.range(KeyRange(key: key, rangeEnd: []))) {
            records.append($0)
            return true
        }
        for record in records { erase(record) }
        return records
    }

    /// The version that a change replaced; nil if there was none or it is not retained.
    func replaced(by change: KeptChange) -> KeyValue? {
        guard change.before == nil, change.previousRevision > 0 else { return change.before }
        let place = change.key.withUnsafeBytes { KeptPlace.of($0, at: change.previousRevision) }
        guard let record = place.withUnsafeBytes({ byKey.find($0) }), !record.isTombstone else {
            return nil
        }
        return KeyValue(
            key: change.key[...], value: KeptChange(record).value[...], numbers: record.numbers)
    }

    /// The kept change of the same key that follows this one.
    private func newer(than record: VersionStorage) -> VersionStorage? {
        var newer: VersionStorage?
        record.withKey(KeptPlace.start(ofPlace:)).withUnsafeBytes { beginning in
            byKey.reader.scan(from: TreePosition(lead: 0, bytes: beginning)) { other in
                guard other.modRevision > record.modRevision else { return false }
                newer = other
                return true
            }
        }
        return newer
    }

    /// Lets go of a key's oldest changes beyond so many.
    mutating func trim(recordsOf version: VersionStorage, to limit: Int) {
        var (seen, surplus) = (0, [VersionStorage]())
        visit(recordsOf: version) { record in
            seen += 1
            if seen > limit { surplus.append(record) }
            return true
        }
        guard !surplus.isEmpty else { return }
        Bound.keptVersions.reached()
        for record in surplus { remove(record) }
    }

    /// Lets go of the oldest changes until the rest takes no more than so many bytes.
    mutating func trim(toBytes limit: UInt64) {
        guard byteCount > limit else { return }
        Bound.keptBytes.reached()
        while byteCount > limit, let oldest = first(from: 0) { forget(through: oldest.modRevision) }
    }

    /// The oldest change that was made at a revision or later.
    func first(from revision: Int64) -> VersionStorage? {
        var first: VersionStorage?
        let start = UnsafeRawBufferPointer(start: nil, count: 0)
        byRevision.reader.scan(from: TreePosition(lead: revision, bytes: start)) {
            first = $0
            return false
        }
        return first
    }

    /// The newest of these revisions without a change that was made after a time.
    func revision(at time: UInt64, within revisions: ClosedRange<Int64>) -> Int64 {
        var (start, end) = (revisions.lowerBound + 1, revisions.upperBound + 1)
        var newest = revisions.upperBound
        while start < end {
            let middle = start + (end - start) / 2
            guard let change = first(from: middle), change.modRevision < end else {
                end = middle
                continue
            }
            if KeptChange(change).note.time > time {
                (newest, end) = (change.modRevision - 1, middle)
            } else {
                start = change.modRevision + 1
            }
        }
        return newest
    }

    /// Lets go of all changes up to a revision.
    mutating func forget(through revision: Int64) {
        while let oldest = first(from: 0), oldest.modRevision <= revision { remove(oldest) }
        beginning = max(beginning, revision + 1)
    }

    mutating func takeView() -> KeptHistoryView {
        KeptHistoryView(tree: byKey.takeView(), beginning: beginning, byteCount: byteCount)
    }
}

/// The kept history as it was at one moment.
struct KeptHistoryView: Sendable {
    let tree: TreeView<KeyOrder>
    let beginning: Int64
    let byteCount: UInt64
}
