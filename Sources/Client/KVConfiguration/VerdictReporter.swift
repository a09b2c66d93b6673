import KVClient
import KVRollouts
import Logging

/// Tells the cluster whether a subscriber has applied each revision.
///
/// A failure is reported at once. Success with staged values waits for the settling time, or a
/// pipeline would promote them before the program has tried them. Only new staged values restart
/// that time, or a busy key would delay the verdict for ever. The observation goes on after a
/// success, because the program may read a setting for the first time only later. A failure that the
/// program has reported stands until its values change.
struct VerdictReporter: Sendable {
    private let provider: KVConfigurationProvider
    private let reports: SubscriberStatusReporter
    private var settledAt: ContinuousClock.Instant = .now
    /// The program may not have run with the staged values of a failed revision.
    private var hasFailed: Bool = false
    private var observation: Task<Void, Never>?

    init(_ provider: KVConfigurationProvider, _ reports: SubscriberStatusReporter) {
        self.provider = provider
        self.reports = reports
    }

    /// Call this before the provider's values change, so that no verdict is about other values.
    mutating func stopObserving() async {
        observation?.cancel()
        await observation.take()?.value
    }

    mutating func report(_ revision: Int64, _ staged: StagedKeys, isNewTrial: Bool) async {
        precondition(observation == nil, "the previous revision is still being observed")
        let failure: KVConfigurationError? = failure(staged)
        if isNewTrial || hasFailed { settledAt = .now + provider.options.settlingTime }
        hasFailed = failure != nil
        guard failure == nil, !staged.changed.isEmpty else { return await send(failure, revision) }
        observation = Task { [self] in await observe(revision, staged) }
    }

    private func observe(_ revision: Int64, _ staged: StagedKeys) async {
        var hasSettled: Bool = false
        while !Task.isCancelled {
            let failedRead: Latch = provider.current.reads.nextFailure
            if let failure = failure(staged) { return await send(failure, revision) }
            if !hasSettled, settledAt <= .now {
                hasSettled = true
                await send(nil, revision)
            }
            await failedRead.wait(atMost: hasSettled ? nil : max(settledAt - .now, .zero))
        }
    }

    private func failure(_ staged: StagedKeys) -> KVConfigurationError? {
        provider.rejection ?? provider.current.errors(staged: staged).first
    }

    /// An error, such as a missing permission, is only logged.
    private func send(_ failure: KVConfigurationError?, _ revision: Int64) async {
        do throws(KVClientError) {
            if let failure {
                try await reports.reportFailure(failure.description, at: revision)
            } else if !provider.hasReportedFailure {
                try await reports.reportApplied(revision: revision)
            }
        } catch {
            guard !Task.isCancelled else { return }
            provider.options.logger.warning(
                "cannot report the applied revision to the cluster", metadata: ["error": "\(error)"]
            )
        }
    }
}
