import EtcdWire
import MartletHTTP2
import MartletSettings
import NIOCore

extension ConnectionPool {
    /// Sends one unary request, without retries.
    ///
    /// - Parameters:
    ///   - timeout: the limit for the whole request.
    ///   - waitLimit: the limit for connecting.
    ///   - requiresLeader: whether a member without a leader rejects the request.
    ///   - staysInCluster: whether the connection must be known to reach the client's cluster.
    func exchange(
        _ method: RPCMethod, _ message: [UInt8], token: String? = nil, effect: CallEffect,
        at index: Int, timeout: Duration, waitLimit: Duration, requiresLeader: Bool = false,
        staysInCluster: Bool = false
    ) async throws(FailedAttempt) -> [UInt8] {
        let connection: GRPCClientConnection
        let started = ContinuousClock.now
        do {
            connection = try await self.connection(index, waitLimit: waitLimit)
        } catch {
            throw .noConnection(error)
        }
        guard !staysInCluster || isInCluster(index, on: connection) else {
            throw .retryable(
                KVClientError(
                    .unreachable, endpoint: endpoints[index].description,
                    cause: "the connection was replaced"))
        }
        let remaining = timeout - (ContinuousClock.now - started)
        var metadata = token.map { [(name: "token", value: $0)] } ?? []
        // Without this, a member in a minority partition would block the request indefinitely.
        if method.mayWaitLong || requiresLeader { metadata.append(("hasleader", "true")) }
        if effect == .writes, let reason = ChangeScope.reason.map(PercentCoding.encode) ?? reason {
            metadata += [("martlet-reason", reason), ChangeScope.metadata]
            if let author { metadata.append((ChangeOrigin.authorHeader, author)) }
        }
        var request = GRPCRequest(
            path: method.path, metadata: metadata,
            timeoutNanoseconds: max(TimeAmount(remaining).nanoseconds, 1))
        // A lock waiter that leaves its only member would lose its place for nothing.
        request.endsOnSilence = method.mayWaitLong && order.count > 1
        request.endsForOtherServer = method.mayWaitLong
        do {
            let response: [UInt8] = try await connection.unary(request, message)
            record(cluster: KVClient.clusterID(in: response), at: index, on: connection)
            return response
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
