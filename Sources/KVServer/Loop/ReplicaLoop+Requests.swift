import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica
import NIOCore

/// Tracks each request from its submission until its response or cancellation.
extension ReplicaLoop {
    /// A request in progress.
    struct PendingRequest {
        let caller: any ReplicaCaller
        let tag: UInt64
        let timeoutMicroseconds: Microseconds?
        /// The request message, truncated if it is large.
        let request: [UInt8]
        let principal: Principal?
        /// The account charged `cost` for the request; nil for the server's own requests.
        let account: ClientAccount?
        let cost: Int

        func context(_ wait: ClientResponse.Wait = .none) -> RequestContext {
            RequestContext(request: request, principal: principal, wait: wait)
        }
    }

    /// For a larger message, only the first `truncatedRequestBytes` are retained for logging.
    private static let wholeRequestBytes = 4 << 10
    private static let truncatedRequestBytes = 512
    private static let renewalDelay: TimeAmount = .milliseconds(10)

    /// The number of requests in progress.
    var pendingRequestCount: Int { pendingRequests.count }

    /// Submits a request to the replica, and delivers the outcome to `caller`. All requests of one
    /// turn of the loop form one batch.
    ///
    /// - Parameters:
    ///   - origin: The client's address, encoded as `EntryExtras`. It is recorded when
    ///     authentication is enabled, and for changes that go into the change history.
    ///   - note: Further encoded `EntryExtras`, such as the reason for the change.
    @discardableResult
    func call(
        _ kind: ClientRequest.Kind, _ body: [UInt8], by principal: Principal? = nil,
        account: ClientAccount? = nil, from origin: @autoclosure () -> [UInt8] = [],
        note: [UInt8] = [], isCleanUp: Bool = false,
        timeoutMicroseconds: Microseconds? = nil, for caller: any ReplicaCaller, tag: UInt64 = 0
    ) -> RequestID {
        let shown =
            body.count > Self.wholeRequestBytes
            ? Array(body.prefix(Self.truncatedRequestBytes)) : body
        let cost: Int = ClientAccount.cost(ofRequestBytes: body.count)
        account?.chargeRequest(cost)
        let id = pendingRequests.append(
            PendingRequest(
                caller: caller, tag: tag, timeoutMicroseconds: timeoutMicroseconds,
                request: shown, principal: principal, account: account, cost: cost))
        let wantsOrigin = replica.isAuthEnabled || replica.retainsAutomaticChanges
        let extras: [UInt8] = note.isEmpty && wantsOrigin ? origin() : note
        var request = ClientRequest(
            id: id, kind: kind, body: body, principal: principal, extras: extras,
            timeoutMicroseconds: timeoutMicroseconds)
        request.client = account?.id ?? 0
        request.isCleanUp = isCleanUp
        if collectsRenewals, case .leaseKeepAlive = kind {
            collect(request)
        } else {
            submit(request)
        }
        return id
    }

    private func collect(_ renewal: ClientRequest) {
        renewals.append(renewal)
        guard renewals.count == 1 else { return }
        loop.scheduleTask(in: Self.renewalDelay) { self.renewals.takeAll().forEach(self.submit) }
    }

    func submit(_ request: ClientRequest) {
        requests.append(request)
        scheduleTurn()
    }

    @inline(__always)
    func removePending(_ request: RequestID) -> PendingRequest? {
        guard let call = pendingRequests.remove(request) else { return nil }
        call.account?.chargeRequest(-call.cost)
        return call
    }

    private func secretMarks(for keys: [ArraySlice<UInt8>]) -> SecretMarks {
        replica.secretMarks(for: keys.compactMap { CompiledRules.ruleLookupKey(of: $0) })
    }

    func validate(_ request: ClientRequest) {
        guard pendingRequests[request.id] != nil else { return }
        let secrets: SecretMarks = secretMarks(for: request.newValues.map(\.key))
        validator.validate(request, secrets: secrets) { [unowned self] result in
            switch result {
            case .success(let validated): submit(validated)
            case .failure(let failure):
                execute(.fail(request.id, failure))
                outlets?.turnEnded()
            }
        }
    }

    /// Checks values against this member's validation rules without writing them, and responds with
    /// the failures.
    func checkValues(_ message: [UInt8], for call: DeferredRequest) {
        do throws(EtcdError) {
            let values = try ValueCheckRequest(message)
            if let refusal = authorizationError(of: call.principal, writing: values.puts) {
                throw refusal
            }
            let secrets: SecretMarks = secretMarks(for: values.pairs.map(\.key))
            validator.check(values, secrets: secrets, header: replica.status.header(), for: call)
        } catch {
            call.fail(error)
        }
    }

    /// Authorizes a transaction's writes against this member's state. Returns the error, or nil if
    /// they are allowed.
    private func authorizationError(of principal: Principal?, writing transaction: TxnRequest)
        -> EtcdError?
    {
        if let refusal = authorizationError(of: principal, needsRoot: false) { return refusal }
        return replica.allows(transaction, to: principal) ? nil : .permissionDenied
    }

    /// Waits until this member has every acknowledged write. The result is false if that cannot be
    /// confirmed, but a backup should be taken anyway.
    func prepareBackup(_ done: @escaping (Result<Bool, RequestFailure>) -> Void) {
        let callback = ResponseCallback { [self] result in
            guard case .failure(let failure) = result else { return done(.success(true)) }
            done(replica.allowsBackup(after: failure) ? .success(false) : .failure(failure))
        }
        call(.barrier, [], timeoutMicroseconds: replica.backupTimeoutMicroseconds, for: callback)
    }

    /// Cancels a request. Returns nil if it has already completed.
    @discardableResult
    func cancel(_ request: RequestID) -> (tag: UInt64, past: RequestContext)? {
        guard let call = removePending(request) else { return nil }
        validator.cancel(request)
        hasCancellations = true
        replica.cancel(request)
        return (call.tag, call.context())
    }

    /// Cancels a request, but still delivers the outcome of a write that a leader may have.
    func withdraw(_ request: RequestID) {
        if !replica.cancel(request) { cancel(request) }
    }
}
