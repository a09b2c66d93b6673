import EtcdMessages
import Glibc
import KVClient
import KVCore
import NIOCore
import NIOPosix
import Settings

/// Asks the members how they are: all at the same time, and none for long.
///
/// It calls the endpoints that the user gave and the URLs that the cluster's members list, nothing else,
/// and changes nothing.
struct ClusterExaminer: Sendable {
    /// How long a connection and an answer may take: members that are down are what this is for.
    private static let longestWait = Duration.seconds(2)
    /// How long a member may take to apply what others had committed before it was asked.
    private static let catchUpWait = Duration.seconds(1)
    private static let catchUpPause = Duration.milliseconds(50)
    /// Looks at a member's clock, of which the quickest counts.
    private static let clockReadings = 3

    private typealias Answers = [(endpoint: Endpoint, result: Result<Said, KVClientError>)]

    /// What an endpoint says.
    private struct Said: Sendable {
        var answer: MemberAnswer
        var members: [Etcd.Member]
        /// What it knew to be committed when it was asked first.
        var committed: UInt64

        var clusterID: UInt64 { answer.status.header.clusterID }
        var progress: (Int64, UInt64) {
            (answer.status.header.revision, answer.status.raftAppliedIndex)
        }
    }

    let endpoints: [Endpoint]
    private let dialTimeout: Duration
    private let callTimeout: Duration
    private let tls: KVClientTLS
    private let user: KVClientUser?
    private let eventLoops = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    init(_ globals: GlobalOptions) throws(KVClientError) {
        endpoints = try globals.connection.endpointList()
        dialTimeout = min(globals.connection.dialTimeout.duration, Self.longestWait)
        tls = try globals.connection.tls()
        callTimeout = min(globals.connection.commandTimeout.duration, Self.longestWait)
        user = try globals.connection.user()
    }

    func examine() async -> ClusterState {
        var answers = await ask(endpoints)
        let members = Self.members(answers)
        var known = Set(answers.map { Self.place($0.endpoint) })
        let others = members.flatMap(\.clientUrls).compactMap { try? Endpoint($0) }
            .filter { known.insert(Self.place($0)).inserted }
        async let peerPorts = dial(members.flatMap(\.peerUrls))
        answers += await ask(others)
        await waitUntilApplied(&answers)
        return Self.state(members, answers, closedPeerURLs: await peerPorts, given: endpoints)
    }

    private static func place(_ endpoint: Endpoint) -> String {
        "\(endpoint.host) \(endpoint.port)"
    }

    // MARK: - Questions

    private func ask(_ endpoints: [Endpoint]) async -> Answers {
        await withTaskGroup(of: (Int, Result<Said, KVClientError>).self) { group in
            for (index, endpoint) in endpoints.enumerated() {
                group.addTask { (index, await ask(endpoint)) }
            }
            var results: [(Int, Result<Said, KVClientError>)] = []
            for await result in group { results.append(result) }
            return results.sorted { $0.0 < $1.0 }.map { (endpoints[$0.0], $0.1) }
        }
    }

    private func client(_ endpoint: Endpoint) -> KVClient {
        KVClient(
            KVClientConfiguration(
                endpoints: [endpoint], dialTimeout: dialTimeout, commandTimeout: callTimeout,
                userAgent: "kvctl", tls: tls, user: user),
            eventLoops: eventLoops)
    }

    private func ask(_ endpoint: Endpoint) async -> Result<Said, KVClientError> {
        let client = client(endpoint)
        let result: Result<Said, KVClientError>
        do throws(KVClientError) {
            result = .success(try await ask(client))
        } catch {
            result = .failure(error)
        }
        await client.shutdown()
        return result
    }

    private func ask(_ client: KVClient) async throws(KVClientError) -> Said {
        // The first one makes the connection, too, and says nothing of the way's length.
        let first = try await client.status(at: 0)
        var answer = MemberAnswer(status: first, report: first.report)
        for _ in 0..<Self.clockReadings {
            let asked = Self.wallClock()
            let started = ContinuousClock.now
            answer.status = try await client.status(at: 0)
            let took = ContinuousClock.now - started
            answer.report = answer.status.report
            guard let told = answer.report.wallClockMicroseconds else { break }
            let reading = ClockReading(told: told, asked: asked, took: took)
            if reading.errorMicroseconds < answer.clock?.errorMicroseconds ?? .max {
                answer.clock = reading
            }
        }
        // Of one's own state each member can tell; etcd's asks the leader instead.
        let members = try? await client.memberList(linearizable: false).members
        if answer.status.leader == 0 {
            answer.readFailure = "it knows no leader"
        } else {
            do throws(KVClientError) {
                _ = try await client.checkHealth(at: 0)
            } catch {
                answer.readFailure = error.cause
            }
        }
        if answer.readFailure == nil || answer.report.version != nil {
            answer.alarms = try? await client.alarms().alarms
        }
        return Said(answer: answer, members: members ?? [], committed: first.raftIndex)
    }

    private static func wallClock() -> UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return UInt64(time.tv_sec) * 1_000_000 + UInt64(time.tv_nsec) / 1_000
    }

    /// A member that keeps up has applied in a moment what any had committed before. Comparing two of them
    /// at once would find differences wherever there is load.
    private func waitUntilApplied(_ answers: inout Answers) async {
        let commitIndexes: [UInt64: UInt64] = Dictionary(
            answers.compactMap { try? $0.result.get() }.map { ($0.clusterID, $0.committed) },
            uniquingKeysWith: max)
        for (index, (endpoint, result)) in answers.enumerated() {
            guard case .success(var said) = result, let committed = commitIndexes[said.clusterID],
                said.answer.status.raftAppliedIndex < committed
            else { continue }
            let client = client(endpoint)
            let deadline = ContinuousClock.now + Self.catchUpWait
            while said.answer.status.raftAppliedIndex < committed, ContinuousClock.now < deadline {
                try? await Task.sleep(for: Self.catchUpPause)
                guard let status = try? await client.status(at: 0) else { break }
                said.answer.status = status
            }
            await client.shutdown()
            let applied = said.answer.status.raftAppliedIndex
            said.answer.missingEntries = committed - min(applied, committed)
            answers[index].result = .success(said)
        }
    }

    /// Connects to the peers' ports and says nothing there.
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
        // One that can't be read is another program's: a socket in a file, say.
        guard let address = try? ServerAddress(url), let port = address.port else { return nil }
        do {
            let channel = try await ClientBootstrap(group: eventLoops)
                .connectTimeout(.nanoseconds(TimeParts.nanoseconds(dialTimeout)))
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
        case nil: "the host name can't be resolved"
        case let error as IOError: String(cString: strerror(error.errnoCode))
        case ChannelError.connectTimeout?: "no answer in time"
        case let error?: "\(error)"
        }
    }

    // MARK: - Who is who

    /// The members as the one lists them that has applied most. A restored cluster's log is shorter
    /// than its source's, but its revision is higher.
    private static func members(_ answers: Answers) -> [Etcd.Member] {
        let newest =
            answers.compactMap { try? $0.result.get() }.filter { !$0.members.isEmpty }
            .max { $0.progress < $1.progress }
        if let newest { return newest.members }
        // Nobody lists them: those that answer are known by that.
        return answers.compactMap { endpoint, result in
            guard case .success(let said) = result else { return nil }
            var member = Etcd.Member()
            member.id = said.answer.status.header.memberID
            member.clientUrls = [endpoint.description]
            return member
        }
    }

    private static func state(
        _ members: [Etcd.Member], _ answers: Answers, closedPeerURLs: [ClosedPort],
        given: [Endpoint]
    ) -> ClusterState {
        var state = ClusterState()
        let ids = Set(members.map(\.id))
        for member in members {
            var found = MemberState(member: member)
            found.answer =
                answers.compactMap { try? $0.result.get().answer }
                .first { $0.status.header.memberID == member.id }
            found.closedPeerURLs = member.peerUrls.compactMap { url in
                closedPeerURLs.first { $0.url == url }
            }
            for url in member.clientUrls {
                guard let endpoint = try? Endpoint(url),
                    let answer = answers.first(where: { place($0.endpoint) == place(endpoint) })
                else { continue }
                switch answer.result {
                case .failure(let error):
                    found.closedClientURLs.append(ClosedPort(url: url, cause: error.cause))
                case .success(let said) where said.answer.status.header.memberID != member.id:
                    let other = String(said.answer.status.header.memberID, radix: 16)
                    found.closedClientURLs.append(
                        ClosedPort(url: url, cause: "member \(other) answers there"))
                case .success: break
                }
            }
            state.members.append(found)
        }
        let listed = Set(members.flatMap(\.clientUrls).compactMap { try? Endpoint($0) }.map(place))
        for (endpoint, result) in answers.prefix(given.count) {
            switch result {
            case .failure(let error) where !listed.contains(place(endpoint)):
                state.strayEndpoints.append(
                    ClosedPort(url: endpoint.description, cause: error.cause))
            case .success(let said) where !ids.contains(said.answer.status.header.memberID):
                state.strayEndpoints.append(
                    ClosedPort(url: endpoint.description, cause: "another cluster answers there"))
            case .failure, .success: break
            }
        }
        state.relatedClusters = relatedClusters(of: state, answers)
        return state
    }

    private static func relatedClusters(
        of state: ClusterState, _ answers: Answers
    ) -> [RelatedCluster] {
        guard let own = state.members.compactMap({ $0.answer?.status.header }).first else {
            return []
        }
        let lowestRestored: Int64 = Store.revision(restoredFrom: 0, at: 0)
        let peerURLs: Set<String> = Set(state.members.flatMap(\.member.peerUrls))
        return answers.compactMap { endpoint, result in
            guard case .success(let said) = result, said.clusterID != own.clusterID,
                max(own.revision, said.answer.status.header.revision) >= lowestRestored,
                !peerURLs.isDisjoint(with: said.members.flatMap(\.peerUrls))
            else { return nil }
            return RelatedCluster(
                id: said.clusterID, url: endpoint.description,
                revision: said.answer.status.header.revision,
                isFenced: said.answer.fenceNotice != nil)
        }
    }
}
