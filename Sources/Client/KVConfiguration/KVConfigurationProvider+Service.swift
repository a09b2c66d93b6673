import KVClient
import KVRollouts
import Logging
import ServiceLifecycle

extension KVConfigurationProvider: Service {
    /// Applies changes from the store until the service group shuts down or the task is cancelled,
    /// and then removes the subscriber's status. It also returns if the client is shut down.
    ///
    /// It never fails: if the store is unavailable, the program keeps the last known configuration.
    public func run() async throws {
        await reports?.setRetired(false)
        await cancelWhenGracefulShutdown { await self.follow() }
        await reports?.setRetired(true)
    }

    /// Follows the store until the task is cancelled.
    func follow() async {
        for await update in followed.retryingRejections() {
            await take(update)
            await report(update)
        }
    }

    /// Tells the cluster whether the revision was applied. An error, such as a missing permission,
    /// is only logged.
    private func report(_ update: RangeUpdate) async {
        guard let reports else { return }
        switch update {
        case .state(_, let revision), .changes(_, let revision):
            do throws(KVClientError) {
                if let invalid = await current.errors(staged: stagedKeys).first {
                    try await reports.reportFailure(invalid.description, at: revision)
                } else {
                    try await reports.reportApplied(revision: revision)
                }
            } catch {
                guard !Task.isCancelled else { return }
                options.logger.warning(
                    "cannot report the applied revision to the cluster",
                    metadata: ["error": "\(error)"])
            }
        case .interrupted, .resumed: break
        }
    }

    private func take(_ notice: RangeUpdate) async {
        switch notice {
        case .state(let pairs, let revision):
            if await load(pairs, at: revision) { writeCache() }
            noteConnection()
        case .changes(let events, _):
            let staged = await stagedKeys
            if update({ $0.apply(events, staged: staged) }) { writeCache() }
        case .interrupted(let error) where !error.isRetryable:
            setFailure(error)
            options.logger.error(
                "the server rejected the watch; using the last known configuration",
                metadata: ["prefix": "\(prefix)", "error": "\(error)"])
        case .interrupted(let error):
            setFailure(error)
            options.logger.warning(
                "the connection is interrupted; using the last known configuration",
                metadata: ["error": "\(error)"])
        case .resumed: noteConnection()
        }
    }

    private func noteConnection() {
        guard setFailure(nil) != nil else { return }
        options.logger.notice("the connection is restored; the configuration is up to date")
    }
}
