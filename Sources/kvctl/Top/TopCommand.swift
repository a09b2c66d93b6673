import ArgumentParser
import KVClient
import MartletClientCommand

/// `kvctl top`.
struct TopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "top",
        abstract: "Show which clients cause the load.",
        discussion: """
            Shows each member's use of its client memory budget, and one row per member, client \
            address and user: connections, requests and bytes per second, watches, leases renewed \
            in about the last minute, and memory held. It queries every listed member, and needs \
            the root role if authentication is enabled.

            On a terminal, it refreshes until you press q. Otherwise, or with --once or \
            -w json, it prints one report, and exits with 1 if a member is unreachable or does not \
            report its load. JSON also has each row's totals.

              kvctl top
              kvctl top --sort memory --limit 10 --once
            """)

    @Option(help: "Sort the rows by this amount, largest first.")
    var sort: ClusterLoad.Order = .requests

    @Option(help: "Show at most this many rows. By default, all that fit.")
    var limit: Int?

    @Option(help: "Time between the samples from which rates are calculated.")
    var interval = DurationArgument(.seconds(1))

    @Flag(help: "Print one report, also on a terminal.")
    var once: Bool = false

    @OptionGroup var globals: GlobalOptions

    private static let shortestInterval: Duration = .milliseconds(100)

    func validate() throws {
        if let limit, limit < 1 { throw ValidationError("--limit must be at least 1") }
        guard interval.duration >= Self.shortestInterval else {
            throw ValidationError("--interval must be at least 100ms")
        }
    }

    func run() async throws {
        let sampler = try LoadSampler(globals)
        let first: [LoadSample] = await sampler.sample()
        try requireResponse(first)
        if !once, globals.writeOut != .json, FullScreen.isAvailable {
            return try await showLive(sampler, after: first)
        }
        try await Task.sleep(for: interval.duration)
        let load: ClusterLoad = load(from: first, to: await sampler.sample())
        Output.write(globals.printer.load(load))
        let problems: [String] = load.members.compactMap { member in
            member.problem.map { "\(member.name): \($0)" }
        }
        guard problems.isEmpty else {
            throw CommandFailure(lines: ["the report is incomplete"] + problems)
        }
    }

    private func load(from earlier: [LoadSample], to later: [LoadSample]) -> ClusterLoad {
        var load = ClusterLoad(from: earlier, to: later, order: sort)
        if let limit { load.keepRows(limit) }
        return load
    }

    /// Fails unless a member has responded.
    private func requireResponse(_ samples: [LoadSample]) throws(CommandFailure) {
        var denial: String?
        var causes: [String] = []
        for sample in samples {
            switch sample.outcome {
            case .reported: return
            case .denied(let cause): denial = cause
            case .failed(let cause): causes.append("\(sample.name): \(cause)")
            }
        }
        if let denial {
            throw CommandFailure(
                "\(denial); `kvctl top` needs the root role: pass such a user with --user")
        }
        throw CommandFailure(
            lines: ["no member reported its load; check --endpoints, or run `kvctl doctor`"]
                + causes)
    }

    private func showLive(_ sampler: LoadSampler, after first: [LoadSample]) async throws {
        let signals = CaughtSignals()
        let keyboard = Keyboard()
        defer { keyboard?.restore() }
        FullScreen.enter()
        defer { FullScreen.leave() }
        FullScreen.draw(["Measuring. Press q to quit."])
        let refresh: Task<Void, any Error> = Task {
            var earlier: [LoadSample] = first
            while true {
                try await Task.sleep(for: interval.duration)
                let later: [LoadSample] = await sampler.sample()
                try Task.checkCancellation()
                let (height, width): (Int, Int) = FullScreen.size
                FullScreen.draw(
                    globals.printer.loadScreen(
                        load(from: earlier, to: later), height: height, width: width))
                earlier = later
            }
        }
        let status: Int32 = await Self.waitForQuit(signals, keyboard?.keys)
        refresh.cancel()
        // No frame may be drawn after the screen is restored.
        _ = await refresh.result
        if status != ExitStatus.success { throw CommandFailure("", status: status) }
    }

    /// Returns the exit code.
    private static func waitForQuit(_ signals: CaughtSignals, _ keys: AsyncStream<UInt8>?) async
        -> Int32
    {
        await withTaskGroup(of: Int32?.self) { group in
            group.addTask {
                await signals.arrivals.first { $0.requestsTermination }.map { 128 + $0.number }
            }
            group.addTask {
                await keys?.contains(UInt8(ascii: "q")) == true ? ExitStatus.success : nil
            }
            defer { group.cancelAll() }
            for await case let status? in group { return status }
            return ExitStatus.failure
        }
    }
}
