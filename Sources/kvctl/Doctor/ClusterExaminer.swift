import EtcdMessages
import EtcdWire
import Glibc
import KVClient
import MartletChanges
import MartletReplica
import MartletSettings
import NIOCore
import NIOPosix

/// Collects the status of all members, concurrently and with short timeouts.
///
/// It contacts only the configured endpoints and the URLs in the member list, and changes nothing.
struct ClusterExaminer: Sendable {
    /// Caps the dial and request timeouts, because unresponsive members are expected here.
    private static let longestWait = Duration.seconds(2)
    private static let probeWait: Duration = .seconds(1)
    /// The number of clock readings per member. The one with the lowest latency is used.
    private static let clockReadings = 3

    private typealias Responses = [(endpoint: Endpoint, result: Result<EndpointReport, ClosedPort>)]

    /// The responses of one endpoint.
    private struct EndpointReport: Sendable {
        var response: MemberResponse
        var members: [Etcd.Member]

        var clusterID: UInt64 { response.status.header.clusterID }
    }

    private var configuration: KVClientConfiguration
    private let eventLoops = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    var endpoints: [Endpoint] { configuration.endpoints }

    init(_ globals: GlobalOptions) throws(KVClientError) {
        configuration = try globals.connection.configuration(program: "kvctl")
        configuration.dialTimeout = min(configuration.dialTimeout, Self.longestWait)
        configuration.commandTimeout = min(configuration.commandTimeout, Self.longestWait)
    }

    func examine() async -> ClusterState {
        var responses = await query(endpoints)
        let examined: ObservedCluster? = ObservedCluster.preferred(of: Self.clusters(responses))
        let members: [Etcd.Member] = examined?.members ?? []
        var known = Set(responses.map { Self.address($0.endpoint) })
        let others = members.flatMap(\.clientUrls).compactMap { try? Endpoint($0) }
            .filter { known.insert(Self.address($0)).inserted }
        async let peerPorts = dial(members.flatMap(\.peerUrls))
        responses += await query(others)
        var state = Self.state(
            members, responses, closedPeerURLs: await peerPorts, given: endpoints)
        let clusters: [ObservedCluster] = Self.clusters(responses)
        if let own = clusters.first(where: { $0.id == examined?.id }) {
            state.examined = own
            if own.responders.contains(where: { $0.endpoint.isSecure != false }) {
                state.ownCertificates = OwnCertificate.all(of: configuration.tls)
            }
            state.relatedClusters = clusters.filter { $0.id != own.id && $0.overlaps(own) }
            await addLeaderContact(to: &state.members, asking: own)
            if let serving = own.responders.first(where: { $0.response.readFailure == nil }) {
                state.blockedChanges = await read(BlockedChange.readAll, at: serving.endpoint)
                state.lostReaders =
                    (try? await read(Reader.readLost, at: serving.endpoint).get()) ?? []
                state.access = try? await read(ClusterAccess.read, at: serving.endpoint).get()
                state.rejections = await read(RejectedValues.readAll, at: serving.endpoint)
            }
        }
        return state
    }

    private func read<Value>(
        _ request: (KVClient) async throws(KVClientError) -> Value, at endpoint: Endpoint
    ) async
        -> Result<Value, KVClientError>
    {
        let client: KVClient = client(endpoint)
        let result: Result<Value, KVClientError>
        do throws(KVClientError) {
            result = .success(try await request(client))
        } catch {
            result = .failure(error)
        }
        await client.shutdown()
        return result
    }

    /// Asks about the members that have not responded. The first responses are too old for that: the
    /// leader may have lost a member while the request to that one timed out.
    private func addLeaderContact(to members: inout [MemberState], asking cluster: ObservedCluster)
        async
    {
        let absent: [Int] = members.indices.filter { members[$0].response == nil }
        let serving = cluster.responders.filter { $0.response.readFailure == nil }
        let leader = serving.first {
            $0.response.status.leader == $0.response.status.header.memberID
        }
        guard !absent.isEmpty, let source = leader ?? serving.first else { return }
        let client: KVClient = client(source.endpoint)
        let contact = await LeaderContact(of: cluster.id, asking: client)
        await client.shutdown()
        for index in absent {
            members[index].leaderContact = contact.heard(members[index].member.id)
        }
    }

    private static func address(_ endpoint: Endpoint) -> String {
        "\(endpoint.host) \(endpoint.port)"
    }

    // MARK: - Requests

    private func query(_ endpoints: [Endpoint]) async -> Responses {
        await withTaskGroup(of: (Int, Result<EndpointReport, ClosedPort>).self) { group in
            for (index, endpoint) in endpoints.enumerated() {
                group.addTask { (index, await query(endpoint)) }
            }
            var results: [(Int, Result<EndpointReport, ClosedPort>)] = []
            for await result in group { results.append(result) }
            return results.sorted { $0.0 < $1.0 }.map { (endpoints[$0.0], $0.1) }
        }
    }

    private func client(_ endpoint: Endpoint, loginAt others: [Endpoint] = []) -> KVClient {
        var own: KVClientConfiguration = configuration
        own.endpoints = [endpoint] + others
        return KVClient(own, eventLoops: eventLoops)
    }

    private func query(
        _ endpoint: Endpoint, loginAt others: [Endpoint] = [], redials: Int = 2
    ) async -> Result<EndpointReport, ClosedPort> {
        let client = client(endpoint, loginAt: others)
        let result: Result<EndpointReport, ClosedPort>
        do throws(KVClientError) {
            result = .success(try await query(client))
        } catch {
            if error.isMemberBehind, others.isEmpty {
                result = await query(endpoint, loginAt: endpoints)
            } else {
                let port: ClosedPort = await explain(error, at: client.endpoints[0])
                // Behind a balancer, the probe may have reached another member.
                result =
                    port.obstacle == .delay && error.kind == .unreachable && redials > 0
                    ? await query(endpoint, loginAt: others, redials: redials - 1) : .failure(port)
            }
        }
        await client.shutdown()
        return result
    }

    /// Determines whether a process is running at an endpoint that failed.
    private func explain(_ error: KVClientError, at endpoint: Endpoint) async
        -> ClosedPort
    {
        func port(_ obstacle: ClosedPort.Obstacle, _ cause: String = error.cause) -> ClosedPort {
            ClosedPort(url: endpoint.description, cause: cause, obstacle: obstacle)
        }
        let probe = PortProbe(endpoint, tls: configuration.tls, limit: Self.probeWait)
        // Of the requests that can end a query, only the login needs a current member.
        if error.isMemberBehind { return port(.quorum, "it is behind its cluster") }
        // These states need no login to be seen, and other advice would be wrong for them.
        let notice: String? = error.kind == .unreachable ? nil : await probe.restoreNotice()
        if let notice, notice.contains(Fence.noticePrefix) { return port(.fence, notice) }
        if Self.isLoginFailure(error) { return port(.login) }
        if let notice { return port(.restore, notice) }
        switch await probe.run() {
        case .noConnection: return port(.noConnection)
        case .silent: return port(.silence)
        case .closesAtOnce: return port(.connectionLimit, "closed before anything was sent")
        case .rejects: return port(.handshake)
        case .starting(let reason): return port(.starting, reason)
        case .responds:
            guard error.kind != .unreachable || error.isDialTimeout else {
                return port(.handshake)
            }
            if let failure = await probe.quorumFailure() { return port(.quorum, failure) }
            guard !error.detail.isEmpty else { return port(.delay) }
            return port(.delay, "\(error.cause): \(error.detail)")
        }
    }

    static func isLoginFailure(_ error: KVClientError) -> Bool {
        // etcd rejects a missing user and a wrong password as invalid arguments.
        [.refused(.unauthenticated), .refused(.permissionDenied), .refused(.invalidArgument)]
            .contains(error.kind)
    }

    private func query(_ client: KVClient) async throws(KVClientError) -> EndpointReport {
        // The first request includes connecting, so its latency is useless for a clock reading.
        let first = try await client.status(at: 0)
        var response = MemberResponse(status: first, report: first.report)
        for _ in 0..<Self.clockReadings {
            let requestTime = Self.wallClock()
            let started = ContinuousClock.now
            response.status = try await client.status(at: 0)
            let took = ContinuousClock.now - started
            response.report = response.status.report
            guard let reported = response.report.wallClockMicroseconds else { break }
            let reading = ClockReading(
                memberTime: reported, requestTime: requestTime, latency: took)
            let smallestError = response.clock?.errorMicroseconds ?? .max
            if reading.errorMicroseconds < smallestError {
                response.clock = reading
            }
        }
        // A Martlet member lists the members from its own state; etcd needs a leader for this.
        let members = try? await client.memberList(linearizable: false).members
        if response.status.leader == 0 {
            response.readFailure = "it has no leader"
        } else {
            do throws(KVClientError) {
                _ = try await client.checkHealth(at: 0)
            } catch {
                guard !Self.isLoginFailure(error) else { throw error }
                response.readFailure = error.cause
                // The member may have reached its verdict while the read waited.
                if error.isMemberBehind { response.report.isBehind = true }
            }
        }
        if response.readFailure == nil || response.report.version != nil {
            response.alarms = try? await client.alarms().alarms
        }
        return EndpointReport(response: response, members: members ?? [])
    }

    private static func wallClock() -> UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return UInt64(time.tv_sec) * 1_000_000 + UInt64(time.tv_nsec) / 1_000
    }

    /// Connects to the peer ports without sending anything, and returns those that are closed.
    private func dial(_ urls: [String]) async -> [ClosedPort] {
        await withTaskGroup(of: ClosedPort?.self) { group in
            for url in Set(urls) {
                group.addTask { await dial(url) }
            }
            var closed: [ClosedPort] = []
            for await port in group { if let port { closed.append(port) } }
            return closed
        }
    }

    private func dial(_ url: String) async -> ClosedPort? {
        // Skip URLs that Martlet does not use, such as etcd's Unix sockets.
        guard let address = try? ServerAddress(url), let port = address.port else { return nil }
        do {
            let channel = try await ClientBootstrap(group: eventLoops)
                .connectTimeout(.nanoseconds(TimeParts.nanoseconds(configuration.dialTimeout)))
                .connect(host: address.host, port: port).get()
            try? await channel.close().get()
            return nil
        } catch let error as NIOConnectionError {
            return ClosedPort(url: url, cause: Self.text(error.connectionErrors.first?.error))
        } catch {
            return ClosedPort(url: url, cause: Self.text(error))
        }
    }

    private static func text(_ error: (any Error)?) -> String {
        switch error {
        case nil: "cannot resolve the host name"
        case let error as IOError: String(cString: strerror(error.errnoCode))
        case ChannelError.connectTimeout?: "connection timed out"
        case let error?: "\(error)"
        }
    }

    // MARK: - Matching responses to members

    /// The responses by cluster, in the order of the endpoints.
    private static func clusters(_ answers: Responses) -> [ObservedCluster] {
        var seen: Set<[UInt64]> = []
        let responses: [(endpoint: Endpoint, report: EndpointReport)] = answers.compactMap {
            endpoint, result in
            guard case .success(let report) = result,
                seen.insert([report.clusterID, report.response.status.header.memberID]).inserted
            else { return nil }
            return (endpoint, report)
        }
        var ids: Set<UInt64> = []
        return responses.map(\.report.clusterID).filter { ids.insert($0).inserted }.map { id in
            let own = responses.filter { $0.report.clusterID == id }
            let newest: EndpointReport? = own.map(\.report).filter { !$0.members.isEmpty }
                .max { $0.response.status.raftAppliedIndex < $1.response.status.raftAppliedIndex }
            // Without a member list, identify the responding members by ID and endpoint.
            let members: [Etcd.Member] =
                newest?.members
                ?? own.map { endpoint, report in
                    var member = Etcd.Member()
                    member.id = report.response.status.header.memberID
                    member.clientUrls = [endpoint.description]
                    return member
                }
            return ObservedCluster(
                id: id, members: members, responders: own.map { ($0.endpoint, $0.report.response) })
        }
    }

    private static func state(
        _ members: [Etcd.Member], _ responses: Responses, closedPeerURLs: [ClosedPort],
        given: [Endpoint]
    ) -> ClusterState {
        var state = ClusterState()
        let ids = Set(members.map(\.id))
        for member in members {
            var found = MemberState(member: member)
            found.response =
                responses.compactMap { try? $0.result.get().response }
                .first { $0.status.header.memberID == member.id }
            found.closedPeerURLs = member.peerUrls.compactMap { url in
                closedPeerURLs.first { $0.url == url }
            }
            for url in member.clientUrls {
                guard let endpoint = try? Endpoint(url),
                    let response = responses.first(where: {
                        address($0.endpoint) == address(endpoint)
                    })
                else { continue }
                if given.contains(where: { address($0) == address(endpoint) }) {
                    found.isGivenEndpoint = true
                }
                switch response.result {
                case .failure(var port):
                    port.url = url
                    found.closedClientURLs.append(port)
                case .success(let report) where report.response.status.header.memberID != member.id:
                    let other = String(report.response.status.header.memberID, radix: 16)
                    found.closedClientURLs.append(
                        ClosedPort(
                            url: url, cause: "member \(other) responds there",
                            obstacle: .otherMember
                        ))
                case .success: break
                }
            }
            state.members.append(found)
        }
        let listed = Set(
            members.flatMap(\.clientUrls).compactMap { try? Endpoint($0) }.map(address))
        for (endpoint, result) in responses.prefix(given.count) {
            switch result {
            case .failure(let port) where !listed.contains(address(endpoint)):
                state.strayEndpoints.append(port)
            case .success(let report) where !ids.contains(report.response.status.header.memberID):
                state.strayEndpoints.append(
                    ClosedPort(url: endpoint.description, cause: "another cluster responds there"))
            case .failure, .success: break
            }
        }
        return state
    }
}
