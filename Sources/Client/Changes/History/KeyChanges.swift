import FoundationEssentials
import KVClient

/// The known changes of some keys, merged from the revision history and the change history.
package struct KeyChanges {
    /// A change, and the value that it replaced.
    package struct Transition {
        package var pair: Etcd.KeyValue
        package var replaced: Etcd.KeyValue?
        /// The author and reason; nil for an automatic change that the change history does not
        /// retain.
        package var note: Etcd.ChangeNote?
        /// The revision of the replaced value, if it is recorded.
        fileprivate var previousRevision: Int64?

        package var before: Data? { replaced?.value }
        package var after: Data? { isDeletion ? nil : pair.value }
        package var isDeletion: Bool { pair.version == 0 }
        /// Whether the replaced value is no longer available.
        package var hasUnknownPast: Bool { before == nil && pair.version != 1 }
    }

    /// Oldest first.
    package private(set) var changes: [Transition] = []
    /// Automatic changes before this revision are compacted; 0 if there was no compaction.
    package private(set) var compactedRevision: Int64
    package let revision: Int64
    /// The compacted revisions of which the change history may lack some changes.
    package let truncatedRevisions: [Int64]

    /// Reads both histories of a range.
    package static func read(_ store: any KeyStore, _ range: KeyRange) async throws -> KeyChanges {
        let history = try await store.history(of: range)
        let retained: ChangeHistory
        do throws(KVClientError) {
            retained = try await store.changeHistory(of: range, keysOnly: false)
        } catch {
            // Servers other than Martlet have no change history.
            guard error.kind == .refused(.unimplemented) else { throw error }
            retained = ChangeHistory()
        }
        return KeyChanges(history, retained)
    }

    /// Whether `change` directly follows `old`. Compacted automatic changes may have come between
    /// them.
    private func follows(_ change: Transition, _ old: Etcd.KeyValue) -> Bool {
        old.modRevision >= compactedRevision || change.previousRevision == old.modRevision
            || (change.pair.createRevision == old.createRevision
                && change.pair.version == old.version + 1)
    }

    /// Groups changes by the command that made them, in the order of their first revisions.
    package static func commands(in changes: [Transition]) -> [[Transition]] {
        var groups: [[Transition]] = []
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
    package mutating func add(_ other: KeyChanges) {
        changes = (changes + other.changes).sorted { $0.pair.modRevision < $1.pair.modRevision }
        compactedRevision = max(compactedRevision, other.compactedRevision)
    }

    init(_ history: KeyHistory, _ retained: ChangeHistory) {
        compactedRevision = history.compactedRevision
        revision = history.revision
        truncatedRevisions = retained.truncatedRevisions.filter { $0 <= history.compactedRevision }
        // Of the entries for one version, the last has the most information.
        var all: [Transition] = retained.changes.filter(\.hasPrevKv).map {
            Transition(pair: $0.prevKv)
        }
        all.reserveCapacity(all.count + history.events.count + retained.changes.count)
        all += history.events.lazy.map { Transition(pair: $0.kv) }
        all += retained.changes.lazy.map {
            Transition(pair: $0.kv, note: $0.note, previousRevision: $0.previousRevision)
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
            var change: Transition = all[index]
            if let old = latest.updateValue(index, forKey: keys[index]).map({ all[$0].pair }),
                old.version > 0, follows(change, old)
            {
                change.replaced = old
            }
            changes.append(change)
        }
    }
}
