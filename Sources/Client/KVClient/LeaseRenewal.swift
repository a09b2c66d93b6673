import EtcdMessages

/// The renewal loop of sessions, locks, the reconciler and `kvctl lease keep-alive`. It does not
/// need the cooperative thread pool, and its closures must not block.
///
/// It renews three times per TTL, and retries sooner after an error, so that one lost request does
/// not cost the lease. Each interval starts when a request is sent, so a slow response does not
/// postpone the next renewal.
package struct LeaseRenewal: Sendable {
    package enum Attempt: Sendable {
        /// A TTL of 0 means that the lease has ended.
        case answered(Etcd.LeaseKeepAliveResponse, requestedAt: ContinuousClock.Instant)
        case failed(KVClientError)
    }

    package enum RunResult: Sendable {
        /// The lease has expired or was revoked.
        case leaseEnded
        /// The task is cancelled, or the lease is no longer wanted.
        case stopped
        /// The error is not to be retried, or the client is shut down.
        case failed(KVClientError)
    }

    /// The lease survives two failed renewals.
    private static let renewalsPerTTL: Int = 3
    private static let minRetriesPerInterval: Int = 3

    private let client: KVClient
    private let id: Int64
    private let ttlSeconds: Int64?
    /// The time for one attempt, given the interval between renewals.
    package var timeout: @Sendable (_ interval: Duration) -> Duration = { $0 }
    package var shouldRetry: @Sendable (KVClientError) -> Bool = { _ in true }
    /// Is asked before each attempt.
    var isWanted: @Sendable () -> Bool = { true }
    /// When the lease's current TTL began.
    var grantedAt: ContinuousClock.Instant = .now
    /// The last part of the TTL, in which a renewal would come too late.
    var graceSeconds: Int64 = 0

    /// Without a TTL, the first renewal is sent at once.
    package init(_ client: KVClient, lease id: Int64, ttlSeconds: Int64?) {
        self.client = client
        self.id = id
        self.ttlSeconds = ttlSeconds
    }

    /// Renews the lease, and reports each response and each failure that will be retried.
    package func run(_ observe: @Sendable (Attempt) -> Void) async -> RunResult {
        await withTaskExecutorPreference(DedicatedExecutor.requests) { await renew(observe) }
    }

    private func renew(_ observe: @Sendable (Attempt) -> Void) async -> RunResult {
        var interval = ttlSeconds.map(self.interval) ?? client.configuration.commandTimeout
        var due = ttlSeconds == nil ? .now : grantedAt + interval
        var backoff = Backoff()
        while true {
            await client.pool.shutDown.wait(atMost: due - .now)
            guard !Task.isCancelled, isWanted() else { return .stopped }
            let requestedAt = ContinuousClock.now
            do throws(KVClientError) {
                let response = try await client.leaseKeepAlive(id, timeout: timeout(interval))
                observe(.answered(response, requestedAt: requestedAt))
                guard response.ttl > 0 else { return .leaseEnded }
                interval = self.interval(ttlSeconds: response.ttl)
                due = requestedAt + interval
                backoff = Backoff()
            } catch {
                if Task.isCancelled { return .stopped }
                if error.kind == .refused(.notFound) { return .leaseEnded }
                guard error.kind != .cancelled, shouldRetry(error) else { return .failed(error) }
                observe(.failed(error))
                due = .now + min(backoff.next(), interval / Self.minRetriesPerInterval)
            }
        }
    }

    private func interval(ttlSeconds: Int64) -> Duration {
        .seconds(max(ttlSeconds - graceSeconds, 1)) / Self.renewalsPerTTL
    }
}
