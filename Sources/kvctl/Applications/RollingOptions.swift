import ArgumentParser
import MartletChanges
import MartletClientCommand
import MartletRollingCore

/// The options of `kvctl run` for rolling changes, and their readiness check.
struct RollingOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Apply changes in turns with the other instances of this name, which has no slash.",
            valueName: "name"))
    var app: ApplicationKeys?

    @Option(
        help: ArgumentHelp(
            "The number of instances of --app that may be unavailable together, or a percentage. "
                + "(default: 1)",
            valueName: "n"))
    var maxUnavailable: UnavailableLimit?

    @Option(
        help: ArgumentHelp(
            "The program is ready while tcp://HOST:PORT accepts connections, or "
                + "http[s]://HOST:PORT/PATH returns 2xx after redirects on that host.",
            valueName: "url"))
    var ready: ProbeURL?

    @Option(
        help: ArgumentHelp(
            "The program is ready while this shell command succeeds.", valueName: "command"))
    var readyCommand: String?

    @Option(
        help: ArgumentHelp(
            "A change fails if the program is not ready this long after its start. A reload gets "
                + "four times as long as the last start took, from 30s up to this. (default: 5m)",
            valueName: "time"))
    var readyTimeout: DurationArgument?

    @Option(
        help: ArgumentHelp(
            "Serve /readyz and /livez here, for a kubelet or a load balancer.",
            valueName: "[host]:port"))
    var probes: ProbeServer.Address?

    @Option(
        help: ArgumentHelp(
            "Once the program has started, /livez fails while this check does, and so does a "
                + "change on trial. It has the form of --ready.", valueName: "url"))
    var live: ProbeURL?

    @Option(help: ArgumentHelp("The Host header of --ready and --live.", valueName: "name"))
    var hostHeader: String?

    @Option(
        help: ArgumentHelp(
            "Another header of --ready and --live, such as X-Forwarded-Proto:https. Can be repeated.",
            valueName: "name:value"))
    var header: [ProbeURL.Header] = []

    @Option(
        help: ArgumentHelp(
            "Drain this node's instance of a service, which an agent has registered, while the "
                + "program restarts or is unready. Add the ID if the node has several.",
            valueName: "name[/id]"))
    var service: ServiceTarget?

    @Option(
        help: ArgumentHelp(
            "The agent's --node, for --service. (default: the host name, or else the node with "
                + "this machine's address)", valueName: "name"))
    var node: String?

    @Option(
        help: ArgumentHelp(
            "Key prefix of service instances, for --service. (default: /services/)",
            valueName: "prefix"))
    var instances: String?

    @Option(
        help: ArgumentHelp(
            "The time between withdrawing --put or --service, or failing /readyz, and a stop. "
                + "(default: 2s, or 5s with --probes)",
            valueName: "time"))
    var drain: DurationArgument?

    var headers: ProbeURL.Headers { ProbeURL.Headers(host: hostHeader, others: header) }

    var hasCheck: Bool { ready != nil || readyCommand != nil }

    /// A balancer that polls needs longer than a proxy that watches.
    var drainTime: Duration { drain?.duration ?? .seconds(probes == nil ? 2 : 5) }

    var configuresTurns: Bool {
        maxUnavailable != nil || hasCheck || readyTimeout != nil || drain != nil || probes != nil
            || service != nil
    }

    func validate() throws {
        if app == nil, configuresTurns {
            throw ValidationError(
                "--max-unavailable, --drain, --probes, --service and the --ready options require "
                    + "--app NAME, with the same name on every instance")
        }
        if maxUnavailable?.isValid == false {
            throw ValidationError("--max-unavailable must be at least 1, or from 1% to 100%")
        }
        if instances != nil || node != nil, service == nil {
            throw ValidationError("--instances and --node require --service")
        }
        if node == "" { throw ValidationError("--node is empty") }
        try validateProbeURLs()
        if readyCommand == "" { throw ValidationError("--ready-command is empty") }
        if readyTimeout != nil, !hasCheck {
            throw ValidationError("--ready-timeout requires --ready or --ready-command")
        }
    }

    private func validateProbeURLs() throws {
        if live != nil, probes == nil || !hasCheck {
            throw ValidationError("--live requires --probes, and --ready or --ready-command")
        }
        for (flag, url) in [("--ready", ready), ("--live", live)] {
            guard let probes, probes.port == url?.port else { continue }
            throw ValidationError(
                "\(flag) names the program's port; give --probes another one, on which kvctl listens"
            )
        }
        if hostHeader != nil || !header.isEmpty, ready?.isHTTP != true, live?.isHTTP != true {
            throw ValidationError(
                "--host-header and --header require an HTTP URL in --ready or --live")
        }
        if header.contains(where: { $0.name.lowercased() == "host" }) {
            throw ValidationError("--header cannot set Host; use --host-header")
        }
        guard let hostHeader else { return }
        if hostHeader.isEmpty || !hostHeader.utf8.allSatisfy({ 0x21...0x7e ~= $0 && $0 != 0x2f }) {
            throw ValidationError("--host-header must be a host name, such as shop.example.com")
        }
    }

    /// Runs the readiness checks once.
    func check(environment: [String: String]) async -> ProbeURL.Result {
        var result: ProbeURL.Result = await ready?.check(headers) ?? .init()
        guard let readyCommand, result.problem == nil else { return result }
        do throws(CommandFailure) {
            result.problem = try await ShellCheck(
                flag: "--ready-command", command: readyCommand, timeout: ProbeURL.timeout
            ).run(environment: environment)
        } catch {
            result.problem = error.text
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
