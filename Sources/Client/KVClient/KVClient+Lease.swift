import EtcdMessages
import EtcdWire
import MartletHTTP2

extension KVClient {
    /// Grants a lease.
    ///
    /// - Parameters:
    ///   - ttlSeconds: the time to live without a renewal. The server may raise it.
    ///   - id: the lease ID; 0 lets the server choose.
    public func leaseGrant(
        ttlSeconds: Int64, id: Int64 = 0
    ) async throws(KVClientError) -> Etcd.LeaseGrantResponse {
        var request = Etcdserverpb_LeaseGrantRequest()
        request.ttl = ttlSeconds
        request.id = id
        return try await call(.leaseGrant, request, effect: .writes)
    }

    /// Revokes a lease, which deletes the keys attached to it.
    public func leaseRevoke(
        _ id: Int64
    ) async throws(KVClientError) -> Etcd.LeaseRevokeResponse {
        var request = Etcdserverpb_LeaseRevokeRequest()
        request.id = id
        return try await call(.leaseRevoke, request, effect: .writes)
    }

    /// Revokes a lease unless it has ended, even if the task is cancelled. The command timeout
    /// bounds it.
    package func release(lease id: Int64) async throws(KVClientError) {
        let revocation = Task(executorPreference: DedicatedExecutor.requests) {
            () -> KVClientError? in
            // Repeating a revocation is safe, so half of the time is kept for another member.
            let timeout = self.configuration.commandTimeout
            let deadline = ContinuousClock.now + timeout
            let failure = await self.attemptRevocation(of: id, timeout: timeout / 2)
            guard failure?.isRetryable == true else { return failure }
            return await self.attemptRevocation(of: id, timeout: deadline - .now)
        }
        if let error = await revocation.value, error.kind != .refused(.notFound) { throw error }
    }

    private func attemptRevocation(of id: Int64, timeout: Duration) async -> KVClientError? {
        var request = Etcdserverpb_LeaseRevokeRequest()
        request.id = id
        do throws(KVClientError) {
            let _: Etcd.LeaseRevokeResponse = try await call(
                .leaseRevoke, request, effect: .writes, timeout: timeout)
            return nil
        } catch {
            return error
        }
    }

    /// Renews a lease once. Renewals are idempotent, so this fails over like a read.
    ///
    /// - Returns: the response, whose TTL is 0 if the lease does not exist.
    public func leaseKeepAlive(
        _ id: Int64, timeout: Duration? = nil
    ) async throws(KVClientError) -> Etcd.LeaseKeepAliveResponse {
        var request = Etcdserverpb_LeaseKeepAliveRequest()
        request.id = id
        return try await call(.leaseKeepAlive, request, effect: .reads, timeout: timeout)
    }

    /// Reads a lease's remaining time to live.
    ///
    /// - Parameters:
    ///   - id: the lease ID.
    ///   - keys: whether to list the attached keys too.
    /// - Returns: the response, whose TTL is -1 if the lease does not exist.
    public func leaseTimeToLive(
        _ id: Int64, keys: Bool = false
    ) async throws(KVClientError) -> Etcd.LeaseTimeToLiveResponse {
        var request = Etcdserverpb_LeaseTimeToLiveRequest()
        request.id = id
        request.keys = keys
        return try await call(.leaseTimeToLive, request, effect: .reads)
    }

    /// Lists all leases.
    public func leaseList() async throws(KVClientError) -> Etcd.LeaseLeasesResponse {
        try await call(.leaseLeases, Etcdserverpb_LeaseLeasesRequest(), effect: .reads)
    }
}
