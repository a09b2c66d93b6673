import ArgumentParser
import NIOCore

/// Lets many leases expire at once, and measures puts meanwhile.
struct LeasesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leases",
        abstract: "Measures puts while many leases, with one key each, expire in the same second.",
        discussion: """
            Puts are sent at a fixed rate, starting one second before the leases expire.
            """)

    @OptionGroup var serverOptions: ServerOptions
    @Option(help: "Leases.")
    var count = 100_000
    @Option(help: "Seconds from the start to the second in which all expire.")
    var seconds = 40
    @Option(help: "Puts per second.")
    var rate = 500
    @Option(help: "Seconds of puts.")
    var putSeconds = 10

    func validate() throws {
        guard count > 0, rate > 0, putSeconds > 0 else {
            throw ValidationError("--count, --rate and --put-seconds must be above 0")
        }
    }

    func run() async throws {
        let server = try serverOptions.server
        let end = NIODeadline.now() + .seconds(Int64(seconds))
        let first = Int64.random(in: 1..<Int64.max / 2)
        try await CallLoad.prepare(
            "grant leases", server, path: Requests.grantPath, count: count
        ) { number in
            // Later leases get a shorter TTL, so that all expire in the second before `end`.
            let left = (end - .now()).nanoseconds
            return Requests.grant(
                id: first + Int64(number), ttlSeconds: max(1, left / 1_000_000_000))
        }
        try await CallLoad.prepare("put keys", server, path: Work.put.path, count: count) {
            Requests(keyCount: 1, valueBytes: 0).put($0 + 1, lease: first + Int64($0))
        }
        let wait = (end - .now()).nanoseconds - 1_000_000_000
        guard wait > 0 else {
            throw LoadError(description: "the leases expired during setup; raise --seconds")
        }
        // Start the load one second before the leases expire.
        try await Task.sleep(for: .nanoseconds(wait))
        let report = try await CallLoad.run { [rate, putSeconds] loop in
            var source = Requests(keyCount: 1, valueBytes: 256)
            var plan = CallLoad.Plan(server: server, path: Work.put.path) { _ in
                source.message(for: .put)
            }
            plan.connections = 8
            plan.rate = rate
            plan.count = rate * putSeconds
            return CallLoad(plan, on: loop)
        }
        try report.finish()
    }
}
