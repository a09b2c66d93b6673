import FoundationEssentials
import KVClient

/// The known changes of some keys, merged from the revision history and the change history.
struct KeyChanges {
    /// A change, and the value that it replaced.
    struct Change {
        var pair: Etcd.KeyValue
        var replaced: Etcd.KeyValue?
        /// The author and reason; nil for an automatic change that the change history does not
        /// retain.
        var note: Etcd.ChangeNote?
        /// The revision of the replaced value, if it is recorded.
        fileprivate var previousRevision: Int64?

        var before: Data? { replaced?.value }
        var after: Data? { isDeletion ? nil : pair.value }
        var isDeletion: Bool { pair.version == 0 }
        /// Whether the replaced value is no longer available.
        var hasUnknownPast: Bool { before == nil && pair.version != 1 }
    }

    /// Oldest first.
    private(set) var changes: [Change] = []
    /// Automatic changes before this revision are compacted; 0 if there was no compaction.
    private(set) var compactedRevision: Int64
    let revision: Int64
    /// The compacted revisions of which the change history may lack some changes.
    let truncatedRevisions: [Int64]

    /// Reads both histories of a range.
    static func read(_ client: KVClient, _ range: KeyRange) async throws -> KeyChanges {
        let history = try await client.history(of: range)
        let retained: ChangeHistory
        do throws(KVClientError) {
            retained = try await client.changeHistory(of: range)
        } catch {
            // Servers other than Martlet have no change history.
            guard error.kind == .refused(.unimplemented) else { throw error }
            retained = ChangeHistory()
        }
        return KeyChanges(history, retained)
    }

    /// Whether `change` directly follows `old`. Compacted automatic changes may have come between
    /// them.
    private func follows(_ change: Change, _ old: Etcd.KeyValue) -> Bool {
        old.modRevision >= compactedRevision || change.previousRevision == old.modRevision
            || (change.pair.createRevision == old.createRevision
                && change.pair.version == old.version + 1)
    }

    /// Groups changes by the command that made them, in the order of their first revisions.
    static func commands(in changes: [Change]) -> [[Change]] {
        var groups: [[Change]] = []
        var open: [ChangeKey: Int] = [:]
        for change in changes {
            let revision: Int64 = change.pair.modRevision
            let key = ChangeKey(change.note, at: revision)
            if let index = open[key], let last = groups[index].last,
                last.note?.identity.finished != true || last.pair.modRevision == revision
            {
                groups[index].append(change)
            } else {
                open[key] = groups.count
                groups.append([change])
            }
        }
        return groups
    }

    /// Merges the changes of another range.
    mutating func add(_ other: KeyChanges) {
        changes = (changes + other.changes).sorted { $0.pair.modRevision < $1.pair.modRevision }
        compactedRevision = max(compactedRevision, other.compactedRevision)
    }

    init(_ history: KeyHistory, _ retained: ChangeHistory) {
        compactedRevision = history.compactedRevision
        revision = history.revision
        truncatedRevisions = retained.truncatedRevisions.filter { $0 <= history.compactedRevision }
        // Of the entries for one version, the last has the most information.
        var all: [Change] = retained.changes.filter(\.hasPrevKv).map { Change(pair: $0.prevKv) }
        all.reserveCapacity(all.count + history.events.count + retained.changes.count)
        all += history.events.lazy.map { Change(pair: $0.kv) }
        all += retained.changes.lazy.map {
            Change(pair: $0.kv, note: $0.note, previousRevision: $0.previousRevision)
        }
        // Sorting indices is cheaper than moving changes.
        let revisions: [Int64] = all.map(\.pair.modRevision)
        let keys: [Data] = all.map(\.pair.key)
        let order: [Int] = all.indices.sorted {
            revisions[$0] == revisions[$1]
                ? keys[$0].precedes(keys[$1]) : revisions[$0] < revisions[$1]
        }
        var latest: [Data: Int] = Dictionary(minimumCapacity: history.events.count)
        changes.reserveCapacity(history.events.count)
        for (position, index) in order.enumerated() {
            if position + 1 < order.count, case let next = order[position + 1],
                revisions[next] == revisions[index], keys[next] == keys[index]
            {
                continue
            }
            var change: Change = all[index]
            if let old = latest.updateValue(index, forKey: keys[index]).map({ all[$0].pair }),
                old.version > 0, follows(change, old)
            {
                change.replaced = old
            }
            changes.append(change)
        }
    }
}
