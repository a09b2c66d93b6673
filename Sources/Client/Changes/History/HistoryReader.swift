import EtcdWire
import FoundationEssentials
import KVClient
import MartletSettings

/// Reads past states of keys: from the revision history, or from the change history if the revision
/// is compacted.
package struct HistoryReader {
    private let session: ChangeSession
    package let subtree: Subtree
    /// The subtree's ranges that the caller may read.
    package let ranges: [KeyRange]
    private let keysOnly: Bool
    /// The current state of the keys, in key order.
    package private(set) var current: [Etcd.KeyValue] = []
    /// The revision at which `current` was read.
    package private(set) var revision: Int64 = 0
    private var cachedHistory: ChangeHistory?

    private var store: any KeyStore { session.store }

    package init(_ session: ChangeSession, _ subtree: Subtree, keysOnly: Bool = false) async throws
    {
        self.keysOnly = keysOnly
        self.session = session
        self.subtree = subtree
        (ranges, revision) = try await Self.readable(subtree.ranges, in: session.store)
        current = try await pairs(at: revision)
    }

    /// Returns the ranges that the caller may read, and the store's revision.
    package static func readable(
        _ ranges: [KeyRange], in store: any KeyStore
    ) async throws(KVClientError) -> ([KeyRange], Int64) {
        do throws(KVClientError) {
            return (ranges, try await store.range(.keys(.key(ranges[0].start))).header.revision)
        } catch {
            // A permission for `config/` does not include the key `config`.
            guard error.kind == .refused(.permissionDenied), ranges.count > 1 else { throw error }
            return try await readable(Array(ranges.dropFirst()), in: store)
        }
    }

    private func pairs(at revision: Int64) async throws(KVClientError) -> [Etcd.KeyValue] {
        var pairs: [Etcd.KeyValue] = []
        for range in ranges {
            pairs += try await store.state(of: range, revision: revision, keysOnly: keysOnly).pairs
        }
        return pairs
    }

    /// The change history of the ranges, sorted by key and then newest first.
    private mutating func changeHistory() async throws(KVClientError) -> ChangeHistory {
        if let cachedHistory { return cachedHistory }
        var all = ChangeHistory()
        for range in ranges {
            let part = try await store.changeHistory(of: range, keysOnly: keysOnly)
            all.changes += part.changes
            all.oldestRevision = part.oldestRevision
            all.truncatedRevisions = part.truncatedRevisions
        }
        cachedHistory = all
        return all
    }

    /// The current keys, each with the author and reason of its last change if that is recorded.
    package mutating func lastChanges() async throws(KVClientError)
        -> [(pair: Etcd.KeyValue, note: Etcd.ChangeNote?)]
    {
        var rest: ArraySlice<Etcd.ChangeRecord> = try await changeHistory().changes[...]
        return current.map { pair in
            rest = rest.drop {
                $0.kv.key == pair.key
                    ? $0.kv.modRevision > pair.modRevision : $0.kv.key.precedes(pair.key)
            }
            guard let change = rest.first, change.kv.modRevision == pair.modRevision,
                change.kv.key == pair.key
            else { return (pair, nil) }
            return (pair, change.note)
        }
    }

    /// Changes before this revision may have been discarded.
    package mutating func oldestRevision() async throws(KVClientError) -> Int64 {
        try await changeHistory().oldestRevision
    }

    /// The state of the keys at a revision, without the keys that did not exist.
    package mutating func state(at wanted: Int64) async throws -> PastState {
        guard wanted <= revision else {
            throw ChangeError("revision \(wanted) is in the future; the latest is \(revision)")
        }
        var state = PastState(revision: wanted)
        guard wanted < revision else {
            state.pairs = current
            return state
        }
        do throws(KVClientError) {
            state.pairs = try await pairs(at: wanted)
            return state
        } catch {
            guard error.matches(.compacted) else { throw error }
        }
        let retained = try await changeHistory()
        guard wanted >= retained.oldestRevision else {
            throw ChangeError(
                "revision \(wanted) is compacted, and the change history starts at revision \(retained.oldestRevision); "
                    + "kvctl history \(subtree.text.shellQuoted) lists the retained changes"
            )
        }
        session.console.note(
            "revision \(wanted) is compacted, so keys that an application has deleted since are missing"
        )
        state.isReconstructed = true
        for truncated in retained.truncatedRevisions where truncated > wanted {
            session.console.note(
                "warning: \(StoredChange.truncation(of: truncated)); only a backup has "
                    + "the other keys that it deleted")
        }
        let changes = Dictionary(grouping: retained.changes) { $0.kv.key }
        let present = Dictionary(current.map { ($0.key, $0) }) { $1 }
        for key in Set(present.keys).union(changes.keys).sorted(by: { $0.precedes($1) }) {
            switch PastValue(at: wanted, changes[key] ?? [], present: present[key]) {
            case .absent: break
            case .value(let pair): state.pairs.append(pair)
            case .unknown: state.unknown.insert(key)
            }
        }
        return state
    }
}
