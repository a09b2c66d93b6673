import ArgumentParser
import NIOCore

/// `kvload run`.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Repeats one kind of request, in a closed loop or at a fixed rate.")

    @Argument(help: "\(Work.allCases.map(\.rawValue).joined(separator: ", ")).")
    var work: Work
    @OptionGroup var serverOptions: ServerOptions
    @Option(help: "Connections.")
    var connections = 1
    @Option(help: "Concurrent requests on each connection.")
    var streams = 1
    @Option(help: "Stops after this many requests.")
    var requests: Int?
    @Option(help: "Stops after this many seconds.")
    var seconds: Int?
    @Flag(help: "Ends when standard input is closed.")
    var untilInputEnds: Bool = false
    @Option(help: "Requests per second. Latency is measured from the scheduled time.")
    var rate: Int?
    @Option(help: "Different keys, drawn at random.")
    var keys = 1
    @Option(help: "Bytes of each value.")
    var valueBytes = 256
    @Flag(help: "Continues after failed requests and lost connections.")
    var allowFailures = false

    func validate() throws {
        guard requests != nil || seconds != nil || untilInputEnds else {
            throw ValidationError(
                "the load needs an end; pass --requests, --seconds or --until-input-ends")
        }
        guard connections > 0, streams > 0, keys > 0, requests ?? 1 > 0, rate ?? 1 > 0 else {
            throw ValidationError(
                "--connections, --streams, --keys, --requests and --rate must be above 0")
        }
        guard work != .keepAlive || rate == nil else {
            throw ValidationError("keep-alive runs in a closed loop; omit --rate")
        }
    }

    func run() async throws {
        let leases = work == .keepAlive ? try await grantLeases() : []
        let report = try await runLoad(leases: leases)
        try report.finish(allowsFailures: allowFailures)
    }

    private func runLoad(leases: [Int64]) async throws -> Report {
        let server = try serverOptions.server
        return try await CallLoad.run { [self] loop in
            var source = Requests(keyCount: keys, valueBytes: valueBytes)
            var plan = CallLoad.Plan(server: server, path: work.path) { [work] _ in
                source.message(for: work)
            }
            plan.connections = connections
            plan.streams = streams
            plan.count = requests ?? .max
            plan.time = seconds.map { .seconds(Int64($0)) }
            plan.rate = rate
            plan.allowsFailures = allowFailures
            plan.leases = leases
            let load = CallLoad(plan, on: loop)
            if untilInputEnds {
                let bound = NIOLoopBound(load, eventLoop: loop)
                Task.detached {
                    while readLine() != nil {}
                    loop.execute { bound.value.finish() }
                }
            }
            return load
        }
    }

    /// One lease for each stream; they last an hour.
    private func grantLeases() async throws -> [Int64] {
        let server = try serverOptions.server
        let first = Int64.random(in: 1..<Int64.max / 2)
        let count = connections * streams
        try await CallLoad.prepare(
            "grant leases", server, path: Requests.grantPath, count: count
        ) { Requests.grant(id: first + Int64($0), ttlSeconds: 3600) }
        return (0..<Int64(count)).map { first + $0 }
    }
}
