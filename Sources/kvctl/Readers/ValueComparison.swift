import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges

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
    }

    private struct Question: Hashable {
        let start: [UInt8]
        let end: [UInt8]
        var version: ReaderReport.Version?
    }

    /// Up to this many revisions of a range are read one by one. That is cheaper than the range's events,
    /// for which the server scans all changes of the store.
    private static let maxSingleReads: Int = 8

    private let client: KVClient
    private let revision: Int64
    private var current: [Question: [Data: Etcd.KeyValue]] = [:]
    private var answers: [Question: Difference] = [:]
    /// For each range, the last revision with the same values as an earlier one.
    private var equivalents: [Question: [Int64: Int64]] = [:]
    private var compactedRevision: Int64 = 0
    private var changeHistories: [Question: RecordedChanges] = [:]

    init(_ client: KVClient, at revision: Int64) {
        self.client = client
        self.revision = revision
    }

    /// Prepares for questions about these revisions. Readers that have started one after the other report
    /// different revisions, although the range has not changed between most of them.
    mutating func expect(_ revisions: [Int64], in range: KeyRange) async throws(KVClientError) {
        let question = Question(start: range.start, end: range.end)
        var known: [Int64: Int64] = equivalents[question] ?? [:]
        let new: [Int64] = Set(revisions).filter { 0 < $0 && $0 < revision && known[$0] == nil }
            .sorted()
        guard new.count > Self.maxSingleReads else { return }
        let history: KeyHistory
        do throws(KVClientError) {
            history = try await client.history(of: range, since: new[0])
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            equivalents[question] = known.merging(new.map { ($0, $0) }) { $1 }
            return
        }
        compactedRevision = max(compactedRevision, history.compactedRevision)
        var changes: ArraySlice<Int64> = history.events.map(\.kv.modRevision)[...]
        for past in new {
            changes = changes.drop { $0 <= past }
            known[past] =
                past < compactedRevision ? past : min((changes.first ?? .max) - 1, revision)
        }
        equivalents[question] = known
    }

    /// A version after the revision of the comparison differs only by its staged values.
    mutating func difference(of reported: ReaderReport.Version, in range: KeyRange)
        async throws(KVClientError) -> Difference
    {
        var version: ReaderReport.Version = reported
        // Staged values are outside of the range, so only the exact revision has them.
        if version.rollouts.isEmpty,
            let same = equivalents[Question(start: range.start, end: range.end)]?[version.revision]
        {
            version = ReaderReport.Version(revision: same)
        }
        let question = Question(start: range.start, end: range.end, version: version)
        if let known = answers[question] { return known }
        var answer: Difference
        do throws(KVClientError) {
            answer = try await compare(version, range)
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            answer = Difference(doubt: "you may not read its keys")
        }
        answer.keys.sort { $0.precedes($1) }
        answers[question] = answer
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
            let keys: [Data] = Set(now.keys).union(then.keys).union(staged.keys).filter {
                staged[$0] ?? then[$0]?.value != now[$0]?.value
            }
            return Difference(keys: keys, staged: Set(staged.keys).intersection(keys))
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
        let question = Question(start: range.start, end: range.end)
        if let known = current[question] { return known }
        let pairs: [Data: Etcd.KeyValue]
        do throws(KVClientError) {
            pairs = try await read(range, at: revision)
        } catch {
            // A long wait can find its first reader of a range after a compaction.
            guard error.kind == .refused(.outOfRange) else { throw error }
            pairs = try await read(range, at: 0)
        }
        current[question] = pairs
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
            if try await client.range(request).count == now.count { return now }
        }
        return try await read(range, at: past)
    }

    private func read(_ range: KeyRange, at revision: Int64) async throws(KVClientError)
        -> [Data: Etcd.KeyValue]
    {
        var pairs: [Data: Etcd.KeyValue] = [:]
        var scan = RangeScan(client, range, revision: revision)
        while let page = try await scan.next() { for pair in page { pairs[pair.key] = pair } }
        // Statuses are no configuration, even for a reader of all keys.
        return pairs.filter { !$0.key.starts(with: ReservedKeys.instances) }
    }

    private func stagedValues(of version: ReaderReport.Version, in range: KeyRange)
        async throws(KVClientError) -> [Data: Data]
    {
        guard !version.rollouts.isEmpty else { return [:] }
        var pairs: [Etcd.KeyValue] = []
        for part in [.prefix(ReservedKeys.rolloutRecords), Rollout.valueRange(range)] {
            var scan = RangeScan(client, part, revision: version.revision)
            while let page = try await scan.next() { pairs += page }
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
        let question = Question(start: range.start, end: range.end)
        if let known = changeHistories[question] { return known }
        var records: [Etcd.ChangeRecord] = []
        do throws(KVClientError) {
            records = try await client.changeHistory(of: range).changes
        } catch {
            guard error.kind == .refused(.unimplemented) else { throw error }
        }
        let changes = RecordedChanges(records.filter { $0.kv.modRevision <= revision }, now: now)
        changeHistories[question] = changes
        return changes
    }
}
