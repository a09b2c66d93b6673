import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts

/// Compares the values that readers run with those of one revision. Revisions alone say too little:
/// a reader reports nothing if a key is written again with its value.
struct ValueComparison {
    /// The keys in which a reader's version differs.
    struct Difference {
        var keys: [Data] = []
        /// Those of them for which the reader has a staged value.
        var staged: Set<Data> = []
        /// Why other keys may differ too.
        var doubt: String?
        /// The keys that were written later, perhaps with the same value.
        var suspects: [Data] = []
        /// The reader's values of `keys`, as far as they are known.
        var values: [Data: Reader.Value] = [:]

        mutating func add(_ key: Data, having value: Data?) {
            keys.append(key)
            values[key] = value.map(Reader.Value.present) ?? .absent
        }
    }

    /// What is known of one range.
    private struct Known {
        var pairs: [Data: Etcd.KeyValue]?
        var answers: [ReaderReport.Version: Difference] = [:]
        /// The last revision with the same values as an earlier one.
        var equivalents: [Int64: Int64] = [:]
        var changes: RecordedChanges?
        /// The revision of each key's last event, from a first revision on.
        var writes: (first: Int64, last: [Data: Int64])?
    }

    /// Up to this many revisions of a range are read one by one. That is cheaper than the range's events,
    /// for which the server scans all changes of the store.
    private static let maxSingleReads: Int = 8

    let revision: Int64
    /// The first missing permission.
    private(set) var denial: KVClientError?
    private let store: any KeyStore
    private var ranges: [KeyRange: Known] = [:]
    private var compactedRevision: Int64 = 0

    init(_ store: any KeyStore, at revision: Int64) {
        self.store = store
        self.revision = revision
    }

    /// Whether a restore has taken back a key that was compared. It leaves a version that is too old to be
    /// a later write, or a missing key without the history that would show its deletion.
    func hasGoneBack() async throws(KVClientError) -> Bool {
        for (range, known) in ranges {
            guard let pairs = known.pairs else { continue }
            let now: [Data: Etcd.KeyValue] = try await read(range, at: 0)
            if now.contains(where: {
                $1.modRevision <= revision && pairs[$0]?.modRevision != $1.modRevision
            }) {
                return true
            }
            guard let missing = pairs.keys.first(where: { now[$0] == nil }) else { continue }
            let history: KeyHistory = try await store.history(
                of: .key([UInt8](missing)), since: revision + 1)
            if history.events.isEmpty { return true }
        }
        return false
    }

    /// The keys with a put or a deletion between a revision and that of the comparison.
    mutating func keysWritten(after past: Int64, in range: KeyRange) async throws(KVClientError)
        -> [Data]
    {
        guard past < revision, denial == nil else { return [] }
        if ranges[range]?.writes?.first ?? .max > past + 1 {
            let events: [Etcd.Event] = try await store.history(of: range, since: past + 1).events
                .filter { $0.kv.modRevision <= revision }
            ranges[range, default: Known()].writes = (
                past + 1,
                Dictionary(events.map { ($0.kv.key, $0.kv.modRevision) }, uniquingKeysWith: max)
            )
        }
        return ranges[range]?.writes?.last.filter { $1 > past }.map(\.key) ?? []
    }

    mutating func value(of key: Data, in version: ReaderReport.Version) async throws(KVClientError)
        -> Reader.Value
    {
        let range: KeyRange = .key([UInt8](key))
        let difference: Difference = try await difference(of: version, in: range)
        guard difference.keys.isEmpty, difference.doubt == nil else {
            return difference.values[key] ?? .unknown
        }
        do throws(KVClientError) {
            return try await currentPairs(range)[key].map { .present($0.value) } ?? .absent
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            return .unknown
        }
    }

    /// Prepares for questions about these revisions. Readers that have started one after the other report
    /// different revisions, although the range has not changed between most of them.
    mutating func expect(_ revisions: [Int64], in range: KeyRange) async throws(KVClientError) {
        var known: [Int64: Int64] = ranges[range]?.equivalents ?? [:]
        let new: [Int64] = Set(revisions).filter { 0 < $0 && $0 < revision && known[$0] == nil }
            .sorted()
        guard new.count > Self.maxSingleReads else { return }
        let history: KeyHistory
        do throws(KVClientError) {
            history = try await store.history(of: range, since: new[0])
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            ranges[range, default: Known()].equivalents = known.merging(new.map { ($0, $0) }) { $1 }
            return
        }
        compactedRevision = max(compactedRevision, history.compactedRevision)
        var changes: ArraySlice<Int64> = history.events.map(\.kv.modRevision)[...]
        for past in new {
            changes = changes.drop { $0 <= past }
            known[past] =
                past < compactedRevision ? past : min((changes.first ?? .max) - 1, revision)
        }
        ranges[range, default: Known()].equivalents = known
    }

    /// A version after the revision of the comparison differs only by its staged values.
    mutating func difference(of reported: ReaderReport.Version, in range: KeyRange)
        async throws(KVClientError) -> Difference
    {
        var version: ReaderReport.Version = reported
        // Staged values are outside of the range, so only the exact revision has them.
        if version.rollouts.isEmpty,
            let same = ranges[range]?.equivalents[version.revision]
        {
            version = ReaderReport.Version(revision: same)
        }
        if let known = ranges[range]?.answers[version] { return known }
        var answer: Difference
        do throws(KVClientError) {
            answer = try await compare(version, range)
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            denial = denial ?? error
            answer = Difference(doubt: "you may not read its keys")
        }
        answer.keys.sort { $0.precedes($1) }
        ranges[range, default: Known()].answers[version] = answer
        return answer
    }

    private mutating func compare(_ version: ReaderReport.Version, _ range: KeyRange)
        async throws(KVClientError) -> Difference
    {
        guard version.revision < revision || !version.rollouts.isEmpty else { return Difference() }
        let now: [Data: Etcd.KeyValue] = try await currentPairs(range)
        guard version.revision > 0 else { return Difference(keys: Array(now.keys)) }
        guard version.revision >= compactedRevision else {
            return try await recordedChanges(range, now).difference(since: version.revision)
        }
        do throws(KVClientError) {
            let staged: [Data: Data] = try await stagedValues(of: version, in: range)
            let then: [Data: Etcd.KeyValue] = try await pairs(range, at: version.revision, now)
            var result = Difference()
            for key in Set(now.keys).union(then.keys).union(staged.keys) {
                let own: Data? = staged[key] ?? then[key]?.value
                if own != now[key]?.value { result.add(key, having: own) }
            }
            result.staged = Set(staged.keys).intersection(result.keys)
            return result
        } catch {
            guard error.kind == .refused(.outOfRange) else { throw error }
            guard error.matches(.compacted) else {
                return Difference(
                    keys: Array(now.keys), doubt: "its values are from before a restore")
            }
            return try await recordedChanges(range, now).difference(since: version.revision)
        }
    }

    private mutating func currentPairs(_ range: KeyRange) async throws(KVClientError)
        -> [Data: Etcd.KeyValue]
    {
        if let known = ranges[range]?.pairs { return known }
        let pairs: [Data: Etcd.KeyValue]
        do throws(KVClientError) {
            pairs = try await read(range, at: revision)
        } catch {
            // A long wait can find its first reader of a range after a compaction.
            guard error.kind == .refused(.outOfRange) else { throw error }
            pairs = try await read(range, at: 0)
        }
        ranges[range, default: Known()].pairs = pairs
        return pairs
    }

    /// Most readers are up to date, which a count shows without any value.
    private func pairs(_ range: KeyRange, at past: Int64, _ now: [Data: Etcd.KeyValue])
        async throws(KVClientError) -> [Data: Etcd.KeyValue]
    {
        guard past < revision else { return now }
        if now.values.allSatisfy({ $0.modRevision <= past }) {
            var request: Etcd.RangeRequest = .keys(range)
            request.revision = past
            request.countOnly = true
            if try await store.range(request).count == now.count { return now }
        }
        return try await read(range, at: past)
    }

    private func read(_ range: KeyRange, at revision: Int64) async throws(KVClientError)
        -> [Data: Etcd.KeyValue]
    {
        var pairs: [Data: Etcd.KeyValue] = [:]
        for pair in try await store.state(of: range, revision: revision, keysOnly: false).pairs {
            pairs[pair.key] = pair
        }
        // Statuses are no configuration, even for a reader of all keys.
        return pairs.filter { !$0.key.starts(with: ReservedKeys.instances) }
    }

    private func stagedValues(of version: ReaderReport.Version, in range: KeyRange)
        async throws(KVClientError) -> [Data: Data]
    {
        guard !version.rollouts.isEmpty else { return [:] }
        var pairs: [Etcd.KeyValue] = []
        for part in [.prefix(ReservedKeys.rolloutRecords), Rollout.valueRange(range)] {
            pairs += try await store.state(of: part, revision: version.revision, keysOnly: false)
                .pairs
        }
        var prefixes: [[UInt8]] = []
        var values: [Data: Data] = [:]
        for pair in pairs {
            switch Rollout.Place(pair.key) {
            case .record(let prefix) where version.rollouts.contains(pair.modRevision):
                prefixes.append(prefix)
            case .value(let key) where prefixes.contains(where: key.starts):
                values[Data(key)] = pair.value
            default: break
            }
        }
        return values
    }

    private mutating func recordedChanges(_ range: KeyRange, _ now: [Data: Etcd.KeyValue])
        async throws(KVClientError) -> RecordedChanges
    {
        if let known = ranges[range]?.changes { return known }
        var records: [Etcd.ChangeRecord] = []
        do throws(KVClientError) {
            records = try await store.changeHistory(of: range, keysOnly: false).changes
        } catch {
            guard error.kind == .refused(.unimplemented) else { throw error }
        }
        let events: [Etcd.Event] = try await store.history(of: range).events
        let changes = RecordedChanges(
            records.filter { $0.kv.modRevision <= revision },
            events.filter { $0.kv.modRevision <= revision }, now: now)
        ranges[range, default: Known()].changes = changes
        return changes
    }
}
