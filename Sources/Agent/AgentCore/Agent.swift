// AgentCore: the logic of `kvagent`, which runs on each node that hosts services.
//
// Definition files declare services (`ServiceFile`), health checks determine their status
// (`HealthMonitor`), and the resulting instances are registered in the store under one lease
// (`Registrar`). In each directory, value types without I/O make the decisions; the actors around
// them only wait, connect and write.
//
// Guarantees: The agent is an ordinary client, and works with any server that implements the etcd
// API. An invalid file, check or value affects only the definition that it belongs to. While no
// server is reachable, the agent uses the last known state. A restart that takes less than the
// lease TTL does not deregister any instance.
//
// Limitation: A service's health is checked only from its own node.

import FoundationEssentials
import KVClient
import KVRollouts
import KVDiscovery
import Logging
import NIOCore

/// The agent of one node.
package actor Agent {
    /// How often the start and the one-shot modes poll for completion.
    private static let pollInterval = Duration.milliseconds(20)
    /// How long the start waits for a busy port, which a predecessor may be about to release.
    private static let busyPortWait: Duration = .seconds(5)

    private let client: KVClient
    private let settings: AgentSettings
    private let eventLoops: any EventLoopGroup
    private let registrar: Registrar
    private let publisher: StatusPublisher
    private let monitor: HealthMonitor
    private let templates: TemplateEngine
    private let proxies: ProxyManager
    private let sources: DefinitionSources
    private let dns: NameService
    private let httpPort: ListeningPort
    nonisolated let instances: InstanceFollower
    nonisolated let clients: ClientBudget
    /// Nil unless the Consul API is enabled.
    nonisolated let consul: ConsulAPI?

    /// Creates an agent. Call `run` to start it, and run `dns` beside it.
    package init(
        _ client: KVClient, _ settings: AgentSettings, dns: NameService,
        on eventLoops: any EventLoopGroup, log: Logger
    ) {
        self.client = client
        self.settings = settings
        self.eventLoops = eventLoops
        let machine = settings.machine
        let registrar = Registrar(client, settings, log: log)
        clients = dns.clients
        let monitor = HealthMonitor(
            machine, CheckRunner(on: eventLoops), clients: clients,
            stateFile: TTLStateFile(path: settings.stateDirectory + "/ttl-checks"), log: log
        ) {
            registrar.publish($0, isComplete: $1)
        } publishNode: { checks in
            guard settings.consul != nil || !settings.labels.isEmpty else { return }
            registrar.publish(
                NodeRecord(address: machine.address, metadata: settings.labels, checks: checks))
        } notePass: {
            registrar.notePass(of: $0, since: $1)
        }
        let publisher = StatusPublisher(
            client, of: Subscriber(name: machine.node, labels: settings.labels))
        self.publisher = publisher
        let templates = TemplateEngine(client, settings, publisher, log: log)
        let ports = ProxyManager(machine, clients, on: eventLoops, log: log)
        self.registrar = registrar
        self.monitor = monitor
        self.templates = templates
        self.proxies = ports
        self.dns = dns
        httpPort = ListeningPort("HTTP", at: settings.http, log: log)
        let services = LocalServices(monitor, settings, log: log)
        sources = DefinitionSources(
            client, settings, templates: templates, ports: ports, log: log
        ) { await services.define($0, $1, nodeChecks: $2) }
        instances = InstanceFollower(client, settings, log: log)
        consul = settings.consul.map {
            ConsulAPI(
                client, settings, $0, services: services, monitor: monitor, registrar: registrar,
                publisher: publisher, log: log)
        }
    }

    /// Runs until the task is cancelled.
    ///
    /// - Parameter listening: is called once the ports are bound, or some have stayed busy. In that
    ///   case it is called again when the errors change.
    package func run(listening: @escaping @Sendable (_ errors: [String]) -> Void) async throws {
        await dns.use(instances, on: settings.machine)
        await withTaskGroup { group in
            group.addTask { await self.registrar.run { await self.monitor.restore($0) } }
            group.addTask { await self.sources.serviceFiles.run() }
            group.addTask { await self.sources.templateFiles.run() }
            group.addTask { await self.sources.proxyFiles.run() }
            group.addTask { await self.templates.run() }
            group.addTask { await self.followInstances() }
            group.addTask { await self.serveHTTP() }
            group.addTask { await self.proxies.run() }
            group.addTask { await self.reportPorts(to: listening) }
            group.addTask { await self.consul?.run() }
        }
        await monitor.stop()
        await proxies.replace([])
        await publisher.exit(settings.deregistersOnShutdown ? .orderly : .mayReturn)
        guard settings.deregistersOnShutdown else { return }
        try await registrar.deregisterAll()
    }

    /// Renders every template now, which replaces overwritten files and retries failed ones.
    package func renderAgain() async { await templates.renderAgain() }

    // MARK: - One-shot rendering

    /// Renders all templates as `run` does, and returns when the files are written and their reload
    /// commands have succeeded. At the deadline, the status of each unfinished file has the reason.
    package func writeFiles(
        until deadline: ContinuousClock.Instant
    ) async throws -> [TemplateStatus] {
        try FileManager.default.createDirectory(
            atPath: settings.stateDirectory, withIntermediateDirectories: true)
        return await withTaskGroup(of: Void.self) { group in
            group.addTask { await self.sources.templateFiles.run() }
            group.addTask { await self.templates.run() }
            group.addTask { await self.followInstances() }
            defer { group.cancelAll() }
            while true {
                // Without the definitions, there would be no file to report as unfinished.
                let mayEnd: Bool = await sources.templateFiles.hasAppliedFiles
                let files = await templates.status
                let isComplete = await sources.templateFiles.all?.count == files.count
                let isDone: Bool = isComplete && files.allSatisfy(\.isUpToDate)
                if isDone, await templates.isAtRest() { return files }
                if (mayEnd && .now >= deadline) || Task.isCancelled {
                    return await templates.status
                }
                try? await Task.sleep(for: Self.pollInterval)
            }
        }
    }

    /// Renders all templates without writing files or running commands.
    package func renderFiles(
        until deadline: ContinuousClock.Instant
    ) async -> [(definition: TemplateDefinition, outcome: Result<[UInt8], any Error>)] {
        let reading = Task { await self.sources.templateFiles.run() }
        defer { reading.cancel() }
        while await sources.templateFiles.all == nil, !Task.isCancelled {
            if await sources.templateFiles.hasAppliedFiles, .now >= deadline { break }
            try? await Task.sleep(for: Self.pollInterval)
        }
        let trial = OneShotRenderer(
            client, settings.instances, on: settings.machine, labels: settings.labels,
            stateDirectory: settings.stateDirectory)
        var outcomes: [(TemplateDefinition, Result<[UInt8], any Error>)] = []
        for definition in await sources.templateFiles.all ?? [] {
            do {
                outcomes.append(
                    (definition, .success(try await trial.render(definition, until: deadline))))
            } catch {
                outcomes.append((definition, .failure(error)))
            }
        }
        return outcomes
    }

    /// The errors in template definitions.
    package var templateErrors: [DefinitionError] {
        get async { await sources.templateFiles.errors }
    }

    // MARK: - Service discovery

    private func followInstances() async {
        await instances.run {
            self.registrar.observe($0)
        } observer: {
            await self.instancesChanged($0, changed: $1)
        }
    }

    private func instancesChanged(_ known: KnownInstances, changed: Set<InstanceCatalog.Topic>)
        async
    {
        await consul?.catalog.update(known, changed: changed)
        guard known.source != .nothing else { return }
        await proxies.instancesChanged(known.directory, changed: changed)
        // The rendered files may be newer than the cache.
        if known.source == .store { await templates.instancesChanged(known, changed: changed) }
    }

    // MARK: - Ports

    private func serveHTTP() async {
        let server: AgentServer? = await httpPort.bind { @Sendable address in
            try await AgentServer.open(
                host: address.host, port: address.port, self, on: self.eventLoops)
        }
        await server?.run()
    }

    private var portErrors: [DefinitionError] { [httpPort, dns.port].compactMap(\.error) }

    private func reportPorts(to report: @Sendable ([String]) -> Void) async {
        while await !sources.proxyFiles.hasAppliedFiles || httpPort.isStarting
            || dns.port.isStarting
        {
            guard (try? await Task.sleep(for: Self.pollInterval)) != nil else { return }
        }
        let patience: ContinuousClock.Instant = .now + Self.busyPortWait
        var reported: [String] = []
        repeat {
            let proxyErrors: [String] = await proxies.status.compactMap { proxy in
                proxy.error.map { "proxy \(proxy.definition.port): \($0)" }
            }
            let errors: [String] = portErrors.map(\.description) + proxyErrors
            guard !errors.isEmpty else { return report([]) }
            if .now >= patience, errors != reported {
                report(errors)
                reported = errors
            }
        } while (try? await Task.sleep(for: ListeningPort.retryInterval)) != nil
    }

    // MARK: - Checks and status

    /// Records the result that a service reports for its TTL check.
    package func report(_ result: CheckResult, check id: String) async
        -> HealthMonitor.ReportOutcome
    {
        let reported = await monitor.report(result, check: id)
        if reported == .accepted { await consul?.awaitVisibility() }
        return reported
    }

    /// A snapshot of the agent's state.
    package func status() async -> AgentStatus {
        let invalidDefinitions: [DefinitionError] =
            await sources.serviceFiles.errors + sources.templateFiles.errors
            + sources.proxyFiles.errors
        return AgentStatus(
            machine: settings.machine, registrationFailure: registrar.status.failure,
            registered: registrar.registered, services: await monitor.state,
            templates: await templates.status, proxies: await proxies.status,
            interruption: instances.current.interruption,
            errors: portErrors + invalidDefinitions + instances.errors + registrar.errors,
            definitionErrorCount: invalidDefinitions.count)
    }
}
