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
        struct Place: Hashable {
            let key: Data
            let revision: Int64
        }
        var all: [Place: Change] = [:]
        for event in history.events {
            all[Place(key: event.kv.key, revision: event.kv.modRevision)] = Change(pair: event.kv)
        }
        for change in retained.changes {
            if change.hasPrevKv {
                let place = Place(key: change.kv.key, revision: change.prevKv.modRevision)
                if all[place] == nil { all[place] = Change(pair: change.prevKv) }
            }
            all[Place(key: change.kv.key, revision: change.kv.modRevision)] = Change(
                pair: change.kv, note: change.note, previousRevision: change.previousRevision)
        }
        changes = all.values.sorted {
            $0.pair.modRevision == $1.pair.modRevision
                ? $0.pair.key.lexicographicallyPrecedes($1.pair.key)
                : $0.pair.modRevision < $1.pair.modRevision
        }
        var last: [Data: Etcd.KeyValue] = [:]
        for index in changes.indices {
            let pair = changes[index].pair
            if let old = last[pair.key], old.version > 0, follows(changes[index], old) {
                changes[index].replaced = old
            }
            last[pair.key] = pair
        }
    }
}
