import KVClient
import KVRollouts
import MartletTextDecoding

/// The cache file omits secrets. While the store's newest values are rejected, its history supplies
/// those that belong to the cached values.
extension KVConfigurationProvider {
    /// Completes and validates the cached values, and gives them to the program. Returns why that is
    /// impossible.
    func restoreAcceptedValues() async throws(KVClientError) -> KVConfigurationError? {
        var candidate: StoredConfiguration = current
        let omissions: ProviderCache.Omissions = try await omissions()
        if !omissions.keys.isEmpty {
            let missing: Set<ExactText> = try await complete(&candidate, with: omissions)
            if let key = missing.min() {
                return KVConfigurationError(
                    place: key.text,
                    cause: "the cache file omits its secrets, and the store no longer has them")
            }
        }
        if let rejection = rejection(ofEmpty: candidate) { return rejection }
        if let rejection = await SnapshotValidation.rejection(of: candidate, options) {
            return rejection
        }
        publish(candidate)
        return nil
    }

    /// Whether the cache file is known to omit a secret, or does not say.
    var cacheLacksSecrets: Bool {
        guard let listed = options.cachePath.map(ProviderCache.init)?.readOmissions() else {
            return !options.secrets.isEmpty && !options.cachesSecrets
        }
        return listed.keys.contains { current.name(of: $0.text) != nil }
    }

    /// Returns the keys that still lack their secrets.
    private func complete(
        _ candidate: inout StoredConfiguration, with omissions: ProviderCache.Omissions
    )
        async throws(KVClientError) -> Set<ExactText>
    {
        let cached: [StoredPair] = candidate.cacheEntries(withSecrets: true).map(\.newestPair)
            .filter { !omissions.keys.contains($0.key.exact) }
        var found: [ExactText: Etcd.KeyValue] = try await read(omissions)
        for _ in 0..<Self.maxPastReads {
            _ = candidate.load(
                cached + found.map { StoredPair(key: $0.text, value: Array($1.value)) })
            // If a document was invalid at that revision, the program had an earlier version of it.
            guard let key = candidate.redactedKeys.min(), let invalid = found[key] else { break }
            found[key] = try await pastPair(of: key, at: invalid.modRevision - 1)
        }
        return omissions.keys.subtracting(found.keys).union(candidate.redactedKeys)
    }

    /// The file of an earlier release does not list them, so the newest secrets must do.
    private func omissions() async throws(KVClientError) -> ProviderCache.Omissions {
        guard let cache = options.cachePath.map(ProviderCache.init), cache.read() != nil else {
            return .init(keys: [], revision: 0)
        }
        if let listed = cache.readOmissions() { return listed }
        let (pairs, revision) = try await client.state(of: .prefix(prefix))
        let cached: StoredConfiguration = current
        let absent: [String] = pairs.map { String(untrusted: $0.key) }.filter {
            guard let name = cached.name(of: $0) else { return false }
            return cached.entries[name.exact] == nil && cached.secrets.cover(name)
        }
        return .init(keys: cached.redactedKeys.union(absent.map(\.exact)), revision: revision)
    }

    private func read(_ omissions: ProviderCache.Omissions) async throws(KVClientError)
        -> [ExactText: Etcd.KeyValue]
    {
        var pairs: [Etcd.KeyValue] = []
        do throws(KVClientError) {
            pairs = try await state(at: omissions.revision)
        } catch {
            guard error.kind == .refused(.outOfRange) else { throw error }
            for key in omissions.keys {
                let past = try await pastPair(of: key, at: omissions.revision)
                if let past { pairs.append(past) }
            }
        }
        return Dictionary(pairs.map { (String(untrusted: $0.key).exact, $0) }) { $1 }
            .filter { omissions.keys.contains($0.key) }
    }

    private func pastPair(of key: ExactText, at revision: Int64) async throws(KVClientError) -> Etcd
        .KeyValue?
    {
        guard case .value(let pair) = try await client.pastValue(of: key.text, at: revision) else {
            return nil
        }
        return pair
    }

    private func state(at revision: Int64) async throws(KVClientError) -> [Etcd.KeyValue] {
        if let subscriber = options.subscriber {
            return try await client.range(.prefix(prefix), as: subscriber, revision: revision).kvs
        }
        var request: Etcd.RangeRequest = .keys(.prefix(prefix))
        request.revision = revision
        return try await client.range(request).kvs
    }
}
