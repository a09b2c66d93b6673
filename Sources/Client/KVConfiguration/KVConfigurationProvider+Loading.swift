import KVClient
import KVRollouts
import MartletTextDecoding

extension KVConfigurationProvider {
    /// Bounds the search for valid versions. Each invalid version takes two reads.
    private static let maxPastReads: Int = 24

    /// The keys of the latest update whose values come from a rollout.
    var stagedKeys: StagedKeys {
        get async { await reports?.stagedKeys ?? StagedKeys() }
    }

    /// Replaces the configuration with a state of the store, and returns whether it changed.
    @discardableResult
    func load(_ stored: [Etcd.KeyValue], at revision: Int64) async -> Bool {
        let staged = await stagedKeys
        let pairs = stored.map { StoredPair($0, staged: staged) }
        let lacksSecrets = !current.hasReadStore && !options.secrets.isEmpty
        let past = lacksSecrets ? await lastValidStates(before: pairs, at: revision) : []
        return update { $0.load(pairs, after: past) }
    }

    /// Reads the states in which the invalid documents with secrets were last valid, oldest first.
    /// The cache file cannot supply those secrets. The search ends at the last compaction.
    private func lastValidStates(before pairs: [StoredPair], at newest: Int64) async
        -> [[StoredPair]]
    {
        var wanted = invalidKeys(in: pairs)
        var states: [[StoredPair]] = []
        var revision = newest
        for _ in 0..<Self.maxPastReads where !wanted.isEmpty && revision > 0 {
            var stored: [Etcd.KeyValue] = []
            do {
                _ = try await client.scan(.prefix(prefix), revision: revision) { stored += $0 }
            } catch {
                break
            }
            let state = stored.map { StoredPair($0) }
            let remaining = wanted.intersection(invalidKeys(in: state))
            if remaining != wanted { states.append(state) }
            wanted = remaining
            // A file may have been valid when it was written, before a key that it refers to was
            // deleted.
            let writes = stored.filter { remaining.contains(String(untrusted: $0.key).exact) }
            revision = min(revision - 1, writes.map(\.modRevision).max() ?? 0)
        }
        return states.reversed()
    }

    private func invalidKeys(in state: [StoredPair]) -> Set<ExactText> {
        var configuration = current
        _ = configuration.load(state)
        return configuration.invalidKeysWithSecrets
    }
}
