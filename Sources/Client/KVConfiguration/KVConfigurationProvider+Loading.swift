import KVClient
import KVRollouts
import MartletTextDecoding

extension KVConfigurationProvider {
    /// Bounds the search for valid versions. Each invalid version takes two reads.
    static let maxPastReads: Int = 24

    /// The keys of the latest update whose values come from a rollout.
    var stagedKeys: StagedKeys {
        get async { await reports?.stagedKeys ?? StagedKeys() }
    }

    /// Replaces a configuration's entries with a state of the store.
    ///
    /// The first state may have invalid documents. The revision history then supplies the versions
    /// that running instances use, including the secrets that the cache file omits.
    func load(
        _ stored: [Etcd.KeyValue], at revision: Int64, staged: StagedKeys,
        into configuration: inout StoredConfiguration
    ) async {
        let pairs = stored.map { StoredPair($0, staged: staged) }
        var past: [Int64: [StoredPair]] = [:]
        if !configuration.hasReadStore {
            let newest: StoredConfiguration = preview(pairs)
            // Text that is edited often must not use up the reads that a file needs.
            for keys in Dictionary(grouping: newest.invalidKeys, by: newest.isKnownDocument).values
            {
                past.merge(await lastValidStates(of: Set(keys), at: revision)) { $1 }
            }
        }
        configuration.revision = revision
        log(configuration.load(pairs, after: past.sorted { $0.key < $1.key }.map(\.value)))
    }

    /// Reads the states in which these keys were last valid, by revision. The search ends at the last
    /// compaction.
    private func lastValidStates(of keys: Set<ExactText>, at newest: Int64) async
        -> [Int64: [StoredPair]]
    {
        var wanted = keys
        var states: [Int64: [StoredPair]] = [:]
        var revision = newest
        for _ in 0..<Self.maxPastReads where !wanted.isEmpty && revision > 0 {
            var stored: [Etcd.KeyValue] = []
            do {
                _ = try await client.scan(.prefix(prefix), revision: revision) { stored += $0 }
            } catch {
                break
            }
            let state = stored.map { StoredPair($0) }
            let remaining = wanted.intersection(preview(state).invalidKeys)
            if remaining != wanted { states[revision] = state }
            wanted = remaining
            // A file may have been valid when it was written, before a key that it refers to was
            // deleted.
            let writes = stored.filter { remaining.contains(String(untrusted: $0.key).exact) }
            revision = min(revision - 1, writes.map(\.modRevision).max() ?? 0)
        }
        return states
    }

    private func preview(_ state: [StoredPair]) -> StoredConfiguration {
        var configuration = current
        _ = configuration.load(state)
        return configuration
    }
}
