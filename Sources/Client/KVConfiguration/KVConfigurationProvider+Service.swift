import KVClient
import Logging
import ServiceLifecycle

extension KVConfigurationProvider: Service {
    /// Applies changes from the store until the service group shuts down or the task is cancelled.
    ///
    /// It never fails: if the store is unavailable, the program keeps the last known configuration.
    public func run() async throws {
        await cancelWhenGracefulShutdown { await self.follow() }
    }

    /// Follows the store until the task is cancelled.
    func follow() async {
        for await update in followed.retryingRejections() {
            take(update)
            await report(update)
        }
    }

    /// Reports the applied revision to the cluster. A failure, such as a missing permission, is
    /// only logged.
    private func report(_ update: RangeUpdate) async {
        guard let reports else { return }
        switch update {
        case .state(_, let revision), .changes(_, let revision):
            do throws(KVClientError) {
                try await reports.reportApplied(revision: revision)
            } catch {
                options.logger.warning(
                    "cannot report the applied revision to the cluster",
                    metadata: ["error": "\(error)"])
            }
        case .interrupted, .resumed: break
        }
    }

    private func take(_ notice: RangeUpdate) {
        switch notice {
        case .state(let pairs, _):
            if update({ $0.replace(with: pairs) }) { writeCache() }
            noteConnection()
        case .changes(let events, _):
            if update({ $0.apply(events) }) { writeCache() }
        case .interrupted(let error) where !error.isRetryable:
            setInterrupted(true)
            options.logger.error(
                "the server rejected the watch; using the last known configuration",
                metadata: ["prefix": "\(prefix)", "error": "\(error)"])
        case .interrupted(let error):
            setInterrupted(true)
            options.logger.warning(
                "the connection is interrupted; using the last known configuration",
                metadata: ["error": "\(error)"])
        case .resumed: noteConnection()
        }
    }

    private func noteConnection() {
        guard setInterrupted(false) else { return }
        options.logger.notice("the connection is restored; the configuration is up to date")
    }
}
