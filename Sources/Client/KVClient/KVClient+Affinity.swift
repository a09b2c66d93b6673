import EtcdMessages
import EtcdWire
import Logging
import Synchronization

/// Keeps requests in the client's cluster, as `ClusterAffinity` decides.
extension KVClient {
    /// Like `attempt`, but it sends no write to another cluster, and returns no response from one.
    func attemptInCluster(
        _ method: RPCMethod, _ message: [UInt8], effect: CallEffect, at index: Int,
        timeout: Duration, waitLimit: Duration, requiresLeader: Bool
    ) async throws(FailedAttempt) -> [UInt8] {
        let deadline: ContinuousClock.Instant = .now + timeout
        // An overloaded member serves renewals first, so they must not wait for another request.
        let isCheckedAfterwards: Bool = method == .leaseKeepAlive || method == .memberList
        if !isCheckedAfterwards, !pool.isInCluster(index) {
            _ = try await attemptInCluster(
                .memberList, [], effect: .reads, at: index,
                timeout: min(timeout, waitLimit, configuration.commandTimeout),
                waitLimit: waitLimit, requiresLeader: false)
        }
        let response: [UInt8]
        do throws(FailedAttempt) {
            response = try await attempt(
                method, message, effect: effect, at: index, timeout: deadline - .now,
                waitLimit: waitLimit, requiresLeader: requiresLeader,
                staysInCluster: !isCheckedAfterwards)
        } catch {
            guard isCheckedAfterwards, case .permanent(let cause) = error,
                case .refused = cause.kind, !pool.isInCluster(index)
            else { throw error }
            // Another cluster may have other passwords, and must not keep the client from its own.
            // Behind a load balancer, that takes a new connection.
            pool.disconnect(index)
            throw .noConnection(cause)
        }
        if effect == .reads, let refusal = refusal(of: Self.clusterID(in: response), at: index) {
            throw .retryable(refusal)
        }
        return response
    }

    /// The ID in the header with which every response begins; 0 if there is none.
    static func clusterID(in response: [UInt8]) -> UInt64 {
        var message = WireReader(response[...])
        guard let outer = try? message.nextTag(), outer.fieldNumber == 1,
            let bytes = try? message.readBytes(outer)
        else { return 0 }
        var header = WireReader(bytes)
        guard let inner = try? header.nextTag(), inner.fieldNumber == 1 else { return 0 }
        return (try? header.readUInt64(inner)) ?? 0
    }

    /// The error for a response from another cluster. It starts a survey, after which a retry may
    /// succeed. No request waits for that, because the next endpoint may serve at once.
    func refusal(of cluster: UInt64, at index: Int) -> KVClientError? {
        guard !pool.affinity.withLock({ $0.admits(cluster) }) else { return nil }
        if pool.affinity.withLock({ $0.beginSurvey(now: .now) }) {
            Task(executorPreference: DedicatedExecutor.requests) { await self.survey() }
        }
        return KVClientError(
            .unreachable, endpoint: endpoints[index].description,
            cause: "it serves \(Self.name(cluster)), which is not this client's",
            remedy: "remove the endpoint, or restart the client to use that cluster")
    }

    private func survey() async {
        let start: ContinuousClock.Instant = .now
        let sightings = await withTaskGroup(of: ClusterAffinity.Sighting?.self) { group in
            for index in pool.order { group.addTask { await self.examine(index) } }
            var found: [ClusterAffinity.Sighting] = []
            for await case let sighting? in group { found.append(sighting) }
            return found.sorted { $0.endpoint < $1.endpoint }
        }
        guard !pool.shutDown.isOpen else { return }
        let declared: [Int] = pool.credentials.roster.withLock { $0.declared }
        let decision: ClusterAffinity.ReviewResult? = pool.affinity.withLock {
            $0.review(sightings, declared: declared, askedAt: start, now: .now)
        }
        switch decision {
        case .stays(let own, let other, let index):
            warn("staying with \(Self.name(own)); \(endpoints[index]) serves \(Self.name(other))")
        case .moves(let old, let new, let index):
            pool.prefer(index)
            warn("moving to \(Self.name(new)) at \(endpoints[index]); \(Self.name(old)) is gone")
        case nil: break
        }
        guard pool.affinity.withLock({ $0.beginRedial(now: .now) }) else { return }
        for sighting in sightings where !pool.isInCluster(sighting.endpoint) {
            pool.disconnect(sighting.endpoint)
        }
    }

    private func examine(_ index: Int) async -> ClusterAffinity.Sighting? {
        guard let list = try? await inquire(.memberList, [], at: index) else {
            // A login can fail during an election, but the connection still shows who is there.
            guard pool.isInCluster(index) else { return nil }
            return pool.cluster(at: index).map {
                ClusterAffinity.Sighting(endpoint: index, cluster: $0, hasQuorum: false)
            }
        }
        var hasQuorum: Bool = true
        do throws(FailedAttempt) {
            _ = try await inquire(.range, Self.encode(Self.healthRequest), at: index)
        } catch {
            hasQuorum =
                error.cause.kind == .refused(.permissionDenied) || error.cause.isMemberBehind
        }
        let sighting = ClusterAffinity.Sighting(
            endpoint: index, cluster: Self.clusterID(in: list), hasQuorum: hasQuorum)
        if pool.affinity.withLock({ $0.admits(sighting.cluster) }) { return sighting }
        return await addingOrigin(to: sighting)
    }

    /// Asks a member when it started and whether it was restored. etcd does not say. Returns nil
    /// without a response, so that a copy does not pass for etcd.
    private func addingOrigin(to member: ClusterAffinity.Sighting) async -> ClusterAffinity
        .Sighting?
    {
        let asked: ContinuousClock.Instant = .now
        let status: [UInt8]
        do throws(FailedAttempt) {
            status = try await inquire(.status, [], at: member.endpoint)
        } catch {
            return error.cause.isRetryable ? nil : member
        }
        guard Self.clusterID(in: status) == member.cluster,
            let details = try? MemberDetails(decoding: status[...])
        else { return nil }
        var sighting: ClusterAffinity.Sighting = member
        sighting.startedAt = details.uptimeMicroseconds.map {
            ContinuousClock.now - Duration.microseconds($0)
        }
        sighting.restoredAt = details.restoreAgeMicroseconds.map { asked - .microseconds($0) }
        sighting.source = details.sourceClusterID
        sighting.superseded = details.supersededClusterID
        return sighting
    }

    private func inquire(_ method: RPCMethod, _ message: [UInt8], at index: Int)
        async throws(FailedAttempt) -> [UInt8]
    {
        try await attempt(
            method, message, effect: .reads, at: index, timeout: configuration.commandTimeout,
            waitLimit: configuration.commandTimeout, requiresLeader: method == .range)
    }

    private func warn(_ text: String) {
        if let warn = configuration.warn { return warn(text) }
        (configuration.logger ?? Logger(label: "KVClient")).warning("\(text)")
    }

    private static func name(_ cluster: UInt64) -> String {
        "cluster \(String(cluster, radix: 16))"
    }
}
