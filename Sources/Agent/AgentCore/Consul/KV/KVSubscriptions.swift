import KVClient
import KVRollouts
import Logging

/// Reports the keys and prefixes that Consul clients watch, as rollout subscribers on this node.
///
/// Consul's API has no acknowledgement. A client counts as having applied a result when it blocks
/// on that result's index. Plain reads are not reported, because nobody may read again.
actor KVSubscriptions {
    private struct Status: Equatable {
        let index: Int64
        let rollouts: Set<DeliveredRollout>
    }

    private struct Subscription {
        let reporter: SubscriberStatusReporter
        var status: Status
        /// The revision at which `status` was read.
        var readRevision: Int64
        var reported: Status?
        var isIdle: Bool = false
        var waiterCount: Int = 0
        var lastSeen: ContinuousClock.Instant = .now
    }

    /// Each subscription has a key.
    private static let maxSubscriptions: Int = 256
    /// Spring Cloud Consul watches its prefixes in turn, for 55 seconds each.
    private static let linger: Duration = .seconds(300)
    /// A client that stays away for longer no longer holds up a wait for a write.
    private static let idleTime: Duration = .seconds(10)
    private static let reportInterval: Duration = .milliseconds(250)
    private static let retryInterval: Duration = .seconds(5)

    private let client: KVClient
    private let publisher: StatusPublisher
    private let log: Logger
    private var subscriptions: [KVSelection: Subscription] = [:]
    /// The last logged problem, so that retries do not log it again.
    private var loggedProblem: String?

    init(_ client: KVClient, _ publisher: StatusPublisher, log: Logger) {
        self.client = client
        self.publisher = publisher
        self.log = log
    }

    /// Runs the wait of a blocking query whose client has this snapshot.
    func whileWaiting(
        on selection: KVSelection, having snapshot: KVSnapshot, index: Int64,
        _ wait: @Sendable () async -> Void
    ) async {
        let status = Status(index: index, rollouts: snapshot.staged.rollouts)
        guard var subscription = subscriptions[selection] ?? subscribe(selection, status)
        else { return await wait() }
        // Reads can finish out of order.
        if snapshot.revision >= subscription.readRevision {
            subscription.status = status
            subscription.readRevision = snapshot.revision
        }
        subscription.waiterCount += 1
        subscriptions[selection] = subscription
        await wait()
        subscriptions[selection]?.waiterCount -= 1
        subscriptions[selection]?.lastSeen = .now
    }

    private func subscribe(_ selection: KVSelection, _ status: Status) -> Subscription? {
        guard subscriptions.count < Self.maxSubscriptions else {
            warn("rollout status lists only \(Self.maxSubscriptions) watched keys and prefixes")
            return nil
        }
        let isKey: Bool = selection.kind == .key
        let reporter = SubscriberStatusReporter(
            client, range: String(decoding: selection.key, as: UTF8.self),
            isKey: isKey, reader: isKey ? "Consul key" : "Consul prefix", publisher)
        return Subscription(reporter: reporter, status: status, readRevision: 0)
    }

    /// Lets reads of a restored store replace the statuses, whatever their revision.
    func forgetRevisions() {
        for selection in Array(subscriptions.keys) { subscriptions[selection]?.readRevision = 0 }
    }

    /// Publishes the statuses until the task is cancelled.
    func run() async {
        while !Task.isCancelled {
            var pause: Duration = Self.reportInterval
            for selection in Array(subscriptions.keys) where !Task.isCancelled {
                do throws(KVClientError) {
                    try await report(selection)
                } catch {
                    if !Task.isCancelled {
                        warn("cannot report Consul clients' rollout status: \(error)")
                    }
                    pause = Self.retryInterval
                    // A rejection may concern only this key.
                    if error.isRetryable { break }
                }
            }
            try? await Task.sleep(for: pause)
        }
    }

    private func report(_ selection: KVSelection) async throws(KVClientError) {
        guard let subscription = subscriptions[selection] else { return }
        let status: Status = subscription.status
        let absence: Duration = subscription.waiterCount == 0 ? .now - subscription.lastSeen : .zero
        let isIdle: Bool = absence > Self.idleTime
        if absence > Self.linger {
            subscriptions[selection] = nil
            await subscription.reporter.end()
        } else if subscription.reported != status || subscription.isIdle != isIdle {
            subscription.reporter.describeProgram { $0.isIdle = isIdle }
            try await subscription.reporter.reportApplied(
                revision: status.index, rollouts: status.rollouts)
            subscriptions[selection]?.reported = status
            subscriptions[selection]?.isIdle = isIdle
        }
    }

    private func warn(_ problem: String) {
        if problem != loggedProblem { log.warning("\(problem)") }
        loggedProblem = problem
    }
}
