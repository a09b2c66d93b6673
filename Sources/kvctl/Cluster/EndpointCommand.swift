import ArgumentParser
import KVClient
import MartletClientCommand

/// `kvctl endpoint …`.
struct EndpointCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "endpoint", abstract: "Inspect individual servers.",
        subcommands: [Health.self, Status.self, HashKV.self])

    /// The flag that selects the servers to query.
    struct Targets: ParsableArguments {
        @Flag(help: "Query all cluster members instead of only --endpoints.")
        var cluster = false

        func client(_ globals: GlobalOptions) async throws(KVClientError) -> KVClient {
            let client = try globals.makeClient()
            guard cluster else { return client }
            let members = try await client.memberList().members
            var endpoints: [Endpoint] = []
            for url in members.flatMap(\.clientUrls) { endpoints.append(try Endpoint(url)) }
            return try globals.makeClient(endpoints: endpoints)
        }

        /// Sends a request to each server and prints the responses. Fails if any is missing.
        func query<Response>(
            _ client: KVClient, failure: String,
            request: (KVClient, Int) async throws -> Response,
            format: ([(Endpoint, Response)]) -> [UInt8]
        ) async throws {
            var responses: [(Endpoint, Response)] = []
            var failureCount = 0
            for (index, endpoint) in client.endpoints.enumerated() {
                do {
                    responses.append((endpoint, try await request(client, index)))
                } catch let error as KVClientError {
                    failureCount += 1
                    Output.printError(error.description)
                }
            }
            if !responses.isEmpty { Output.write(format(responses)) }
            guard failureCount == 0 else {
                throw CommandFailure(
                    "\(failureCount) of \(client.endpoints.count) endpoints \(failure)")
            }
        }
    }

    struct Health: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "health",
            abstract: "Check that each server can reach a leader with a quorum.",
            discussion: """
                Exits with 1 if a server is unhealthy, an alarm is active, or the servers belong to \
                different clusters. With --cluster, it also fails if a voter has never started or \
                does not vote yet.
                """)

        @Option(help: "Retry for up to this duration until all servers are healthy.")
        var wait: DurationArgument?

        @Flag(help: "Pass despite active alarms, as during a rolling restart to raise the quota.")
        var ignoreAlarms: Bool = false

        @OptionGroup var targets: Targets
        @OptionGroup var globals: GlobalOptions

        private static let pauseBetweenTries = Duration.milliseconds(100)

        func run() async throws {
            let deadline = ContinuousClock.now + (wait?.duration ?? .zero)
            let probe = HealthProbe(globals: globals, ignoresAlarms: ignoreAlarms)
            while true {
                let checks = EndpointHealth.requiringOneCluster(
                    try await targets.cluster ? probe.checkMembers() : probe.checkEndpoints())
                let isHealthy = checks.allSatisfy(\.isHealthy)
                if !isHealthy, ContinuousClock.now + Self.pauseBetweenTries < deadline {
                    try await Task.sleep(for: Self.pauseBetweenTries)
                    continue
                }
                Output.write(globals.printer.health(checks))
                guard !isHealthy else { return }
                for case .failure(let error) in checks.map(\.result) {
                    Output.printError(error.description)
                }
                throw CommandFailure("unhealthy cluster")
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status",
            abstract: "Show version, size, role and log position of each server.",
            discussion: "Exits with 1 if a server does not respond.")

        @OptionGroup var targets: Targets
        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            try await targets.query(
                targets.client(globals), failure: "did not respond",
                request: { try await $0.status(at: $1) },
                format: { globals.printer.status($0) })
        }
    }

    struct HashKV: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "hashkv", abstract: "Print a hash of each server's keys and revisions.",
            discussion: """
                Members with the same data have the same hash for the same revision and compaction. \
                With --cluster, all members hash the same revision. Exits with 1 if a server returns \
                no hash, but not if the hashes differ.
                """)

        @Option(help: "Hash up to this revision, or with 0 up to the latest.")
        var rev: Int64 = 0

        @OptionGroup var targets: Targets
        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            var responders: Set<UInt64> = []
            let client = try await targets.client(globals)
            let revision = targets.cluster && rev == 0 ? await Self.commonRevision(client) : rev
            try await targets.query(
                client, failure: "returned no hash",
                request: { client, index in
                    let response = try await client.hashKV(at: index, revision: revision)
                    responders.insert(response.header.memberID)
                    return response
                },
                format: { globals.printer.hashes($0) })
            if targets.cluster { try await requireAllMembers(in: responders) }
        }

        /// The latest revision that all responding members have.
        private static func commonRevision(_ client: KVClient) async -> Int64 {
            var revisions: [Int64] = []
            for index in client.endpoints.indices {
                // The request for the hash reports a failure.
                guard let status = try? await client.status(at: index) else { continue }
                revisions.append(status.header.revision)
            }
            return revisions.min() ?? 0
        }

        /// Members that advertise one address would otherwise seem to agree, because one responds for all.
        private func requireAllMembers(in responders: Set<UInt64>) async throws {
            let members = try await globals.makeClient().memberList().members
            guard let missing = members.first(where: { !responders.contains($0.id) }) else {
                return
            }
            throw CommandFailure(
                """
                member \(String(missing.id, radix: 16)) returned no hash, because it has never \
                started or its client URL leads to another member; omit --cluster, and list each \
                member's own address in --endpoints
                """)
        }
    }
}
