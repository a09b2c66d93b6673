/// Keeps a lease alive, together with the keys that are registered under it.
///
/// `start` grants the lease and registers the keys, `run` renews it until its task is cancelled,
/// and `end` revokes it. If the lease expires during an outage or is revoked, `run` grants a new
/// one and registers again.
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

    /// Renewals per TTL. The lease survives two failed renewals.
    private static let renewalsPerTTL: Int64 = 3

    private let client: KVClient
    private let ttlSeconds: Int64
    private let register: Registration
    private let observe: @Sendable (State) -> Void
    private var leaseID: Int64 = 0
    private var grantedSeconds: Int64 = 0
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
        let granted = try await client.leaseGrant(ttlSeconds: ttlSeconds)
        leaseID = granted.id
        grantedSeconds = granted.ttl
        try await register(client, granted.id)
        change(.active(id: granted.id, ttlSeconds: granted.ttl))
    }

    /// Resumes an existing lease, for example after a restart, so that its keys are preserved.
    /// Grants a new lease if that one has expired, and registers in both cases.
    public func resume(_ id: Int64) async throws(KVClientError) {
        do throws(KVClientError) {
            let response = try await client.leaseKeepAlive(id)
            guard response.ttl > 0 else { return try await start() }
            leaseID = id
            grantedSeconds = response.ttl
        } catch {
            guard case .refused(.notFound) = error.kind else { throw error }
            return try await start()
        }
        try await register(client, id)
        change(.active(id: id, ttlSeconds: grantedSeconds))
    }

    /// Renews the lease until the task is cancelled. Throws only errors that a retry cannot fix,
    /// such as a rejected registration.
    public func run() async throws(KVClientError) {
        precondition(leaseID != 0, "a session must be started before it runs")
        var backoff = Backoff()
        var pause = renewalInterval
        while true {
            do {
                try await Task.sleep(for: pause)
            } catch {
                return
            }
            do throws(KVClientError) {
                try await renew()
                backoff = Backoff()
                pause = renewalInterval
            } catch {
                guard !Task.isCancelled else { return }
                guard error.isRetryable else { throw error }
                pause = min(backoff.next(), renewalInterval)
            }
        }
    }

    /// Revokes the lease, which deletes its keys.
    public func end() async throws(KVClientError) {
        guard leaseID != 0, state != .ended else { return }
        _ = try await client.leaseRevoke(leaseID)
        change(.ended)
    }

    private var renewalInterval: Duration {
        .milliseconds(max(grantedSeconds, 1) * 1_000 / Self.renewalsPerTTL)
    }

    private func renew() async throws(KVClientError) {
        switch state {
        case .lost, .reestablishing: return try await reestablish()
        case .idle, .active, .unsure, .ended: break
        }
        do throws(KVClientError) {
            let response = try await client.leaseKeepAlive(leaseID, timeout: renewalInterval)
            guard response.ttl > 0 else {
                change(.lost(id: leaseID))
                return try await reestablish()
            }
            change(.active(id: leaseID, ttlSeconds: response.ttl))
        } catch {
            if case .refused(.notFound) = error.kind {
                change(.lost(id: leaseID))
                return try await reestablish()
            }
            if !Task.isCancelled, state.isActiveOrUnsure { change(.unsure(id: leaseID, error)) }
            throw error
        }
    }

    /// This is safe to retry after an unknown outcome: an orphaned lease expires, and the
    /// registration is idempotent.
    private func reestablish() async throws(KVClientError) {
        do throws(KVClientError) {
            try await start()
        } catch {
            if !Task.isCancelled { change(.reestablishing(error)) }
            throw error
        }
    }

    private func change(_ next: State) {
        guard next != state else { return }
        state = next
        observe(next)
    }
}

extension LeaseSession.State {
    fileprivate var isActiveOrUnsure: Bool {
        switch self {
        case .active, .unsure: true
        case .idle, .lost, .reestablishing, .ended: false
        }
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
