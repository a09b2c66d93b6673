import KVClient
import Logging
import ServiceLifecycle

extension KVConfigurationProvider: Service {
    /// The delay before retrying after the server has rejected the watch.
    private static let backoffAfterRejection = Duration.seconds(10)

    /// Applies changes from the store until the service group shuts down or the task is cancelled.
    ///
    /// It never fails: if the store is unavailable, the program keeps the last known configuration.
    public func run() async throws {
        await cancelWhenGracefulShutdown { await self.follow() }
    }

    /// Follows the store until the task is cancelled.
    func follow(backoffAfterRejection: Duration = backoffAfterRejection) async {
        while !Task.isCancelled {
            do {
                for try await update in followed {
                    take(update)
                    await report(update)
                }
            } catch {
                setInterrupted(true)
                options.logger.error(
                    "the server rejected the watch; using the last known configuration",
                    metadata: ["prefix": "\(prefix)", "error": "\(error)"])
                // Retry, because a revoked permission may be granted again.
                try? await Task.sleep(for: backoffAfterRejection)
            }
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
