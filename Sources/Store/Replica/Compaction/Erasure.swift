import KVCore
import MartletDurableLog
import MartletRaftCore

/// Decides when a member replaces all its files, so that none keeps a purged value.
///
/// A purged value stays in the revision history until a compaction reaches the purge. The member then
/// condemns its log. That brings about a snapshot, which has no compacted values, and the removal of
/// the earlier segments and snapshots. It also discards the entries that a lagging peer needs, so
/// nothing but a purge causes it.
///
/// A snapshot does not show which purges it covers. `PurgeRecord` does that for the member's own.
/// For any other, such as a leader's, the member assumes a purge at the snapshot's revision.
struct Erasure: ~Copyable {
    /// The revisions of the purges whose erasure has not begun.
    private var pending: Set<Int64> = []
    /// The compacted revision when the erasure in progress began.
    private var running: Int64?
    /// See `erasedRevision`; nil if no purge is left.
    private var erased: Int64?
    /// The index of the newest `PurgeRecord`, or nil if the purges have changed since.
    private var recordedIndex: LogIndex?

    /// Call it before the log is replayed.
    init(_ record: PurgeRecord?, _ node: inout NodeState) {
        let index: LogIndex = record?.index ?? 0
        recordedIndex = index
        pending = Set(record?.revisions ?? [])
        beginIfReached(&node)
        // A restore leaves neither revisions nor entries from before its snapshot.
        let holdsEarlierData: Bool =
            node.store.compactedRevision < node.store.revision
            || node.core.firstIndex <= node.store.appliedIndex
        if index < node.store.appliedIndex, holdsEarlierData { pending.insert(node.store.revision) }
        if running != nil || !pending.isEmpty { erased = 0 }
    }

    /// The files hold no value that an applied purge at or before this revision has removed.
    func erasedRevision(_ node: borrowing NodeState) -> Int64 { erased ?? node.store.revision }

    mutating func purgeApplied(_ node: inout NodeState) {
        pending.insert(node.store.revision)
        erased = min(erased ?? .max, node.store.revision - 1)
        recordedIndex = nil
        beginIfReached(&node)
    }

    /// Call it before the log records the reset. The skipped entries may have purged any value in the
    /// earlier files, or in the snapshot's revision history.
    mutating func snapshotInstalled(_ node: inout NodeState) {
        pending.insert(node.store.revision)
        erased = 0
        begin(&node)
    }

    /// Call it after a compaction. Purges that arrive during an erasure share the next one.
    mutating func beginIfReached(_ node: inout NodeState) {
        let compacted: Int64 = node.store.compactedRevision
        if running == nil, pending.contains(where: { $0 <= compacted }) { begin(&node) }
    }

    private mutating func begin(_ node: inout NodeState) {
        let compacted: Int64 = node.store.compactedRevision
        pending = pending.filter { $0 > compacted }
        running = compacted
        recordedIndex = nil
        node.log.condemnEarlierRecords()
    }

    /// Ends the erasure once the earlier files are gone, and keeps the record current.
    mutating func review(
        _ node: inout NodeState, _ snapshots: borrowing SnapshotManager,
        _ records: inout RecordWriter
    ) {
        if let compacted = running, !snapshots.isReplacingFiles(node), !snapshots.usesOlderFile {
            running = nil
            erased = pending.min().map { min(compacted, $0 - 1) }
            recordedIndex = nil
            beginIfReached(&node)
        }
        if let recordedIndex, recordedIndex >= snapshots.newestIndex { return }
        recordedIndex = node.store.appliedIndex
        let record = PurgeRecord(
            directory: node.identity.directoryID, index: node.store.appliedIndex,
            revisions: (pending + [running].compactMap { $0 }).sorted())
        records.write(record.encoded(), to: PurgeRecord.file)
    }
}
