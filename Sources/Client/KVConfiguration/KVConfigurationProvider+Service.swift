import KVClient
import Logging
import ServiceLifecycle

extension KVConfigurationProvider: Service {
    /// The delay before retrying after the server has rejected the watch.
    private static let pauseAfterRefusal = Duration.seconds(10)

    /// Applies changes from the store until the service group shuts down or the task is cancelled.
    ///
    /// It never fails: if the store is unavailable, the program keeps the last known configuration.
    public func run() async throws {
        await cancelWhenGracefulShutdown { await self.follow() }
    }

    /// Follows the store until the task is cancelled.
    func follow(pauseAfterRefusal: Duration = pauseAfterRefusal) async {
        while !Task.isCancelled {
            do {
                for try await notice in followed {
                    take(notice)
                    await report(notice)
                }
            } catch {
                setCutOff(true)
                options.logger.error(
                    "the server rejected the watch; using the last known configuration",
                    metadata: ["prefix": "\(prefix)", "error": "\(error)"])
                // Retry, because a revoked permission may be granted again.
                try? await Task.sleep(for: pauseAfterRefusal)
            }
        }
    }

    /// Reports the applied revision to the cluster. A failure, such as a missing permission, is
    /// only logged.
    private func report(_ notice: RangeNotice) async {
        guard let reports else { return }
        switch notice {
        case .state(_, let revision), .changes(_, let revision):
            do throws(KVClientError) {
                try await reports.runs(revision)
            } catch {
                options.logger.warning(
                    "cannot report the applied revision to the cluster",
                    metadata: ["error": "\(error)"])
            }
        case .interrupted, .resumed: break
        }
    }

    private func take(_ notice: RangeNotice) {
        switch notice {
        case .state(let pairs, _):
            if update({ $0.replace(with: pairs) }) { keepCopy() }
            noteConnection()
        case .changes(let events, _):
            if update({ $0.apply(events) }) { keepCopy() }
        case .interrupted(let error):
            setCutOff(true)
            options.logger.warning(
                "no endpoint is reachable; using the last known configuration",
                metadata: ["error": "\(error)"])
        case .resumed: noteConnection()
        }
    }

    private func noteConnection() {
        guard setCutOff(false) else { return }
        options.logger.notice("the connection is restored; the configuration is up to date")
    }
}
