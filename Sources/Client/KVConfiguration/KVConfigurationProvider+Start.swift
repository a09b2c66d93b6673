import KVClient
import KVRollouts
import Logging

extension KVConfigurationProvider {
    /// Takes the first acceptable one of the stored values, a canary's stable values and the cache
    /// file. `run` reports a rejection to the cluster.
    func start() async throws {
        // The cache file also supplies the last valid version of a document that is broken now.
        let hasCache: Bool = loadCache()
        let rejection: KVConfigurationError?
        do throws(KVClientError) {
            rejection = try await startFromStore()
        } catch {
            try Task.checkCancellation()
            guard error.isRetryable, hasCache || options.allowsEmptyStart else { throw error }
            return try await startWithoutStore(error, hasCache: hasCache)
        }
        guard let rejection else { return }
        guard hasCache else { throw rejection }
        if let obstacle = try await restoreAcceptedValues() {
            options.logger.error(
                "cannot start with the last accepted values", metadata: ["error": "\(obstacle)"])
            throw rejection
        }
        setRejection(rejection)
    }

    /// The program cannot read the provider yet, so these values need no validation so far.
    private func loadCache() -> Bool {
        guard let cache = options.cachePath.map(ProviderCache.init), let entries = cache.read()
        else {
            return false
        }
        var cached: StoredConfiguration = current
        cached.setMarks(cache.readMarks())
        log(cached.load(cached: entries))
        publish(cached)
        origin = cache.readOrigin()
        return true
    }

    /// Returns why the store has no acceptable values; nil if it has.
    private func startFromStore() async throws(KVClientError) -> KVConfigurationError? {
        try await readMarks()
        var updates = followed.makeAsyncIterator()
        switch try await updates.next() {
        case .interrupted(let error):
            // Unlike in an outage, the store can supply the secrets that the cache file omits.
            guard error == EmptiedRange.interruption else { throw error }
            return KVConfigurationError(place: prefix, cause: "\(error)")
        case nil: throw KVClientError(.cancelled, cause: "the start was cancelled")
        case .changes, .resumed: preconditionFailure("the first update must be the initial state")
        case .state(let pairs, let revision):
            let staged: StagedKeys = await stagedKeys
            // Without permission to report, `run` logs the denial.
            try? await crashes?.recordStart(with: staged)
            let rejection = try await start(with: pairs, at: revision, staged: staged)
            guard rejection != nil, !staged.changed.isEmpty else { return rejection }
            let stable = try await client.state(of: .prefix(prefix))
            return try await start(with: stable.pairs, at: stable.revision, staged: StagedKeys())
        }
    }

    private func start(with pairs: [Etcd.KeyValue], at revision: Int64, staged: StagedKeys)
        async throws(KVClientError) -> KVConfigurationError?
    {
        var candidate: StoredConfiguration = current
        await load(pairs, at: revision, staged: staged, into: &candidate)
        if let rejection = try await judge(candidate, staged) { return rejection }
        origin = try await StoreOrigin.read(of: .prefix(prefix), client)
        accept(candidate)
        return nil
    }

    private func startWithoutStore(_ error: KVClientError, hasCache: Bool) async throws {
        if !options.allowsEmptyStart {
            guard !cacheLacksSecrets else {
                throw KVClientError(
                    error.kind, endpoint: error.endpoint, cause: error.cause, detail: error.detail,
                    remedy: "the cache file omits the secrets, so start again once the store is "
                        + "reachable, or set Options.cachesSecrets for the next outage")
            }
            guard rejection(ofEmpty: current) == nil else { throw error }
        }
        if let rejection = await SnapshotValidation.rejection(of: current, options) {
            options.logger.error(
                "no endpoint is reachable, and there are no acceptable cached values",
                metadata: ["error": "\(rejection)"])
            throw error
        }
        setFailure(error)
        if hasCache, let path = options.cachePath {
            options.logger.warning(
                "no endpoint is reachable; using the configuration from the cache file",
                metadata: ["path": "\(path)", "error": "\(error)"])
        } else {
            options.logger.warning(
                "no endpoint is reachable and there is no cache file; the configuration is empty",
                metadata: ["error": "\(error)"])
        }
    }
}
