import EtcdWire
import HTTP2
import NIOCore

extension ConnectionPool {
    /// Sends one unary request, without retries.
    ///
    /// - Parameters:
    ///   - timeout: the limit for the whole request.
    ///   - waitLimit: the limit for connecting.
    nonisolated func exchange(
        _ method: RPCMethod, _ message: [UInt8], token: String? = nil, effect: CallEffect,
        at index: Int, timeout: Duration, waitLimit: Duration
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
        if method.mayWaitLong { metadata.append(("hasleader", "true")) }
        if let reason, effect == .writes { metadata.append(("martlet-reason", reason)) }
        let request = GRPCRequest(
            path: method.path, metadata: metadata,
            timeoutNanoseconds: max(TimeAmount(remaining).nanoseconds, 1))
        do {
            return try await connection.unary(request, message)
        } catch {
            // A server that did not respond may be frozen. Send it nothing more until it has
            // responded on a new connection.
            if error.reach != .answered,
                [.unavailable, .deadlineExceeded].contains(error.status.code)
            {
                await discard(connection, index)
            }
            let failed = FailedAttempt(
                error, effect: effect, endpoint: endpoints[index].description)
            if Task.isCancelled, case .retryable = failed { throw .permanent(.cancelledByCaller) }
            throw failed
        }
    }
}
