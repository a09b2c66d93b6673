import ArgumentParser
import MartletClientCommand
import MartletHTTP1Client
import MartletRollingCore
import MartletSettings
import NIOCore
import NIOPosix

/// The options of `kvctl run` for rolling changes, and their readiness check.
struct RollingOptions: ParsableArguments {
    /// The argument of `--ready`.
    struct Address: ExpressibleByArgument, Sendable {
        let host: String
        let port: Int
        /// Nil for TCP.
        let path: String?

        init?(argument: String) {
            guard let scheme = ["http://", "tcp://"].first(where: argument.hasPrefix) else {
                return nil
            }
            let rest: Substring = argument.dropFirst(scheme.count)
            let authority: Substring = rest.prefix { $0 != "/" }
            path = scheme == "tcp://" ? nil : "/" + rest.dropFirst(authority.count + 1)
            guard let address = try? ServerAddress(String(authority)),
                let port = address.port ?? path.map({ _ in 80 })
            else { return nil }
            host = address.host
            self.port = port
        }
    }

    struct CheckResult {
        /// Why the program is not ready.
        var problem: String?
        /// Whether it has sent an HTTP response, with any status.
        var hasResponded: Bool = false
    }

    private static let checkTimeout: Duration = .seconds(3)
    private static let eventLoops: MultiThreadedEventLoopGroup = .init(numberOfThreads: 1)

    @Option(
        help: ArgumentHelp(
            "Apply changes in turns with the other instances of this name, which has no slash.",
            valueName: "name"))
    var app: ApplicationKeys?

    @Option(
        help: ArgumentHelp(
            "The number of instances of --app that may be unavailable together, or a percentage "
                + "such as 25%. (default: 1)",
            valueName: "n"))
    var maxUnavailable: UnavailableLimit?

    @Option(
        help: ArgumentHelp(
            "The program is ready while tcp://HOST:PORT accepts connections, or "
                + "http://HOST:PORT/PATH returns 2xx or 3xx.", valueName: "url"))
    var ready: Address?

    @Option(
        help: ArgumentHelp(
            "The program is ready while this shell command succeeds.", valueName: "command"))
    var readyCommand: String?

    @Option(
        help: ArgumentHelp(
            "A change fails if the program is not ready after this long. (default: 5m)",
            valueName: "time"))
    var readyTimeout: DurationArgument?

    @Option(
        help: ArgumentHelp(
            "Serve /readyz and /livez here, for a kubelet or a load balancer.",
            valueName: "[host]:port"))
    var probes: ProbeServer.Address?

    @Option(
        help: ArgumentHelp(
            "The time between withdrawing the keys of --put, or failing /readyz, and a stop. "
                + "(default: 2s, or 5s with --probes)",
            valueName: "time"))
    var drain: DurationArgument?

    var hasCheck: Bool { ready != nil || readyCommand != nil }

    /// A balancer that polls needs longer than a proxy that watches.
    var drainTime: Duration { drain?.duration ?? .seconds(probes == nil ? 2 : 5) }

    var configuresTurns: Bool {
        maxUnavailable != nil || hasCheck || readyTimeout != nil || drain != nil || probes != nil
    }

    func validate() throws {
        if app == nil, configuresTurns {
            throw ValidationError(
                "--max-unavailable, --drain, --probes and the --ready options require --app NAME, "
                    + "with the same name on every instance")
        }
        if maxUnavailable?.isValid == false {
            throw ValidationError("--max-unavailable must be at least 1, or from 1% to 100%")
        }
        if let probes, probes.port == ready?.port {
            throw ValidationError(
                "--ready names the program's port; give --probes another one, on which kvctl listens"
            )
        }
        if readyCommand == "" { throw ValidationError("--ready-command is empty") }
        if readyTimeout != nil, !hasCheck {
            throw ValidationError("--ready-timeout requires --ready or --ready-command")
        }
    }

    /// Runs the checks once.
    func check(environment: [String: String]) async -> CheckResult {
        var result = CheckResult()
        let limit = TimeAmount(Self.checkTimeout)
        do {
            if let ready, let path = ready.path {
                let code: UInt = try await HTTP1Request.get(
                    path, host: ready.host, port: ready.port, maxResponseBytes: 64 << 10,
                    timeout: limit, on: Self.eventLoops
                ).head.status.code
                result.hasResponded = true
                result.problem = 200..<400 ~= code ? nil : "\(path) returns status \(code)"
            } else if let ready {
                try await ClientBootstrap(group: Self.eventLoops).connectTimeout(limit)
                    .connect(host: ready.host, port: ready.port).get().close(promise: nil)
            }
            guard let readyCommand, result.problem == nil else { return result }
            result.problem = try await ShellCheck(
                flag: "--ready-command", command: readyCommand, timeout: Self.checkTimeout
            ).run(environment: environment)
        } catch {
            result.problem = (error as? CommandFailure)?.text ?? "\(error)"
        }
        return result
    }
}

extension UnavailableLimit: ExpressibleByArgument {
    package init?(argument: String) {
        let isPercentage: Bool = argument.hasSuffix("%")
        guard let number = Int(argument.dropLast(isPercentage ? 1 : 0)) else { return nil }
        self = isPercentage ? .percentage(number) : .count(number)
    }
}
