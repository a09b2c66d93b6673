import EtcdMessages
import Synchronization

/// Renews the lease of a lock's waiter or holder, and cancels its work if the lock may be lost.
///
/// Each contender has a key under the lock's name, attached to its own lease, and the oldest key
/// holds the lock. If the holder crashes, its lease expires and the next contender follows. A
/// holder that is only cut off must stop by itself. The keeper therefore counts the TTL from the
/// time at which it sent the last successful renewal, which is before the server received it, and
/// cancels the work when that time is up. The lease lasts a grace period longer, in which the work
/// can end. The keeper also watches the key, because renewals still succeed after another client
/// has deleted it.
///
/// The lease is revoked only after the work has returned, so that a successor does not overlap with
/// its cleanup. Renewals and the deadline run on dedicated threads, so that work that blocks the
/// cooperative thread pool cannot delay them. None of this stops a process that was paused as a
/// whole; the protected resource must check `LockHandle.fencingToken` for that.
final class LockKeeper: Sendable {
    private struct State {
        /// The earliest time at which the server may grant the lock to the next waiter.
        var expiry: ContinuousClock.Instant
        var renewalFailure: KVClientError?
        var lock: LockHandle?
    }

    /// How long a lock is held before its key is watched. Most locks are released sooner.
    private static let watchDelay: Duration = .milliseconds(100)

    /// The time for the cancellation to arrive, and for a process to die of KILL.
    private static let stopDelay: Duration = .milliseconds(200)

    private let client: KVClient
    private let name: [UInt8]
    private let lease: Etcd.LeaseGrantResponse
    private let graceSeconds: Int64
    private let requestedAt: ContinuousClock.Instant
    private let onRenewal: @Sendable (KVClientError?) -> Void
    private let acquired: Latch = .init()
    private let state: Mutex<State>

    /// Grants the lease. `onRenewal` receives each renewal's error, or nil for a success.
    init(
        _ client: KVClient, name: [UInt8], ttlSeconds: Int64, graceSeconds: Int64,
        onRenewal: @escaping @Sendable (KVClientError?) -> Void
    ) async throws(KVClientError) {
        let requestedAt = ContinuousClock.now
        // The server rejects a TTL that is too large.
        let lease = try await client.leaseGrant(
            ttlSeconds: min(max(ttlSeconds, 1), .max - graceSeconds) + graceSeconds)
        self.client = client
        self.name = name
        self.lease = lease
        self.graceSeconds = graceSeconds
        self.requestedAt = requestedAt
        self.onRenewal = onRenewal
        state = Mutex(State(expiry: requestedAt + .seconds(lease.ttl)))
    }

    /// Acquires the lock with the lease, runs `body`, and revokes the lease once that has returned.
    func hold<Value: Sendable>(
        acquire: @escaping @Sendable (_ lease: Int64) async throws -> LockHandle,
        body: @escaping @Sendable (LockHandle) async throws -> Value
    ) async throws -> Value {
        // These are not child tasks. The renewals must continue after the caller is cancelled, and
        // a loss must cancel the work even if the caller's task gets no thread.
        let work = Task {
            let lock = try await acquire(lease.id)
            guard !Task.isCancelled else { throw KVClientError.cancelledByCaller }
            guard remaining > .zero else { throw overdue }
            state.withLock { $0.lock = lock }
            acquired.open()
            return try await body(lock)
        }
        let keeping = Task(executorPreference: DedicatedExecutor.deadlines) {
            await self.keep(onLoss: { work.cancel() })
        }
        let result = await withTaskCancellationHandler {
            await work.result
        } onCancel: {
            work.cancel()
        }
        keeping.cancel()
        let loss = await keeping.value
        // If this fails, the next waiter follows when the lease expires.
        try? await client.release(lease: lease.id)
        if let loss { throw loss }
        return try result.get()
    }

    /// The time until the work must be cancelled.
    private var remaining: Duration {
        let untilExpiry: Duration = ContinuousClock.now.duration(to: state.withLock { $0.expiry })
        return untilExpiry - .seconds(graceSeconds) - Self.stopDelay
    }

    private var overdue: LockLostError {
        let silence = KVClientError(
            .timedOut, cause: "no renewal was answered within the TTL",
            remedy: "check the cluster and this process for pauses, or raise the TTL")
        return LockLostError(name: name, cause: state.withLock { $0.renewalFailure } ?? silence)
    }

    /// Like the three methods below, returns nil if the task is cancelled.
    private func keep(onLoss: @Sendable () -> Void) async -> LockLostError? {
        await withTaskGroup(of: LockLostError?.self) { group in
            group.addTask { await self.waitUntilOverdue() }
            group.addTask { await self.renewUntilLost() }
            group.addTask(executorPreference: DedicatedExecutor.requests) {
                await self.waitUntilDeleted()
            }
            defer { group.cancelAll() }
            guard case let loss?? = await group.next() else { return nil }
            onLoss()
            return loss
        }
    }

    private func waitUntilOverdue() async -> LockLostError? {
        while (try? await DedicatedExecutor.sleep(for: remaining)) != nil {
            if remaining <= .zero { return overdue }
        }
        return nil
    }

    private func renewUntilLost() async -> LockLostError? {
        var renewal = LeaseRenewal(client, lease: lease.id, ttlSeconds: lease.ttl)
        renewal.grantedAt = requestedAt
        renewal.graceSeconds = graceSeconds
        // With several endpoints, a request fails over within its timeout, so it gets all the
        // remaining time. With one, such as a load balancer, only a new attempt can reach another
        // member, so each attempt is limited to one interval.
        renewal.timeout = { interval in
            self.client.pool.order.count > 1 ? self.remaining : min(self.remaining, interval)
        }
        renewal.isWanted = { self.remaining > .zero }
        // A password or a role may be repaired before the lease ends.
        renewal.shouldRetry = { $0.isRetryable || $0.isDenial || $0.isLoginFailure }
        switch await renewal.run({ record($0) }) {
        case .leaseEnded: return LockLostError(name: name, cause: nil)
        case .failed(let error): return LockLostError(name: name, cause: error)
        case .stopped: return Task.isCancelled ? nil : overdue
        }
    }

    /// Detects a revocation before the next renewal would, and a deletion of the key, which no
    /// renewal detects.
    private func waitUntilDeleted() async -> LockLostError? {
        await acquired.wait()
        guard (try? await DedicatedExecutor.sleep(for: Self.watchDelay)) != nil else { return nil }
        guard let lock = state.withLock({ $0.lock }) else {
            preconditionFailure("the lock must be recorded before it is announced")
        }
        // While the server rejects the watch, the renewals still detect the end of the lease.
        for await update in client.follow(.key(lock.key)).retryingRejections() {
            let isDeleted: Bool =
                switch update {
                case .state(let pairs, _): pairs.first?.createRevision != lock.fencingToken
                case .changes(let events, _): events.contains { $0.type == .delete }
                case .interrupted, .resumed: false
                }
            if isDeleted { return LockLostError(name: name, cause: nil) }
        }
        return Task.isCancelled ? nil : LockLostError(name: name, cause: .clientShutDown)
    }

    private func record(_ attempt: LeaseRenewal.Attempt) {
        switch attempt {
        case .answered(let response, let requestedAt):
            guard response.ttl > 0 else { return }
            state.withLock { state in
                state.expiry = requestedAt + .seconds(response.ttl)
                state.renewalFailure = nil
            }
            onRenewal(nil)
        case .failed(let error):
            state.withLock { $0.renewalFailure = error }
            onRenewal(error)
        }
    }
}
