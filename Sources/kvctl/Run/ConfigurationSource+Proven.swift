import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts

/// Reads an application's proven version.
extension ConfigurationSource {
    /// The newest state, with each prefix that has a record taken back to it. Nil if the store no
    /// longer has those values.
    func provenState(
        _ newest: ConfigurationState, at records: (Application.Prefix) -> Application.Proven?
    ) async -> ConfigurationState? {
        var state: ConfigurationState = newest
        for (index, present) in newest.prefixes.enumerated() {
            guard let record = records(Data(present.prefix)) else { continue }
            let range: KeyRange = .prefix(present.prefix)
            guard record.revision > 0, var pairs = try? await stablePairs(range, record) else {
                return nil
            }
            // The staged values of that time may belong to a rollout that was aborted since.
            if !record.isOpen, let subscriber = subscriptions.first?.identity {
                let staged: StagedValues? = try? await client.stagedValues(
                    in: range, as: subscriber, revision: newest.revision
                ) { _ in }
                pairs += staged?.pairs ?? []
            }
            state.prefixes[index].replace(with: pairs)
            guard state.prefixes[index] != present else { continue }
            state.revision = min(state.revision, record.revision)
            state.modified = min(state.revision, pairs.map(\.modRevision).max() ?? 0)
        }
        return state
    }

    private func stablePairs(_ range: KeyRange, _ record: Application.Proven)
        async throws(KVClientError) -> [Etcd.KeyValue]?
    {
        var request: Etcd.RangeRequest = .keys(range)
        request.revision = record.revision
        do throws(KVClientError) {
            return try await client.range(request).kvs
        } catch {
            guard error.cause == EtcdError.compacted.message else { throw error }
        }
        // A routine compaction usually precedes the change, and so has kept these values.
        request.revision = try await client.history(of: .key(range.start)).compactedRevision
        let oldest: [Etcd.KeyValue] = try await client.range(request).kvs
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
