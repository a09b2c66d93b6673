import EtcdMessages
import EtcdWire
import KVClient

/// One member's load report, or the reason that it is missing.
struct LoadSample: Sendable {
    enum Outcome: Sendable {
        case reported(MemberDetails, at: ContinuousClock.Instant)
        case denied(cause: String)
        case failed(cause: String)
    }

    /// Nil for an endpoint that belongs to no member.
    var id: UInt64?
    var name: String
    var outcome: Outcome
}

/// Samples the load of all members. It keeps its connections, so that it logs in only once.
actor LoadSampler {
    private struct Response: Sendable {
        var status: Etcd.StatusResponse
        var time: ContinuousClock.Instant
        var members: [Etcd.Member]
    }

    private typealias Responses = [String: Result<Response, KVClientError>]

    private let configuration: KVClientConfiguration
    private var clients: [String: KVClient] = [:]
    /// The latest list, which still names the members while none of them responds.
    private var members: [Etcd.Member] = []
    private var clusterID: UInt64?

    init(_ globals: GlobalOptions) throws(KVClientError) {
        configuration = try globals.connection.configuration(program: "kvctl")
    }

    /// One sample for each member, and one for each given endpoint that leads to none of them.
    func sample() async -> [LoadSample] {
        var answers: Responses = await query(endpoints)
        let responses: [Response] = endpoints.compactMap { try? answers[Self.address($0)]?.get() }
        clusterID = clusterID ?? responses.first?.status.header.clusterID
        let newest: Response? =
            responses
            .filter { $0.status.header.clusterID == clusterID && !$0.members.isEmpty }
            .max { $0.status.raftAppliedIndex < $1.status.raftAppliedIndex }
        members = newest?.members.sorted { ($0.name, $0.id) < ($1.name, $1.id) } ?? members
        let further: Responses = await query(endpoints.filter { answers[Self.address($0)] == nil })
        answers.merge(further) { first, _ in first }
        let wanted: Set<String> = Set(endpoints.map(Self.address))
        for place in clients.keys.filter({ !wanted.contains($0) }) {
            await clients.removeValue(forKey: place)?.shutdown()
        }
        return members.map { sample(of: $0, in: answers) } + strays(in: answers)
    }

    /// The given endpoints come first, because they may select TLS differently.
    private var endpoints: [Endpoint] {
        var seen: Set<String> = []
        return (configuration.endpoints + members.flatMap(Self.endpoints))
            .filter { seen.insert(Self.address($0)).inserted }
    }

    private static func endpoints(of member: Etcd.Member) -> [Endpoint] {
        member.clientUrls.compactMap { try? Endpoint($0) }
    }

    private static func address(_ endpoint: Endpoint) -> String {
        "\(endpoint.host) \(endpoint.port)"
    }

    private func query(_ endpoints: [Endpoint]) async -> Responses {
        let targets: [(String, KVClient)] = endpoints.map { (Self.address($0), client(for: $0)) }
        return await withTaskGroup(of: (String, Result<Response, KVClientError>).self) { group in
            for (place, client) in targets { group.addTask { (place, await Self.query(client)) } }
            var responses: Responses = [:]
            for await (place, result) in group { responses[place] = result }
            return responses
        }
    }

    private func client(for endpoint: Endpoint) -> KVClient {
        if let client = clients[Self.address(endpoint)] { return client }
        var own: KVClientConfiguration = configuration
        own.endpoints = [endpoint]
        let client = KVClient(own)
        clients[Self.address(endpoint)] = client
        return client
    }

    private static func query(_ client: KVClient) async -> Result<Response, KVClientError> {
        do throws(KVClientError) {
            let status: Etcd.StatusResponse = try await client.statusWithClients(at: 0)
            let time: ContinuousClock.Instant = .now
            let members: [Etcd.Member] = try await client.memberList(linearizable: false).members
            return .success(Response(status: status, time: time, members: members))
        } catch {
            return .failure(error)
        }
    }

    private func sample(of member: Etcd.Member, in responses: Responses) -> LoadSample {
        let own: Response? = responses.values.compactMap { try? $0.get() }.first {
            $0.status.header.memberID == member.id && $0.status.header.clusterID == clusterID
        }
        let listed: Result<Response, KVClientError>? = Self.endpoints(of: member).first
            .flatMap { responses[Self.address($0)] }
        let outcome: LoadSample.Outcome =
            switch (own, listed) {
            case (let response?, _): .reported(response.status.report, at: response.time)
            case (nil, .failure(let error)?): Self.outcome(of: error)
            case (nil, .success?): .failed(cause: "another member responds at its client URL")
            case (nil, nil): .failed(cause: "it has not announced a client URL")
            }
        return LoadSample(id: member.id, name: MemberState(member: member).name, outcome: outcome)
    }

    private func strays(in responses: Responses) -> [LoadSample] {
        var seen: Set<String> = Set(members.flatMap(Self.endpoints).map(Self.address))
        return configuration.endpoints.filter { seen.insert(Self.address($0)).inserted }
            .compactMap { endpoint in
                let outcome: LoadSample.Outcome
                switch responses[Self.address(endpoint)] {
                case .failure(let error)?: outcome = Self.outcome(of: error)
                case .success(let response)?:
                    let header: Etcd.ResponseHeader = response.status.header
                    let isListed: Bool = members.contains { $0.id == header.memberID }
                    if header.clusterID == clusterID, isListed { return nil }
                    outcome = .failed(cause: "the server there is not a member of this cluster")
                case nil: return nil
                }
                return LoadSample(id: nil, name: endpoint.description, outcome: outcome)
            }
    }

    private static func outcome(of error: KVClientError) -> LoadSample.Outcome {
        ClusterExaminer.isLoginFailure(error)
            ? .denied(cause: error.cause) : .failed(cause: error.cause)
    }
}
