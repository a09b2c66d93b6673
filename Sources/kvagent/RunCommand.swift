import ArgumentParser
import FoundationEssentials
import Glibc
import KVClient
import KVDiscovery
import KVRollouts
import Logging
import MartletAgentCore
import MartletClientCommand
import MartletServiceProcess
import MartletSettings
import NIOPosix

/// `kvagent run`, the default subcommand.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Run the agent until SIGTERM.")

    @Option(help: ArgumentHelp("Node name (default: the host name).", valueName: "name"))
    var node: String?

    @Option(
        help: ArgumentHelp(
            """
            Labels that rollouts can select in addition to the node name: region=eu,tier=canary.
            """,
            valueName: "label=value,…"))
    var labels = ""

    @Option(
        help: ArgumentHelp(
            """
            Address to advertise for services (default: the local address that routes to the \
            cluster).
            """,
            valueName: "address"))
    var address: String?

    @Option(
        help: ArgumentHelp(
            "Zone to register this node's instances in, such as eu-west-1a.", valueName: "name"))
    var zone: String?

    @Flag(help: "Prefer instances in --zone for DNS and TCP proxies, and fall back to the others.")
    var preferZone: Bool = false

    @Option(
        help: ArgumentHelp(
            "Configuration directory containing services/, templates/ and ports/.",
            valueName: "directory"))
    var config = "/etc/kvagent"

    @Option(
        help: ArgumentHelp(
            "Key prefix of definitions in the store; {node} expands to the node name.",
            valueName: "prefix"))
    var configKeys = "/agents/{node}/"

    @Flag(help: "Allow definitions in the store to run programs and write files on this machine.")
    var trustStore = false

    @Option(
        help: ArgumentHelp(
            """
            Additional directory of template definitions, such as /etc/confd/conf.d. Repeatable.
            """,
            valueName: "directory"))
    var templates: [String] = []

    @Option(help: ArgumentHelp("Key prefix of service instances.", valueName: "prefix"))
    var instances = "/services/"

    @Option(help: "TTL of the lease that keeps this node's instances registered.")
    var ttl = DurationArgument(.seconds(15))

    @Option(help: ArgumentHelp("Directory for the agent's state files.", valueName: "directory"))
    var state: String?

    @Option(
        help: ArgumentHelp(
            "HTTP listen address, or none to disable HTTP.", valueName: "host:port"))
    var http = AgentAddress.defaultHTTP

    @Option(
        help: ArgumentHelp(
            "DNS listen address, or none to disable DNS.", valueName: "host:port"))
    var dns = "127.0.0.1:8600"

    @Option(help: ArgumentHelp("DNS domain to serve.", valueName: "name"))
    var domain = "consul"

    @Option(
        help: ArgumentHelp(
            "Datacenter name in the Consul API, DNS and templates.", valueName: "name"))
    var datacenter = "dc1"

    @Flag(help: "Deregister all instances on shutdown.")
    var leave = false

    @Flag(help: ArgumentHelp(FailureWording.flagHelp))
    var reportStderr: Bool = false

    @Option(help: "Log format: console or json.")
    var logFormat = LogFormat.console

    @OptionGroup var consul: ConsulOptions

    @OptionGroup var once: OnceOptions

    @OptionGroup var connection: ConnectionOptions

    func run() async throws {
        let format = logFormat
        let log = Logger(label: "kvagent") { _ in LineLogHandler(format: format) }
        // Units and logrotate scripts written for Consul send SIGHUP to reload.
        let hangups = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let hangupWatch = SignalWatch(signals: [SIGHUP]) { _ in
            log.notice("received SIGHUP; rendering all templates again")
            hangups.continuation.yield()
        }
        defer { hangupWatch.cancel() }
        let client = try connection.makeClient(
            program: "kvagent", noCredentialsReason: consul.noCredentialsReason
        ) { log.error("\($0)") }
        var settings: AgentSettings = try settings(client, log)
        if once.isRequested {
            settings.machine.address = address ?? AdvertisedAddress.guess(toward: client.endpoints)
            settings.isOneShot = true
            settings.isBesideAgent = StateLock(directory: settings.stateDirectory).isHeld
            let dns: NameService = Self.nameService(client, settings, log)
            let agent = Agent(
                client, settings, dns: dns, on: MultiThreadedEventLoopGroup.singleton, log: log)
            try await once.run(agent, directory: config)
        } else {
            // The task must not announce readiness before signals are handled.
            let (gate, opening) = AsyncStream<Void>.makeStream()
            let working = Task { [settings] in
                for await _ in gate {}
                try await Self.serve(client, settings, hangups: hangups.stream, log)
            }
            let signals = SignalWatch(signals: [SIGTERM, SIGINT]) { _ in working.cancel() }
            defer { signals.cancel() }
            opening.finish()
            try await working.value
            ServiceManager.notify("STOPPING=1")
        }
        await client.shutdown()
    }

    private static func serve(
        _ client: KVClient, _ given: AgentSettings, hangups: AsyncStream<Void>, _ log: Logger
    ) async throws {
        try await StateLock(directory: given.stateDirectory).acquire(log: log)
        guard !Task.isCancelled else { return }
        let dns: NameService = nameService(client, given, log)
        try await withThrowingTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            group.addTask { await dns.run() }
            guard let address = await address(client, given, dns, log) else { return }
            var settings: AgentSettings = given
            settings.machine.address = address
            let agent = Agent(
                client, settings, dns: dns, on: MultiThreadedEventLoopGroup.singleton, log: log)
            group.addTask { for await _ in hangups { await agent.renderAgain() } }
            log.notice(
                "agent started",
                metadata: ["node": "\(settings.machine.node)", "address": "\(address)"])
            try await agent.run { errors in
                ServiceManager.notify("READY=1", "STATUS=" + errors.joined(separator: "; "))
            }
        }
    }

    /// Waits for the address to advertise, while DNS already answers. Returns nil if the task is
    /// cancelled.
    private static func address(
        _ client: KVClient, _ settings: AgentSettings, _ dns: NameService, _ log: Logger
    ) async -> String? {
        guard settings.machine.address.isEmpty else { return settings.machine.address }
        var search = AdvertisedAddress(
            toward: client.endpoints, stateDirectory: settings.stateDirectory)
        if let address = await search.find() { return address }
        let text: String =
            "waiting for an address that routes to the cluster; check --endpoints, or set --address"
        log.warning("\(text)")
        ServiceManager.notify("STATUS=" + text)
        return await withTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            group.addTask { await dns.followInstances() }
            return await search.wait()
        }
    }

    private static func nameService(_ client: KVClient, _ settings: AgentSettings, _ log: Logger)
        -> NameService
    {
        let fileLimit: Int = OpenFileLimit.raise()
        let loops = MultiThreadedEventLoopGroup.singleton
        // Counted now, when the event loops have their descriptors.
        let openFiles: [String]? = try? FileManager.default.contentsOfDirectory(
            atPath: "/proc/self/fd")
        let descriptors = DescriptorShares(limit: fileLimit, openAtStart: openFiles?.count ?? 0)
        return NameService(client, settings, descriptors, on: loops, log: log)
    }

    private func labels(of node: String) throws(CommandFailure) -> [String: String] {
        do throws(Subscriber.Fault) {
            return try Subscriber(labels.isEmpty ? node : "\(node),\(labels)").labels
        } catch {
            throw .usage("--labels: \(error)")
        }
    }

    private func ownZone() throws(CommandFailure) -> ZonePreference? {
        guard let zone else {
            guard preferZone else { return nil }
            throw .usage("--prefer-zone needs this node's zone; add --zone NAME")
        }
        do throws(ZonePreference.InvalidZone) {
            return try ZonePreference(zone)
        } catch {
            throw .usage("--zone: \(error)")
        }
    }

    private func settings(_ client: KVClient, _ log: Logger) throws -> AgentSettings {
        let node = node ?? HostName.current
        if let fault = InstanceKeys.fault(inName: node) {
            throw CommandFailure.usage(
                "invalid node name \"\(node)\": \(fault); set another with --node")
        }
        guard ttl.duration >= .seconds(1) else {
            throw CommandFailure.usage("--ttl must be at least 1s")
        }
        guard datacenter.wholeMatch(of: /[A-Za-z0-9_-]{1,63}/) != nil else {
            throw CommandFailure.usage(
                "--datacenter takes 1 to 63 letters, digits, hyphens or underscores")
        }
        var machine = ServiceDefinition.Machine(
            node: node, address: address ?? "")
        machine.datacenter = datacenter.lowercased()
        machine.zone = try ownZone()
        machine.prefersZone = preferZone
        var settings = AgentSettings(
            machine: machine, stateDirectory: state ?? StateDirectory.defaultPath)
        settings.serviceDirectories = [config + "/services"]
        settings.templateDirectories = [config + "/templates"] + templates
        settings.proxyDirectories = [config + "/ports"]
        settings.storedPrefix =
            configKeys.isEmpty ? nil : configKeys.replacing("{node}", with: node)
        settings.trustsStore = trustStore
        settings.failureWording = FailureWording(includesOutput: reportStderr)
        settings.labels = try labels(of: node)
        settings.instances = InstanceKeys(prefix: instances)
        settings.ttlSeconds = ttl.duration.components.seconds
        settings.deregistersOnShutdown = leave
        settings.http = try AgentAddress.parse(http, flag: "--http")
        settings.dns = try AgentAddress.parse(dns, flag: "--dns")
        settings.zone = DNSZone(domain: domain)
        settings.consul = try consul.access(
            settings, client.configuration, configKeys: configKeys, log: log)
        return settings
    }
}

extension LogFormat: ExpressibleByArgument {}
