import ArgumentParser
import KVClient
import MartletClientCommand

/// `kvctl endpoint …`.
struct EndpointCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "endpoint", abstract: "Inspect individual servers.",
        subcommands: [Health.self, Status.self])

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
    }

    struct Health: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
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
            abstract: "Show version, size, role and log position of each server.",
            discussion: "Exits with 1 if a server does not respond.")

        @OptionGroup var targets: Targets
        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client = try await targets.client(globals)
            var responses: [(endpoint: Endpoint, status: Etcd.StatusResponse)] = []
            var failureCount = 0
            for (index, endpoint) in client.endpoints.enumerated() {
                do throws(KVClientError) {
                    responses.append((endpoint, try await client.status(at: index)))
                } catch {
                    failureCount += 1
                    Output.printError(error.description)
                }
            }
            if !responses.isEmpty { Output.write(globals.printer.status(responses)) }
            guard failureCount == 0 else {
                throw CommandFailure(
                    "\(failureCount) of \(client.endpoints.count) endpoints did not respond")
            }
        }
    }
}
