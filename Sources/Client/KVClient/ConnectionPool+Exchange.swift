import EtcdWire
import MartletHTTP2
import NIOCore

extension ConnectionPool {
    /// Sends one unary request, without retries.
    ///
    /// - Parameters:
    ///   - timeout: the limit for the whole request.
    ///   - waitLimit: the limit for connecting.
    ///   - requiresLeader: whether a member without a leader rejects the request.
    func exchange(
        _ method: RPCMethod, _ message: [UInt8], token: String? = nil, effect: CallEffect,
        at index: Int, timeout: Duration, waitLimit: Duration, requiresLeader: Bool = false
    ) async throws(FailedAttempt) -> [UInt8] {
        let connection: GRPCClientConnection
        let started = ContinuousClock.now
        do {
            connection = try await self.connection(index, waitLimit: waitLimit)
        } catch {
            throw .noConnection(error)
        }
        let remaining = timeout - (ContinuousClock.now - started)
        var metadata = token.map { [(name: "token", value: $0)] } ?? []
        // Without this, a member in a minority partition would block the request indefinitely.
        if method.mayWaitLong || requiresLeader { metadata.append(("hasleader", "true")) }
        if let reason, effect == .writes {
            metadata += [("martlet-reason", reason), ChangeScope.metadata]
        }
        var request = GRPCRequest(
            path: method.path, metadata: metadata,
            timeoutNanoseconds: max(TimeAmount(remaining).nanoseconds, 1))
        // A lock waiter that leaves its only member would lose its place for nothing.
        request.endsOnSilence = method.mayWaitLong && endpoints.count > 1
        request.endsForOtherServer = method.mayWaitLong
        do {
            return try await connection.unary(request, message)
        } catch {
            discard(connection, index, after: error)
            let failed = FailedAttempt(
                error, effect: effect, endpoint: endpoints[index].description)
            if Task.isCancelled, case .retryable = failed { throw .permanent(.cancelledByCaller) }
            if requiresLeader, error.status.matches(.noLeader) {
                throw .retryable(failed.cause)
            }
            throw failed
        }
    }
}
