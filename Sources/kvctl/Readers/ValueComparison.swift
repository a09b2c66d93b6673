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

    private let client: KVClient
    private let revision: Int64
    private var current: [Question: [Data: Etcd.KeyValue]] = [:]
    private var answers: [Question: Difference] = [:]

    init(_ client: KVClient, at revision: Int64) {
        self.client = client
        self.revision = revision
    }

    /// A version after the revision of the comparison differs only by its staged values.
    mutating func difference(of version: ReaderReport.Version, in range: KeyRange)
        async throws(KVClientError) -> Difference
    {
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
            return try await differenceInHistory(since: version.revision, range, now)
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

    /// After a compaction, only the change history has earlier values.
    private func differenceInHistory(
        since past: Int64, _ range: KeyRange, _ now: [Data: Etcd.KeyValue]
    ) async throws(KVClientError) -> Difference {
        var records: [Etcd.ChangeRecord] = []
        do throws(KVClientError) {
            records = try await client.changeHistory(of: range).changes
        } catch {
            guard error.kind == .refused(.unimplemented) else { throw error }
        }
        let changes: [Data: [Etcd.ChangeRecord]] = Dictionary(
            grouping: records.filter { $0.kv.modRevision <= revision }, by: \.kv.key)
        var result = Difference()
        for key in Set(now.keys).union(changes.keys) where !key.starts(with: ReservedKeys.instances)
        {
            let own: [Etcd.ChangeRecord] = changes[key] ?? []
            switch PastValue(at: past, own, present: now[key]) {
            case .absent: if now[key] != nil { result.keys.append(key) }
            case .value(let pair): if pair.value != now[key]?.value { result.keys.append(key) }
            case .unknown:
                let hasChanged: Bool = own.contains {
                    $0.kv.modRevision > past && (!$0.hasPrevKv || $0.prevKv.value != $0.kv.value)
                }
                if hasChanged {
                    result.keys.append(key)
                } else {
                    result.doubt = "the store no longer has the values of its revision"
                }
            }
        }
        return result
    }
}
