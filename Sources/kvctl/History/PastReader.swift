import ClientCommand
import EtcdWire
import FoundationEssentials
import KVClient
import Settings

/// A key, or a folder with all that is in it, as people name it.
struct Subtree: Equatable {
    let text: String
    /// Whether it is the key alone.
    var isKey = false

    /// `config` is the key of that name and all keys below `config/`; what ends with another character than a
    /// letter or a digit is the beginning of keys.
    var ranges: [KeyRange] {
        guard !isKey else { return [.key(text.rawBytes)] }
        let prefix = FolderPrefix(text.rawBytes)
        return (prefix.isCompleted ? [.key(text.rawBytes)] : []) + [.prefix(prefix.bytes)]
    }
}

/// What a key was at some moment.
enum PastValue: Equatable {
    case absent
    case value(Etcd.KeyValue)
    /// A program has changed the key since, and nobody kept what it was.
    case unknown

    /// Finds out what a key was at a revision whose history is compacted.
    ///
    /// - Parameters:
    ///   - changes: those of the key that are kept, newest first.
    ///   - present: what the key is now.
    init(
        at revision: Int64, _ changes: some BidirectionalCollection<Etcd.KeptChange>,
        present: Etcd.KeyValue?
    ) {
        if let present, present.modRevision <= revision {
            self = .value(present)
            return
        }
        let earlier = changes.first { $0.kv.modRevision <= revision }
        if let earlier, earlier.kv.modRevision == revision {
            self = earlier.kv.version == 0 ? .absent : .value(earlier.kv)
            return
        }
        if let later = changes.last(where: { $0.kv.modRevision > revision }) {
            self = Self.value(at: revision, between: earlier, and: later)
            return
        }
        guard let present else {
            // What was deleted stayed so, and what wasn't is gone: since when, nobody knows.
            self = earlier?.kv.version == 0 ? .absent : .unknown
            return
        }
        self = Self.value(between: earlier, and: present)
    }

    /// A program has changed the key since the last change that is kept.
    private static func value(
        between earlier: Etcd.KeptChange?, and next: Etcd.KeyValue
    ) -> PastValue {
        // A key that was deleted may have been there again for a while.
        guard let earlier, earlier.kv.version > 0 else { return .unknown }
        // Nothing was between the two.
        let isNext =
            next.createRevision == earlier.kv.createRevision
            && next.version == earlier.kv.version + 1
        return isNext ? .value(earlier.kv) : .unknown
    }

    /// A kept change says what it replaced.
    private static func value(
        at revision: Int64, between earlier: Etcd.KeptChange?, and later: Etcd.KeptChange
    ) -> PastValue {
        switch later.previousRevision {
        case 0: .absent
        case let previous where previous > 0 && previous <= revision:
            if later.hasPrevKv {
                .value(later.prevKv)
            } else if let earlier, earlier.kv.modRevision == later.previousRevision {
                earlier.kv.version > 0 ? .value(earlier.kv) : .absent
            } else {
                // It replaced a deletion, or something that it says nothing of.
                later.kv.version == 1 ? .absent : .unknown
            }
        default: later.hasPrevKv ? value(between: earlier, and: later.prevKv) : .unknown
        }
    }
}

/// Reads what keys were: from the store's own history where that isn't compacted, otherwise from what it keeps
/// of people's changes.
struct PastReader {
    private static let pageKeys: Int64 = 1_000

    private let client: KVClient
    private let subtree: Subtree
    /// Those of its ranges that the caller may read.
    private let ranges: [KeyRange]
    /// What the keys are now.
    private(set) var present: [Data: Etcd.KeyValue] = [:]
    /// The revision at which that was read.
    private(set) var revision: Int64 = 0
    private var kept: KeptChanges?

    init(_ client: KVClient, _ subtree: Subtree) async throws {
        (self.client, self.subtree) = (client, subtree)
        (ranges, revision) = try await Self.readable(subtree.ranges, by: client)
        present = try await pairs(at: revision)
    }

    /// Those of the ranges that the caller may read, and the store's revision.
    static func readable(
        _ ranges: [KeyRange], by client: KVClient
    ) async throws(KVClientError) -> ([KeyRange], Int64) {
        do throws(KVClientError) {
            return (ranges, try await client.range(.keys(.key(ranges[0].start))).header.revision)
        } catch {
            // Who has a right to the folder may have none to a key that is called like it.
            guard error.kind == .refused(.permissionDenied), ranges.count > 1 else { throw error }
            return try await readable(Array(ranges.dropFirst()), by: client)
        }
    }

    private func pairs(at revision: Int64) async throws(KVClientError) -> [Data: Etcd.KeyValue] {
        var pairs: [Data: Etcd.KeyValue] = [:]
        for range in ranges {
            var request = Etcd.RangeRequest.keys(range)
            (request.revision, request.limit) = (revision, Self.pageKeys)
            if request.rangeEnd.isEmpty {
                for pair in try await client.range(request).kvs { pairs[pair.key] = pair }
                continue
            }
            var scan = RangeScan(client, request)
            while let page = try await scan.next() { for pair in page { pairs[pair.key] = pair } }
        }
        return pairs
    }

    /// The kept changes of these keys, by key, each key's newest first.
    private mutating func keptChanges() async throws(KVClientError) -> KeptChanges {
        if let kept { return kept }
        var all = KeptChanges()
        for range in ranges {
            let part = try await client.keptChanges(range)
            all.changes += part.changes
            all.beginning = part.beginning
        }
        kept = all
        return all
    }

    /// Who made the kept changes, by revision and key.
    mutating func notes() async throws(KVClientError) -> [Int64: [Data: Etcd.ChangeNote]] {
        try await keptChanges().changes.reduce(into: [:]) {
            $0[$1.kv.modRevision, default: [:]][$1.kv.key] = $1.note
        }
    }

    /// Older changes than this revision may be forgotten.
    mutating func beginning() async throws(KVClientError) -> Int64 {
        try await keptChanges().beginning
    }

    /// The revision that a moment means.
    private mutating func revision(of point: PointInTime, isRollbackTarget: Bool) async throws
        -> Int64
    {
        switch point {
        case .revision(let wanted):
            guard wanted <= revision else {
                throw CommandFailure(
                    "revision \(wanted) is still to come; the newest is \(revision)")
            }
            return wanted
        case .time(let time):
            let known = try await TimeResolver(client: client, range: ranges[0], name: subtree.text)
                .revision(at: time, isRollbackTarget: isRollbackTarget)
            return min(known, revision)
        }
    }

    /// What the keys were at a moment; those that were absent are left out.
    mutating func state(at point: PointInTime, isRollbackTarget: Bool = false) async throws
        -> PastState
    {
        let wanted = try await revision(of: point, isRollbackTarget: isRollbackTarget)
        var state = PastState(revision: wanted)
        guard wanted < revision else {
            state.pairs = present
            return state
        }
        do throws(KVClientError) {
            state.pairs = try await pairs(at: wanted)
            return state
        } catch {
            guard error.cause == EtcdError.compacted.message else { throw error }
        }
        let kept = try await keptChanges()
        guard wanted >= kept.beginning else {
            throw CommandFailure(
                "what people changed is kept from revision \(kept.beginning) on, and all before revision "
                    + "\(wanted) is compacted; kvctl history \(subtree.text.shellQuoted) shows what there is"
            )
        }
        Output.note(
            "kvctl: revision \(wanted) is compacted: keys that a program has deleted since are missing here"
        )
        let changes = Dictionary(grouping: kept.changes) { $0.kv.key }
        for key in Set(present.keys).union(changes.keys) {
            switch PastValue(at: wanted, changes[key] ?? [], present: present[key]) {
            case .absent: break
            case .value(let pair): state.pairs[key] = pair
            case .unknown: state.unknown.insert(key)
            }
        }
        return state
    }
}

/// What keys were at some revision.
struct PastState {
    var revision: Int64
    var pairs: [Data: Etcd.KeyValue] = [:]
    /// Keys of which nobody knows it.
    var unknown: Set<Data> = []
}

/// What differs between two states.
struct StateDifference {
    /// A key, as it was in the first state and in the second.
    struct Item {
        let key: Data
        let old: Etcd.KeyValue?
        let new: Etcd.KeyValue?
    }

    /// By key.
    let items: [Item]
    /// By key.
    let unknown: [Data]
}

extension StateDifference {
    init(from old: PastState, to new: PastState) {
        let unknown = old.unknown.union(new.unknown)
        self.unknown = unknown.sorted { $0.lexicographicallyPrecedes($1) }
        items = Set(old.pairs.keys).union(new.pairs.keys).subtracting(unknown)
            .filter { old.pairs[$0]?.value != new.pairs[$0]?.value }
            .sorted { $0.lexicographicallyPrecedes($1) }
            .map { Item(key: $0, old: old.pairs[$0], new: new.pairs[$0]) }
    }
}
