import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

/// A command's KEY argument, which covers a key and the keys under it.
struct Subtree: Equatable {
    let text: String
    /// Whether it covers only the key itself.
    var isKey = false

    /// For a printed command, which never has an empty prefix.
    var placeholderText: String { text.isEmpty ? "PREFIX" : text.shellQuoted }

    /// `config` covers that key and all keys under `config/`. An argument that does not end in a
    /// letter or digit is a plain prefix.
    var ranges: [KeyRange] {
        guard !isKey else { return [.key(text.rawBytes)] }
        let prefix = DirectoryPrefix(text.rawBytes)
        return (prefix.hasAddedSlash ? [.key(text.rawBytes)] : []) + [.prefix(prefix.bytes)]
    }
}

/// Reads past states of keys: from the revision history, or from the change history if the revision
/// is compacted.
struct HistoryReader {
    private static let pageKeys: Int64 = 1_000

    private let client: KVClient
    private let subtree: Subtree
    /// The subtree's ranges that the caller may read.
    private let ranges: [KeyRange]
    private let keysOnly: Bool
    /// The current state of the keys, in key order.
    private(set) var current: [Etcd.KeyValue] = []
    /// The revision at which `present` was read.
    private(set) var revision: Int64 = 0
    private var cachedHistory: ChangeHistory?

    init(_ client: KVClient, _ subtree: Subtree, keysOnly: Bool = false) async throws {
        self.keysOnly = keysOnly
        self.client = client
        self.subtree = subtree
        (ranges, revision) = try await Self.readable(subtree.ranges, by: client)
        current = try await pairs(at: revision)
    }

    /// Returns the ranges that the caller may read, and the store's revision.
    static func readable(
        _ ranges: [KeyRange], by client: KVClient
    ) async throws(KVClientError) -> ([KeyRange], Int64) {
        do throws(KVClientError) {
            return (ranges, try await client.range(.keys(.key(ranges[0].start))).header.revision)
        } catch {
            // A permission for `config/` does not include the key `config`.
            guard error.kind == .refused(.permissionDenied), ranges.count > 1 else { throw error }
            return try await readable(Array(ranges.dropFirst()), by: client)
        }
    }

    private func pairs(at revision: Int64) async throws(KVClientError) -> [Etcd.KeyValue] {
        var pairs: [Etcd.KeyValue] = []
        for range in ranges {
            var request = Etcd.RangeRequest.keys(range)
            request.revision = revision
            request.limit = Self.pageKeys
            request.keysOnly = keysOnly
            if request.rangeEnd.isEmpty {
                pairs += try await client.range(request).kvs
                continue
            }
            var scan = RangeScan(client, request)
            while let page = try await scan.next() { pairs += page }
        }
        return pairs
    }

    /// The change history of the ranges, sorted by key and then newest first.
    private mutating func changeHistory() async throws(KVClientError) -> ChangeHistory {
        if let cachedHistory { return cachedHistory }
        var all = ChangeHistory()
        for range in ranges {
            let part = try await client.changeHistory(of: range, keysOnly: keysOnly)
            all.changes += part.changes
            all.oldestRevision = part.oldestRevision
            all.truncatedRevisions = part.truncatedRevisions
        }
        cachedHistory = all
        return all
    }

    /// The current keys, each with the author and reason of its last change if that is recorded.
    mutating func lastChanges() async throws(KVClientError)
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
    mutating func oldestRevision() async throws(KVClientError) -> Int64 {
        try await changeHistory().oldestRevision
    }

    /// Resolves a point in time to a revision.
    private mutating func revision(of point: PointInTime, isRollbackTarget: Bool) async throws
        -> Int64
    {
        switch point {
        case .revision(let wanted):
            guard wanted <= revision else {
                throw CommandFailure(
                    "revision \(wanted) is in the future; the latest is \(revision)")
            }
            return wanted
        case .time(let time):
            let known = try await TimeResolver(client: client, range: ranges[0], name: subtree.text)
                .revision(at: time, isRollbackTarget: isRollbackTarget)
            return min(known, revision)
        }
    }

    /// The state of the keys at a point in time, without the keys that did not exist.
    mutating func state(at point: PointInTime, isRollbackTarget: Bool = false) async throws
        -> PastState
    {
        let wanted = try await revision(of: point, isRollbackTarget: isRollbackTarget)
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
            throw CommandFailure(
                "revision \(wanted) is compacted, and the change history starts at revision \(retained.oldestRevision); "
                    + "kvctl history \(subtree.text.shellQuoted) lists the retained changes"
            )
        }
        Output.note(
            "kvctl: revision \(wanted) is compacted, so keys that an application has deleted since are missing"
        )
        state.isReconstructed = true
        for truncated in retained.truncatedRevisions where truncated > wanted {
            Output.note(
                "kvctl: warning: \(StoredChange.truncation(of: truncated)); only a backup has "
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
