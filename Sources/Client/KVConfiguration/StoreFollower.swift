import KVClient
import KVRollouts
import Logging

/// Follows the store for a provider, and offers it each new snapshot.
///
/// The follower applies each update to its own copy, lets the provider judge changed values, and
/// then reports to rollouts if reports are enabled. The copy keeps rejected values, because later
/// events build on them. A judgment that fails on a request to the store is retried, since no
/// further update may come. During an interruption, the provider keeps its configuration.
/// Afterwards the follower reads the store's origin again, because the interruption may hide a
/// restore. It does not do so during a rejection, which would cache old values under the new
/// origin.
struct StoreFollower {
    private let provider: KVConfigurationProvider
    private let logger: Logger
    /// What the store has. It is ahead of the provider's configuration while it is rejected.
    private var stored: StoredConfiguration
    private var verdicts: VerdictReporter?
    /// A subscriber gets no new state from a restored store, so any interruption may hide one.
    private var mayHaveNewOrigin: Bool = true

    init(_ provider: KVConfigurationProvider) {
        self.provider = provider
        logger = provider.options.logger
        stored = provider.current
        verdicts = provider.reports.map { VerdictReporter(provider, $0) }
    }

    /// Runs until the task is cancelled or the client is shut down.
    mutating func run() async {
        for await update in provider.followed.retryingRejections() { await take(update) }
        await verdicts?.stopObserving()
    }

    private mutating func take(_ update: RangeUpdate) async {
        let staged: StagedKeys = await provider.stagedKeys
        switch update {
        case .state(let pairs, let revision):
            mayHaveNewOrigin = true
            await provider.load(pairs, at: revision, staged: staged, into: &stored)
            await offer(revision, staged, isNewTrial: true)
            noteConnection()
        case .changes(let events, let revision):
            provider.log(stored.apply(events, staged: staged))
            let isNewTrial: Bool = events.contains { staged.changed.contains(Array($0.kv.key)) }
            await offer(revision, staged, isNewTrial: isNewTrial)
        case .interrupted(let error):
            mayHaveNewOrigin = true
            noteInterruption(error)
        case .resumed:
            await updateOrigin()
            noteConnection()
        }
    }

    private mutating func offer(_ revision: Int64, _ staged: StagedKeys, isNewTrial: Bool) async {
        await verdicts?.stopObserving()
        stored.revision = revision
        provider.reports?.describeProgram { [stored] program in
            program.comparison = stored.comparison
            program.isOutdated = stored.isOutdated
        }
        var backoff = Backoff.afterRejection
        while true {
            do throws(KVClientError) {
                provider.setRejection(try await acceptOrReject(staged))
                break
            } catch {
                guard !Task.isCancelled, error.kind != .cancelled else { return }
                // No later update may come to decide on an empty prefix.
                try? await Task.sleep(for: backoff.next())
            }
        }
        await updateOrigin()
        await verdicts?.report(revision, staged, isNewTrial: isNewTrial)
    }

    private func acceptOrReject(_ staged: StagedKeys) async throws(KVClientError)
        -> KVConfigurationError?
    {
        guard stored.entries != provider.current.entries else {
            // The program may have started empty in an outage.
            if let rejection = provider.rejection(ofEmpty: stored) { return rejection }
            provider.publish(stored)
            // After a promotion or a rewrite, the store has the secrets at a newer revision.
            if stored.hasSecrets { provider.writeCache() }
            return nil
        }
        guard let rejection = try await provider.judge(stored, staged) else {
            provider.accept(stored)
            return nil
        }
        let runsFromCache: Bool =
            !provider.current.hasReadStore && provider.options.cachePath != nil
        if runsFromCache, provider.rejection == nil,
            let obstacle = try await provider.restoreAcceptedValues()
        {
            logger.error("cannot complete the cached values", metadata: ["error": "\(obstacle)"])
        }
        return rejection
    }

    /// After an error, the next update tries again.
    private mutating func updateOrigin() async {
        guard mayHaveNewOrigin || provider.origin == nil, provider.rejection == nil,
            let origin = try? await StoreOrigin.read(of: .prefix(provider.prefix), provider.client)
        else { return }
        mayHaveNewOrigin = false
        guard origin != provider.origin else { return }
        provider.origin = origin
        provider.writeCache()
    }

    private func noteInterruption(_ error: KVClientError) {
        provider.setFailure(error)
        if error == EmptiedRange.interruption {
            logger.warning("using the last known configuration", metadata: ["error": "\(error)"])
        } else if error.isRetryable {
            logger.warning(
                "the connection is interrupted; using the last known configuration",
                metadata: ["error": "\(error)"])
        } else {
            logger.error(
                "the server rejected the watch; using the last known configuration",
                metadata: ["prefix": "\(provider.prefix)", "error": "\(error)"])
        }
    }

    private func noteConnection() {
        guard provider.setFailure(nil) != nil, provider.rejection == nil else { return }
        logger.notice("the connection is restored; the configuration is up to date")
    }
}
