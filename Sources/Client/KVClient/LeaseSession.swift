/// Keeps a lease alive, together with the keys that are registered under it.
///
/// `start` grants the lease and registers the keys, `run` renews it until its task is cancelled,
/// and `end` revokes it. If the lease expires during an outage or is revoked, `run` grants a new
/// one and registers again.
///
/// It does not notice if its keys are deleted or overwritten, and a denial ends it. To register a
/// service instance, use `ServiceRegistration` of `KVDiscovery`.
public actor LeaseSession {
    /// The state of a session.
    public enum State: Equatable, Sendable {
        /// The session has not started.
        case idle
        /// The lease is alive and the registration has succeeded.
        case active(id: Int64, ttlSeconds: Int64)
        /// The last renewal failed and will be retried. The lease may still be alive.
        case unsure(id: Int64, KVClientError)
        /// The lease has expired or was revoked, and its keys are deleted. A new one is being
        /// granted.
        case lost(id: Int64)
        /// Granting or registering again failed, and will be retried.
        case reestablishing(KVClientError)
        /// Revoked by `end`.
        case ended
    }

    /// Writes the keys that are attached to the lease. It runs again for each new lease.
    public typealias Registration =
        @Sendable (_ client: KVClient, _ leaseID: Int64) async throws(KVClientError) -> Void

    private let client: KVClient
    private let ttlSeconds: Int64
    private let register: Registration
    private let observe: @Sendable (State) -> Void
    private var leaseID: Int64 = 0
    private var grantedSeconds: Int64 = 0
    /// From the call of `end`, even if that fails, until the next start.
    private var isEnding: Bool = false
    /// The work of `run`, which `end` cancels.
    private var runs: Set<Task<KVClientError?, Never>> = []
    /// The current state.
    public private(set) var state = State.idle

    /// Creates an idle session.
    ///
    /// - Parameters:
    ///   - client: the client that grants and renews the lease.
    ///   - ttlSeconds: how long the lease survives without a renewal.
    ///   - onChange: called on every state change. It must not block.
    ///   - register: writes the keys that are attached to the lease.
    public init(
        _ client: KVClient, ttlSeconds: Int64,
        onChange: @escaping @Sendable (State) -> Void = { _ in },
        register: @escaping Registration = { (_, _) throws(KVClientError) in }
    ) {
        self.client = client
        self.ttlSeconds = ttlSeconds
        self.register = register
        observe = onChange
    }

    /// Creates an idle session whose `register` can throw any error. Errors other than
    /// `KVClientError` are retried.
    public init(
        _ client: KVClient, ttlSeconds: Int64,
        onChange: @escaping @Sendable (State) -> Void = { _ in },
        register: @escaping @Sendable (_ client: KVClient, _ leaseID: Int64) async throws -> Void
    ) {
        self.init(client, ttlSeconds: ttlSeconds, onChange: onChange) {
            (client, lease) throws(KVClientError) in
            do {
                try await register(client, lease)
            } catch {
                throw error as? KVClientError
                    ?? KVClientError(.outcomeUnknown, cause: "registration failed: \(error)")
            }
        }
    }

    /// The lease ID, which changes when a lost lease is replaced.
    public var id: Int64 { leaseID }

    /// Grants the lease and registers.
    public func start() async throws(KVClientError) {
        isEnding = false
        try await establish()
    }

    /// Resumes an existing lease, for example after a restart, so that its keys are preserved.
    /// Grants a new lease if that one has expired, and registers in both cases.
    public func resume(_ id: Int64) async throws(KVClientError) {
        isEnding = false
        var remainingSeconds: Int64 = 0
        do throws(KVClientError) {
            remainingSeconds = try await client.leaseKeepAlive(id).ttl
        } catch {
            guard error.kind == .refused(.notFound) else { throw error }
        }
        guard remainingSeconds > 0 else { return try await establish() }
        try await activate(id, ttlSeconds: remainingSeconds)
    }

    /// Renews the lease until the task is cancelled or `end` is called, and first starts a session
    /// that has no lease. Throws only errors that a retry cannot fix, such as a rejected
    /// registration.
    public func run() async throws(KVClientError) {
        guard !isEnding, !Task.isCancelled else { return }
        let work = Task { await maintain() }
        runs.insert(work)
        defer { runs.remove(work) }
        let failure = await withTaskCancellationHandler {
            await work.value
        } onCancel: {
            work.cancel()
        }
        if let failure, !work.isCancelled { throw failure }
    }

    /// Ends `run` and revokes the lease, which deletes its keys. It works in a cancelled task too.
    public func end() async throws(KVClientError) {
        isEnding = true
        for work in runs { work.cancel() }
        guard leaseID != 0, state != .ended else { return }
        try await client.release(lease: leaseID)
        if isEnding { change(.ended) }
    }

    /// This is safe to retry after an unknown outcome: an orphaned lease expires, and the
    /// registration is idempotent.
    private func establish() async throws(KVClientError) {
        let granted = try await client.leaseGrant(ttlSeconds: ttlSeconds)
        try await activate(granted.id, ttlSeconds: granted.ttl)
    }

    private func activate(_ id: Int64, ttlSeconds: Int64) async throws(KVClientError) {
        guard !isEnding else {
            // `end` did not know this lease.
            try await client.release(lease: id)
            throw .cancelledByCaller
        }
        leaseID = id
        grantedSeconds = ttlSeconds
        try await register(client, id)
        guard !isEnding else { throw .cancelledByCaller }
        change(.active(id: id, ttlSeconds: ttlSeconds))
    }

    private var needsLease: Bool {
        switch state {
        case .lost, .reestablishing: true
        case .idle, .active, .unsure, .ended: leaseID == 0
        }
    }

    /// Returns the error that a retry cannot fix; nil if the task is cancelled.
    private func maintain() async -> KVClientError? {
        var backoff = Backoff()
        while !Task.isCancelled {
            do throws(KVClientError) {
                if needsLease { try await establish() }
                backoff = Backoff()
                try await renewUntilLost(leaseID)
            } catch {
                guard !Task.isCancelled else { break }
                change(needsLease ? .reestablishing(error) : .unsure(id: leaseID, error))
                guard error.isRetryable else { return error }
                try? await Task.sleep(for: backoff.next())
            }
        }
        return nil
    }

    private func renewUntilLost(_ id: Int64) async throws(KVClientError) {
        var renewal = LeaseRenewal(client, lease: id, ttlSeconds: grantedSeconds)
        renewal.shouldRetry = { $0.isRetryable }
        // The renewals wait neither for this actor nor for `onChange`.
        let (attempts, observer) = AsyncStream<LeaseRenewal.Attempt>.makeStream(
            bufferingPolicy: .bufferingNewest(1))
        let renewing = Task(executorPreference: DedicatedExecutor.requests) { @Sendable [renewal] in
            defer { observer.finish() }
            return await renewal.run { observer.yield($0) }
        }
        for await attempt in attempts {
            guard isMaintained(id) else { break }
            switch attempt {
            case .answered(let response, _):
                if response.ttl > 0 { change(.active(id: id, ttlSeconds: response.ttl)) }
            case .failed(let error): change(.unsure(id: id, error))
            }
        }
        renewing.cancel()
        switch await renewing.value {
        case .leaseEnded: if isMaintained(id) { change(.lost(id: id)) }
        case .stopped: break
        case .failed(let error): throw error
        }
    }

    /// Another call of `start` may have replaced the lease.
    private func isMaintained(_ id: Int64) -> Bool { id == leaseID && !Task.isCancelled }

    private func change(_ next: State) {
        guard next != state else { return }
        state = next
        observe(next)
    }
}

extension KVClientError {
    /// Whether the failure is a transient problem of a server or connection. For `outcomeUnknown`,
    /// retry only idempotent writes.
    public var isRetryable: Bool {
        switch kind {
        case .unreachable, .timedOut, .outcomeUnknown: true
        case .refused(let code): FailedAttempt.isTransient(code) || code == .resourceExhausted
        case .invalidEndpoint, .invalidAnswer, .cancelled: false
        }
    }
}
