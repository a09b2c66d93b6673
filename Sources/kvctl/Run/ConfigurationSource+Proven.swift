import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts
import MartletRollingCore

/// Reads an application's proven version.
extension ConfigurationSource {
    /// For a running instance, which can wait out an outage.
    func provenState(at records: [Application.Prefix: Application.Proven]) async
        -> ConfigurationState?
    {
        await despiteOutages { () throws(KVClientError) in
            try await provenState(read(withStagedValues: false)) { records[$0] }
        }
    }

    /// The newest state, with each prefix that has a record taken back to it. Nil if the store no
    /// longer has those values.
    ///
    /// - Parameter parts: the prefixes, within one of this source, whose records apply.
    func provenState(
        _ newest: ConfigurationState, at records: (Application.Prefix) -> Application.Proven?,
        keepsStaged: (Set<Int64>, Application.Prefix) -> Bool = { _, _ in false },
        parts: (Application.Prefix) -> [Application.Prefix] = { [$0] }
    ) async throws(KVClientError) -> ConfigurationState? {
        var state: ConfigurationState = newest
        var mayLackDeletions: Bool = false
        let selected: [(Int, Application.Prefix)] = newest.prefixes.indices.flatMap { index in
            parts(Application.Prefix(newest.prefixes[index].prefix)).map { (index, $0) }
        }
        for (index, prefix) in selected {
            guard let record = records(prefix) else { continue }
            let present: PrefixValues = state.prefixes[index]
            let range: KeyRange = .prefix([UInt8](prefix))
            guard record.revision > 0 else { return nil }
            var pairs: [Etcd.KeyValue]
            do throws(KVClientError) {
                pairs = try await stablePairs(range, at: record.revision)
            } catch {
                guard error.matches(.compacted) else { throw error }
                guard let rebuilt = try await rebuild(range, record) else { return nil }
                pairs = rebuilt
                mayLackDeletions = mayLackDeletions || record.isOpen
            }
            // The staged values of that time may belong to a rollout that was aborted since.
            if let subscriber = subscriptions.first?.identity,
                keepsStaged(newest.staged[prefix] ?? [], prefix)
            {
                let staged: StagedValues = try await client.stagedValues(
                    in: range, as: subscriber, revision: newest.revision
                ) { _ in }
                pairs += staged.pairs
            } else {
                state.staged[prefix] = nil
            }
            state.prefixes[index].replace(with: pairs)
            for (key, value) in present.values where !key.starts(with: prefix) {
                state.prefixes[index].values[key] = value
            }
            guard state.prefixes[index] != present else { continue }
            state.revision = min(state.revision, record.revision)
            state.modified = min(state.revision, pairs.map(\.modRevision).max() ?? 0)
        }
        // An application's deletion leaves no trace after a compaction.
        return mayLackDeletions && state.prefixes == newest.prefixes ? nil : state
    }

    private func stablePairs(_ range: KeyRange, at revision: Int64) async throws(KVClientError)
        -> [Etcd.KeyValue]
    {
        var request: Etcd.RangeRequest = .keys(range)
        request.revision = revision
        return try await client.range(request).kvs
    }

    private func rebuild(_ range: KeyRange, _ record: Application.Proven)
        async throws(KVClientError) -> [Etcd.KeyValue]?
    {
        // A routine compaction usually precedes the change, and so has kept these values.
        let compacted: Int64 = try await client.history(of: .key(range.start)).compactedRevision
        let oldest: [Etcd.KeyValue] = try await stablePairs(range, at: compacted)
        if !record.isOpen, oldest.allSatisfy({ $0.modRevision <= record.revision }) {
            return oldest
        }

        var pairs: [Data: Etcd.KeyValue] = Dictionary(oldest.map { ($0.key, $0) }) { $1 }
        let changes: [Etcd.ChangeRecord] =
            (try? await client.changeHistory(of: range))?.changes ?? []
        for (key, history) in Dictionary(grouping: changes, by: \.kv.key)
        where history.contains(where: { $0.kv.modRevision > record.revision }) {
            switch PastValue(at: record.revision, history, present: pairs[key]) {
            case .absent: pairs[key] = nil
            case .value(let pair): pairs[key] = pair
            case .unknown: break
            }
        }
        return pairs.values.allSatisfy { $0.modRevision <= record.revision }
            ? Array(pairs.values) : nil
    }
}
