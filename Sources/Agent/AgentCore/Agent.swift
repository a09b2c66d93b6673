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
import IPAddresses
import KVClient
import KVDiscovery
import Logging
import NIOCore

/// The agent of one node.
package actor Agent {
    /// How often the one-shot modes poll for completion.
    private static let pollInterval = Duration.milliseconds(20)

    private let client: KVClient
    private let settings: AgentSettings
    private let log: Logger
    private let eventLoops: any EventLoopGroup
    private let registrar: Registrar
    private let monitor: HealthMonitor
    private let templates: TemplateEngine
    private let proxies: ProxyManager
    private let sources: DefinitionSources
    private let dns: DNSResolver
    nonisolated let instances: InstanceFollower
    nonisolated let clients: ClientBudget
    /// Nil unless the Consul API is enabled.
    nonisolated let consul: ConsulAPI?

    /// Creates an agent. Call `run` to start it.
    package init(
        _ client: KVClient, _ settings: AgentSettings, _ descriptors: DescriptorShares,
        on eventLoops: any EventLoopGroup, log: Logger
    ) {
        self.client = client
        self.settings = settings
        self.eventLoops = eventLoops
        self.log = log
        let machine = settings.machine
        let registrar = Registrar(client, settings, log: log)
        clients = ClientBudget(descriptors, log: log)
        let monitor = HealthMonitor(
            machine, CheckRunner(on: eventLoops), clients: clients,
            stateFile: TTLStateFile(path: settings.stateDirectory + "/ttl-checks"), log: log
        ) {
            registrar.publish($0, isComplete: $1)
        } publishNode: { checks in
            guard settings.consul != nil || !settings.labels.isEmpty else { return }
            registrar.publish(
                NodeRecord(address: machine.address, metadata: settings.labels, checks: checks))
        }
        let templates = TemplateEngine(
            client, on: machine, labels: settings.labels, stateDirectory: settings.stateDirectory,
            log: log)
        let ports = ProxyManager(machine, clients, on: eventLoops, log: log)
        self.registrar = registrar
        self.monitor = monitor
        self.templates = templates
        self.proxies = ports
        dns = DNSResolver(client, settings, log: log)
        let services = LocalServices(monitor, settings, log: log)
        sources = DefinitionSources(
            client, settings, templates: templates, ports: ports, log: log
        ) { await services.define($0, $1, nodeChecks: $2) }
        instances = InstanceFollower(client, settings, log: log)
        consul = settings.consul.map {
            ConsulAPI(
                client, settings, $0, services: services, monitor: monitor, registrar: registrar,
                log: log)
        }
    }

    /// Runs until the task is cancelled.
    package func run() async throws {
        try createStateDirectory()
        await withTaskGroup { group in
            group.addTask { await self.registrar.run { await self.monitor.restore($0) } }
            group.addTask { await self.sources.serviceFiles.run() }
            group.addTask { await self.sources.templateFiles.run() }
            group.addTask { await self.sources.proxyFiles.run() }
            group.addTask { await self.templates.run() }
            group.addTask { await self.followInstances() }
            group.addTask { await self.serveHTTP() }
            group.addTask { await self.serveDNS() }
            group.addTask { await self.dns.followRecords() }
            group.addTask { await self.consul?.run() }
        }
        await monitor.stop()
        await proxies.replace([])
        guard settings.deregistersOnShutdown else { return }
        try await registrar.deregisterAll()
    }

    // MARK: - One-shot rendering

    /// Renders all templates as `run` does, and returns when the files are written and their reload
    /// commands have succeeded. At the deadline, the status of each unfinished file has the reason.
    package func writeFiles(
        until deadline: ContinuousClock.Instant
    ) async throws -> [TemplateEngine.Status] {
        try createStateDirectory()
        return await withTaskGroup(of: Void.self) { group in
            group.addTask { await self.sources.templateFiles.run() }
            group.addTask { await self.templates.run(isOneShot: true) }
            group.addTask { await self.followInstances() }
            defer { group.cancelAll() }
            while true {
                let files = await templates.status
                let isComplete = await sources.templateFiles.all?.count == files.count
                if isComplete && files.allSatisfy(\.isUpToDate) || .now >= deadline { return files }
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
        while await sources.templateFiles.all == nil, .now < deadline {
            try? await Task.sleep(for: Self.pollInterval)
        }
        let trial = OneShotRenderer(
            client, settings.instances, on: settings.machine, labels: settings.labels)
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

    private func createStateDirectory() throws {
        try FileManager.default.createDirectory(
            atPath: settings.stateDirectory, withIntermediateDirectories: true)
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

    // MARK: - HTTP and DNS servers

    private func serveHTTP() async {
        guard let (host, port) = settings.http else { return }
        await serve("HTTP", host, port) {
            try await AgentServer.open(host: host, port: port, self, on: self.eventLoops).run()
        }
    }

    private func serveDNS() async {
        guard let (host, port) = settings.dns else { return }
        await serve("DNS", host, port) {
            let server = try await DNSServer.open(
                host: host, port: port, self.clients, on: self.eventLoops
            ) {
                await self.dns.resolve($0, self.instances.current)
            }
            await server.run()
        }
    }

    /// Runs a server, and retries if it cannot bind its port. The rest of the agent works
    /// meanwhile.
    private func serve(
        _ what: String, _ host: String, _ port: Int, _ work: @Sendable () async throws -> Void
    ) async {
        while !Task.isCancelled {
            do {
                return try await work()
            } catch {
                log.error(
                    "cannot listen for \(what); free the port or change --\(what.lowercased())",
                    metadata: [
                        "address": .string(Authority.text(host: host, port: port)),
                        "cause": "\(error)",
                    ])
            }
            try? await Task.sleep(for: .seconds(10))
        }
    }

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
        let faults =
            await sources.serviceFiles.errors + sources.templateFiles.errors
            + sources.proxyFiles.errors + instances.errors + registrar.errors
        return AgentStatus(
            machine: settings.machine, registrationFailure: registrar.status.failure,
            registered: registrar.registered, services: await monitor.state,
            templates: await templates.status, proxies: await proxies.status,
            interruption: instances.current.interruption,
            errors: faults)
    }
}
