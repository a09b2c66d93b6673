import EtcdMessages
import EtcdWire
import KVClient
import MartletChanges

/// One round of `endpoint health`.
struct HealthProbe: Sendable {
    let globals: GlobalOptions
    let ignoresAlarms: Bool

    private struct Target: Sendable {
        let endpoint: Endpoint
        /// The member that must respond there, with `--cluster`.
        var member: Etcd.Member?
    }

    /// Checks `--endpoints`.
    func checkEndpoints() async throws(KVClientError) -> [EndpointHealth] {
        try await check(globals.connection.endpointList().map { Target(endpoint: $0) })
    }

    /// Checks every member. A voter that has never started fails, because the quorum counts it.
    func checkMembers() async throws(KVClientError) -> [EndpointHealth] {
        let client: KVClient = try globals.makeClient()
        let members: [Etcd.Member]
        do throws(KVClientError) {
            members = try await client.memberList().members
        } catch {
            await client.shutdown()
            guard error.kind != .invalidEndpoint else { throw error }
            return [EndpointHealth(endpoint: client.endpoints[0], result: .failure(error))]
        }
        await client.shutdown()
        var targets: [Target] = []
        for member in members {
            for url in member.clientUrls {
                targets.append(Target(endpoint: try Endpoint(url), member: member))
            }
        }
        let unstarted: [Etcd.Member] = members.filter { $0.clientUrls.isEmpty && !$0.isLearner }
        return try await check(targets) + unstarted.map(Self.unstarted)
    }

    private static func unstarted(_ member: Etcd.Member) -> EndpointHealth {
        let id = String(member.id, radix: 16)
        let name: String = member.peerUrls.first ?? id
        let error = KVClientError(
            .unreachable, endpoint: name, cause: "member \(id) has never started",
            remedy: "start it, or run kvctl member remove \(id) if it was added by mistake")
        return EndpointHealth(name: name, result: .failure(error))
    }

    /// Checks the targets concurrently.
    private func check(_ targets: [Target]) async throws(KVClientError) -> [EndpointHealth] {
        var clients: [KVClient] = []
        for target in targets {
            clients.append(try globals.makeClient(endpoints: [target.endpoint]))
        }
        return await withTaskGroup(of: (Int, EndpointHealth).self) { group in
            for (index, client) in clients.enumerated() {
                group.addTask {
                    let health = await check(targets[index], client, isAlone: targets.count == 1)
                    await client.shutdown()
                    return (index, health)
                }
            }
            var checks: [(Int, EndpointHealth)] = []
            for await check in group { checks.append(check) }
            return checks.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }

    private func check(_ target: Target, _ client: KVClient, isAlone: Bool) async -> EndpointHealth
    {
        do throws(KVClientError) {
            let took: Duration = try await client.checkHealth(at: 0)
            if !ignoresAlarms { try await checkAlarms(client) }
            var health = EndpointHealth(endpoint: target.endpoint, result: .success(took))
            guard let status = try await status(client) else { return health }
            try Self.checkProblems(in: status, of: target)
            guard !isAlone else { return health }
            if let member = target.member {
                try Self.check(status, is: member, at: target.endpoint)
            }
            health.clusterID = status.header.clusterID
            return health
        } catch {
            return EndpointHealth(endpoint: target.endpoint, result: .failure(error))
        }
    }

    /// Returns nil if the server refuses, as etcd does for every user but root.
    private func status(_ client: KVClient) async throws(KVClientError) -> Etcd.StatusResponse? {
        do throws(KVClientError) {
            return try await client.status(at: 0)
        } catch {
            guard error.isRequestRejected else { throw error }
            return nil
        }
    }

    /// A read also succeeds on a member that cannot commit a write, or would not survive a restart.
    private static func checkProblems(
        in status: Etcd.StatusResponse, of target: Target
    ) throws(KVClientError) {
        for problem in status.report.problems {
            // These may be another member's fault, and a script may wait for this one before it
            // starts the others.
            let shared: [HealthProblem] = [.restoreMinority, .peerCertificate, .peerUnreachable]
            if shared.contains(problem.kind), target.member == nil { continue }
            throw KVClientError(
                .refused(.unavailable), endpoint: target.endpoint.description, cause: problem.text,
                remedy: "run kvctl doctor for the remedy")
        }
    }

    /// As in etcdctl, any member's alarm makes every endpoint unhealthy.
    private func checkAlarms(_ client: KVClient) async throws(KVClientError) {
        let alarms: [Etcdserverpb_AlarmMember]
        do throws(KVClientError) {
            alarms = try await client.alarms().alarms
        } catch {
            // A server that does not implement this method has no alarms.
            guard error.kind == .refused(.unimplemented) else { throw error }
            return
        }
        guard !alarms.isEmpty else { return }
        let names: [String] = Set(alarms.map(\.alarm.name)).sorted()
        throw KVClientError(
            .refused(.failedPrecondition), endpoint: client.endpoints[0].description,
            cause: "Active Alarm(s): \(names.joined(separator: " "))",
            remedy: "run kvctl doctor for the remedy")
    }

    private static func check(
        _ status: Etcd.StatusResponse, is member: Etcd.Member, at endpoint: Endpoint
    ) throws(KVClientError) {
        func failure(_ cause: String, _ remedy: String) -> KVClientError {
            KVClientError(
                .refused(.failedPrecondition), endpoint: endpoint.description, cause: cause,
                remedy: remedy)
        }
        guard status.header.memberID == member.id else {
            throw failure(
                "member \(String(status.header.memberID, radix: 16)) responds instead of \(member.name)",
                "check its advertise-client-urls, and run kvctl doctor")
        }
        guard member.isLearner || !status.isLearner else {
            throw failure("\(member.name) is catching up, and does not vote yet", "add --wait")
        }
    }
}

extension Etcdserverpb_AlarmType {
    /// The alarm's name, as etcdctl prints it.
    var name: String {
        switch self {
        case .none: "NONE"
        case .nospace: "NOSPACE"
        case .corrupt: "CORRUPT"
        case .UNRECOGNIZED(let number): "\(number)"
        }
    }
}
