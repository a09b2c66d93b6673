import EtcdMessages
import EtcdWire
import MartletSettings
import Synchronization

/// Obtains authentication tokens: one before the first request, and a new one whenever a server
/// rejects the current one. Like `ConnectionPool`, it is no actor.
final class Login: Sendable {
    /// The result of one login.
    struct Token: Equatable, Sendable {
        fileprivate let number: Int
        /// The credentials that were configured at that time.
        fileprivate let user: KVClientUser?
        /// Nil without a user, or if authentication is disabled.
        let text: String?
    }

    private struct State {
        /// The credentials of the last successful login.
        var accepted: KVClientUser?
        /// The most recent token of the client's cluster.
        var newest: Token?
        /// The tokens of other clusters, by endpoint. They must not replace `newest`.
        var foreign: [Int: Token] = [:]
        var issuedCount: Int = 0
        /// The logins in progress, by endpoint. Concurrent requests share one.
        var running: [Int: Task<Token, any Error>] = [:]
    }

    private enum TokenSourceResult {
        case issued(Token)
        case pending(Task<Token, any Error>)
    }

    private let pool: ConnectionPool
    private let timeout: Duration
    private let state: Mutex<State> = Mutex(State())

    private var accepted: KVClientUser? { state.withLock { $0.accepted } }

    init(_ pool: ConnectionPool, timeout: Duration) {
        self.pool = pool
        self.timeout = timeout
    }

    /// Returns the current token, or logs in at an endpoint.
    ///
    /// - Parameters:
    ///   - void: a token that a server has rejected.
    ///   - waitLimit: how long to wait for the login.
    func token(
        at endpoint: Int, insteadOf void: Token? = nil, waitLimit: Duration
    ) async throws(FailedAttempt) -> Token {
        do {
            switch tokenSource(at: endpoint, insteadOf: void) {
            case .issued(let token): return token
            case .pending(let task):
                return try await SharedTaskWait.value(of: task, timeout: waitLimit)
            }
        } catch let failure as FailedAttempt {
            throw failure
        } catch is CancellationError {
            throw .permanent(.cancelledByCaller)
        } catch {
            throw .retryable(
                KVClientError(
                    .timedOut, endpoint: pool.endpoints[endpoint].description,
                    cause: "no response to the login within "
                        + GoDuration.text(rounding: max(waitLimit, .zero)),
                    remedy:
                        "a login needs a leader: check that a majority is running, or raise the timeout"
                ))
        }
    }

    private func tokenSource(at endpoint: Int, insteadOf void: Token?) -> TokenSourceResult {
        let isForeign: Bool = isForeign(endpoint)
        return state.withLock { state in
            let held: Token? = isForeign ? state.foreign[endpoint] ?? state.newest : state.newest
            if let held, held != void { return .issued(held) }
            if let task = state.running[endpoint] { return .pending(task) }
            let task = Task(executorPreference: DedicatedExecutor.requests) {
                try await self.obtainToken(at: endpoint)
            }
            state.running[endpoint] = task
            return .pending(task)
        }
    }

    private func isForeign(_ endpoint: Int) -> Bool {
        guard let cluster = pool.cluster(at: endpoint) else { return false }
        return !pool.affinity.withLock { $0.admits(cluster) }
    }

    private func obtainToken(at endpoint: Int) async throws -> Token {
        defer { state.withLock { $0.running[endpoint] = nil } }
        let user = pool.credentials.reload(for: endpoint).user
        let text = try await logIn(asNewest: user, preferring: endpoint)
        let isForeign: Bool = isForeign(endpoint)
        return state.withLock { state in
            state.issuedCount += 1
            let token = Token(number: state.issuedCount, user: user, text: text)
            if isForeign {
                state.foreign[endpoint] = token
            } else {
                state.newest = token
            }
            return token
        }
    }

    /// A new password can reach the client before the cluster has it.
    private func logIn(asNewest user: KVClientUser?, preferring endpoint: Int)
        async throws(FailedAttempt) -> String?
    {
        guard let user else { return nil }
        do throws(FailedAttempt) {
            let text: String? = try await logIn(as: user, preferring: endpoint)
            if !isForeign(endpoint) { state.withLock { $0.accepted = user } }
            return text
        } catch {
            guard let accepted, accepted != user, error.cause.isLoginFailure else { throw error }
            return try await logIn(as: accepted, preferring: endpoint)
        }
    }

    /// Whether a new login may get past a denial. A request without a token runs as the
    /// certificate's user, so it lacks permissions instead of a login.
    func mayHelp(after denial: KVClientError, with token: Token, at endpoint: Int) -> Bool {
        let user: KVClientUser? = pool.credentials.reload(for: endpoint).user
        if user != token.user { return true }
        guard user != nil else { return false }
        return denial.requiresLogin || token.text == nil || user != accepted
    }

    /// A member that is behind refuses logins, but accepts another's token for its status.
    private func logIn(as user: KVClientUser, preferring endpoint: Int) async throws(FailedAttempt)
        -> String?
    {
        do throws(FailedAttempt) {
            return try await logIn(as: user, at: endpoint)
        } catch {
            for other in pool.order
            where other != endpoint && error.cause.isMemberBehind {
                if let token = try? await logIn(as: user, at: other), !isForeign(other) {
                    return token
                }
            }
            throw error
        }
    }

    private func logIn(as user: KVClientUser, at endpoint: Int) async throws(FailedAttempt)
        -> String?
    {
        var request = Etcdserverpb_AuthenticateRequest()
        request.name = user.name
        request.password = user.password
        let answer: [UInt8]
        do throws(FailedAttempt) {
            answer = try await pool.exchange(
                .authenticate, KVClient.encode(request), effect: .reads, at: endpoint,
                timeout: timeout, waitLimit: timeout)
        } catch {
            guard error.cause.matches(.authNotEnabled) else { throw error }
            return nil
        }
        do throws(KVClientError) {
            let response: Etcdserverpb_AuthenticateResponse = try KVClient.decode(
                answer, endpoint: pool.endpoints[endpoint])
            return response.token
        } catch {
            throw .permanent(error)
        }
    }
}

extension KVClientError {
    /// Whether the server rejected the request for a missing or invalid token, without executing
    /// it.
    var requiresLogin: Bool {
        [EtcdError.invalidAuthToken, .authRevisionOld, .userNameEmpty].contains {
            matches($0) && kind == .refused($0.code)
        }
    }

    var isLoginFailure: Bool { requiresLogin || matches(.authenticationFailed) }

    /// Whether other credentials might be allowed the request, which was not executed.
    var isDenial: Bool { requiresLogin || kind == .refused(.permissionDenied) }
}

extension KVClient {
    /// Makes one attempt at one endpoint. After a denial, renews the credentials and tries once more.
    func attempt(
        _ method: RPCMethod, _ message: [UInt8], effect: CallEffect, at index: Int,
        timeout: Duration, waitLimit: Duration, requiresLeader: Bool, staysInCluster: Bool = false
    ) async throws(FailedAttempt) -> [UInt8] {
        let start: ContinuousClock.Instant = .now
        let deadline: ContinuousClock.Instant = start + timeout
        var token = try await login?.token(at: index, waitLimit: min(timeout, waitLimit))
        var isRenewed = false
        while true {
            do throws(FailedAttempt) {
                return try await pool.exchange(
                    method, message, token: token?.text, effect: effect, at: index,
                    timeout: deadline - .now, waitLimit: waitLimit, requiresLeader: requiresLeader,
                    staysInCluster: staysInCluster)
            } catch {
                guard !isRenewed, error.cause.isDenial else { throw error }
                isRenewed = pool.renewCertificate(index, usedAt: start)
                if let login, let used = token,
                    login.mayHelp(after: error.cause, with: used, at: index)
                {
                    isRenewed = true
                    token = try await login.token(
                        at: index, insteadOf: used, waitLimit: deadline - .now)
                }
                guard isRenewed else { throw error }
            }
        }
    }

    /// The authentication metadata for a stream. A stream is not retried after a rejected token, so
    /// this first validates the token with a cheap read.
    func streamMetadata(
        at index: Int, reading key: [UInt8]
    ) async throws(KVClientError) -> [(name: String, value: String)] {
        guard let login, pool.credentials.reload(for: index).user != nil else { return [] }
        var request = Etcd.RangeRequest.keys(.key(key))
        request.countOnly = true
        request.serializable = true
        let _: Etcd.RangeResponse = try await call(.range, request, effect: .reads, at: index)
        do throws(FailedAttempt) {
            let token = try await login.token(at: index, waitLimit: configuration.commandTimeout)
            return token.text.map { [("token", $0)] } ?? []
        } catch {
            throw error.cause
        }
    }
}
