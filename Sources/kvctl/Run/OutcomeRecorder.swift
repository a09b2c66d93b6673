import KVRollouts
import MartletFileAccess

/// Reports to the cluster and writes the cache file, in order and in the background, so that
/// neither delays a restart.
struct OutcomeRecorder {
    enum Outcome: Sendable {
        case starting
        case applied(revision: Int64)
        case failed(String, revision: Int64)
        case cache(ConfigurationState, started: ConfigurationState?)
        case readinessChanged
    }

    /// Only the latest outcomes matter once the cluster is reachable again.
    private static let maxPending: Int = 16

    private let outcomes: AsyncStream<Outcome>.Continuation
    private let task: Task<Void, Never>
    private let reporters: [SubscriberStatusReporter]
    private var isReady: Bool = true

    init(_ source: ConfigurationSource, isInApplication: Bool, isJob: Bool) {
        reporters = source.subscriptions.map(\.reports)
        for reporter in reporters {
            reporter.describeProgram {
                $0.isInApplication = isInApplication
                $0.isJob = isJob
            }
        }
        let (stream, outcomes) = AsyncStream<Outcome>.makeStream(
            bufferingPolicy: .bufferingNewest(Self.maxPending))
        self.outcomes = outcomes
        task = Task {
            for await outcome in stream { await Self.record(outcome, source) }
            for subscription in source.subscriptions { await subscription.end() }
        }
    }

    func record(_ outcome: Outcome) { outcomes.yield(outcome) }

    func record(comparison: @escaping StagedChange.Comparison) {
        for reporter in reporters { reporter.describeProgram { $0.comparison = comparison } }
    }

    mutating func record(isReady: Bool) {
        guard isReady != self.isReady else { return }
        self.isReady = isReady
        for reporter in reporters { reporter.describeProgram { $0.isReady = isReady } }
        record(.readinessChanged)
    }

    /// Waits until all outcomes are recorded, or the task is cancelled.
    func finish() async {
        outcomes.finish()
        await withTaskCancellationHandler {
            await task.value
        } onCancel: { [task] in
            task.cancel()
        }
    }

    private static func record(_ outcome: Outcome, _ source: ConfigurationSource) async {
        switch outcome {
        case .cache(let state, let started):
            do throws(FileError) {
                try source.save(state, started: started)
            } catch {
                Output.printError("cannot update the cache file: \(error)")
            }
        case .starting:
            for subscription in source.subscriptions {
                await subscription.reports.beginPublishing()
            }
        case .readinessChanged:
            for subscription in source.subscriptions { await subscription.reports.refresh() }
        case .applied(0), .failed(_, 0): break
        case .applied(let revision):
            for subscription in source.subscriptions { await subscription.reportApplied(revision) }
        case .failed(let reason, let revision):
            for subscription in source.subscriptions {
                await subscription.reportFailure(reason, at: revision)
            }
        }
    }
}
