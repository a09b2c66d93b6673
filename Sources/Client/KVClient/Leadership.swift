import Logging
import ServiceLifecycle
import Synchronization

/// A service that campaigns in an election, and runs a job while it leads.
///
/// The job is cancelled if the leadership is lost or the service stops. Whenever the job has
/// returned or thrown, the service resigns and, after a pause, campaigns again.
///
/// Candidates queue as for `KVClient.withLock`, each with its own lease, and the oldest one leads.
/// A leader that cannot renew its lease within the TTL cancels its job, five seconds before
/// the cluster may elect the next one. A paused process notices that too late, so the job should guard its
/// writes with `LockHandle.isHeld` or the fencing token.
public final class Leadership: Service {
    private struct State {
        var isLeader: Bool = false
        var failure: KVClientError?
    }

    private let election: [UInt8]
    private let value: [UInt8]
    private let client: KVClient
    private let ttlSeconds: Int64
    private let logger: Logger
    private let job: @Sendable (LockHandle) async throws -> Void
    private let state: Mutex<State> = Mutex(State())

    /// Creates a candidate. It campaigns once `run` is called.
    ///
    /// - Parameters:
    ///   - election: the election's name, which is the prefix of its keys.
    ///   - client: the client for all requests. Its logger, if it has one, receives the log.
    ///   - value: what the election's observers see while this candidate leads.
    ///   - ttlSeconds: how long the leader tolerates an outage. After its crash, the next one
    ///     follows up to five seconds later than that.
    ///   - job: the leader's work, which should run until it is cancelled.
    public init(
        of election: String, _ client: KVClient, value: String, ttlSeconds: Int64 = 10,
        job: @escaping @Sendable (LockHandle) async throws -> Void
    ) {
        self.election = Array(election.utf8)
        self.value = Array(value.utf8)
        self.client = client
        self.ttlSeconds = ttlSeconds
        self.job = job
        logger = client.serviceLogger(about: "election", election)
    }

    /// Whether the job is running, and has not been cancelled.
    public var isLeader: Bool { state.withLock { $0.isLeader } }

    /// Why the campaign or the renewals are failing; nil if they are not.
    public var failure: KVClientError? { state.withLock { $0.failure } }

    /// Campaigns until a graceful shutdown or cancellation, then waits for the job and resigns.
    ///
    /// Throws only if access is denied at the start, or if the client is shut down.
    public func run() async throws {
        try await cancelWhenGracefulShutdown {
            try await self.checkAccess()
            try await self.campaignRepeatedly()
        }
    }

    /// Checks the permission to campaign, without writing. The campaign itself gets no response
    /// until it wins.
    private func checkAccess() async throws(KVClientError) {
        let key = KVClient.candidates(election).start
        do throws(KVClientError) {
            try await client.checkPermissions(for: [.put(key, value)])
        } catch {
            if error.isDenial || error.isLoginFailure { throw error }
        }
    }

    private func campaignRepeatedly() async throws(KVClientError) {
        var backoff = Backoff.afterRejection
        while !Task.isCancelled {
            do {
                try await client.withLock(
                    election, value: value, ttlSeconds: ttlSeconds, timeout: nil,
                    onRenewal: { self.record($0) }, onInterruption: { self.record($0) },
                    { await self.lead($0) })
            } catch let error as KVClientError {
                guard !Task.isCancelled else { return }
                guard error.kind != .cancelled else { throw error }
                record(error)
            } catch {
                guard !Task.isCancelled else { return }
                logger.warning("campaigning again", metadata: ["error": "\(error)"])
                backoff = .afterRejection
            }
            try? await Task.sleep(for: backoff.next())
        }
    }

    private func lead(_ lock: LockHandle) async {
        state.withLock { $0 = State(isLeader: true) }
        logger.info("elected", metadata: ["token": "\(lock.fencingToken)"])
        do {
            try await withTaskCancellationHandler {
                try await job(lock)
            } onCancel: {
                state.withLock { $0.isLeader = false }
            }
        } catch {
            if !Task.isCancelled {
                logger.error("the leader's job failed", metadata: ["error": "\(error)"])
            }
        }
        state.withLock { $0.isLeader = false }
        logger.info("no longer the leader")
    }

    private func record(_ failure: KVClientError?) {
        let previous = state.withLock { exchange(&$0.failure, with: failure) }
        guard failure?.kind != previous?.kind else { return }
        guard let failure else { return logger.notice("the candidacy is renewed again") }
        logger.warning("cannot keep up the candidacy; retrying", metadata: ["error": "\(failure)"])
    }
}
