import ArgumentParser

/// Writes many keys once, in transactions of many puts.
struct FillCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fill", abstract: "Writes keys once each, in transactions of 100 puts.")

    @OptionGroup var serverOptions: ServerOptions
    @Option(help: "Keys to write.")
    var keys = 1_000_000
    @Option(help: "Bytes of each value.")
    var valueBytes = 256
    @Option(help: "Grants a lease with this ID for an hour, and attaches all keys to it.")
    var lease: Int64 = 0
    @Option(help: "Also grants this many leases for an hour.")
    var leases: Int = 0

    private static let putsPerTransaction = 100

    func validate() throws {
        guard keys > 0 else { throw ValidationError("--keys must be above 0") }
    }

    func run() async throws {
        let server = try serverOptions.server
        let ids = (lease == 0 ? [] : [lease]) + (0..<Int64(leases)).map { $0 + 1 << 32 }
        if !ids.isEmpty {
            try await CallLoad.prepare(
                "grant leases", server, path: Requests.grantPath, count: ids.count
            ) { Requests.grant(id: ids[$0], ttlSeconds: 3600) }
        }
        let report = try await CallLoad.run { [keys, valueBytes, lease] loop in
            let source = Requests(keyCount: keys, valueBytes: valueBytes)
            var plan = CallLoad.Plan(server: server, path: Work.txn.path) { number in
                let first = number * Self.putsPerTransaction
                return source.transaction(
                    Array(first..<min(keys, first + Self.putsPerTransaction)), lease: lease)
            }
            plan.connections = 4
            plan.streams = 2
            plan.count = (keys + Self.putsPerTransaction - 1) / Self.putsPerTransaction
            return CallLoad(plan, on: loop)
        }
        try report.finish()
    }
}
