import Logging
import MartletFileAccess
import MartletTextDecoding

/// Combines the services from definition files with those from the Consul API for the monitor.
actor LocalServices {
    private static let reapInterval: Duration = .seconds(5)

    private let monitor: HealthMonitor
    private let log: Logger
    /// Nil without the Consul API. Checks can carry credentials, so the file is private.
    private let file: LocalCacheFile?
    private(set) var registrations = Registrations()
    private var defined: [ServiceDefinition] = []
    /// The node's checks from files, which `defined` already includes.
    private var nodeChecks: [CheckDefinition] = []
    private var coverage: LoadProgress = .partial
    /// The latest update of the monitor. Each waits for the one before, to keep their order.
    private var lastUpdate: Task<Void, Never>?

    init(_ monitor: HealthMonitor, _ settings: AgentSettings, log: Logger) {
        self.monitor = monitor
        self.log = log
        let path = settings.stateDirectory + "/registrations"
        file = settings.consul.map { _ in LocalCacheFile(path: path, isPrivate: true) }
        for record in file?.read() ?? [] {
            do {
                try registrations.restore(record, node: settings.machine.node)
            } catch {
                let cause = (error as? ConsulError)?.message ?? "\(error)"
                log.error("\(path): \(record.key) cannot be read; register it again: \(cause)")
            }
        }
    }

    var all: [ServiceDefinition] { registrations.merged(with: defined, nodeChecks: nodeChecks) }

    func define(
        _ services: [ServiceDefinition], _ coverage: LoadProgress,
        nodeChecks: [CheckDefinition] = []
    ) async {
        defined = services
        self.coverage = coverage
        self.nodeChecks = nodeChecks
        await updateMonitor()
    }

    /// Applies a change durably, or not at all.
    ///
    /// - Parameter edit: also receives all current services, followed by the node.
    func change(
        _ edit:
            @Sendable (inout Registrations, () -> [ServiceDefinition]) throws(ConsulError) -> Void
    ) async throws(ConsulError) {
        var next = registrations
        next.registeredChecks = []
        next.touched = []
        try edit(&next) { all + [registrations.node(with: nodeChecks)] }
        if next.hasSameRecords(as: registrations) {
            await lastUpdate?.value
        } else {
            do {
                try file?.write(next.records)
            } catch {
                throw ConsulError(.internalServerError, "the change cannot be saved: \(error)")
            }
            let ids: Set<ExactText>? = next.touched.contains("") ? nil : next.touched
            let before: [ServiceDefinition] = registrations.merged(
                with: defined, nodeChecks: nodeChecks, only: ids)
            let after: [ServiceDefinition] = next.merged(
                with: defined, nodeChecks: nodeChecks, only: ids)
            registrations = next
            await updateMonitor((after, before.map(\.qualifiedID)))
        }
        await monitor.noteRegistration(ofChecks: next.registeredChecks)
    }

    /// - Parameter change: the only services that may differ from those of the last update.
    private func updateMonitor(
        _ change: (new: [ServiceDefinition], old: [ServiceDefinition.QualifiedID])? = nil
    ) async {
        let services: [ServiceDefinition] = change?.new ?? all
        let node: ServiceDefinition = registrations.node(with: nodeChecks)
        let update = Task { [lastUpdate, monitor, coverage] in
            await lastUpdate?.value
            await monitor.watch(services, coverage, node: node, replacing: change?.old)
        }
        lastUpdate = update
        await update.value
    }

    /// Starts the saved registrations' checks, and then deregisters services that stay critical for
    /// too long. Unlike a file's service, such a service does not return when it recovers.
    func run() async {
        await updateMonitor()
        while (try? await Task.sleep(for: Self.reapInterval)) != nil { await reap(at: .now) }
    }

    func reap(at now: ContinuousClock.Instant) async {
        for (_, health) in await monitor.state {
            let id = health.definition.consulID
            guard let removal = health.deregistrationTime, now >= removal,
                registrations.services[id.exact] != nil
            else { continue }
            log.warning("deregistering a service that stayed critical", metadata: ["id": "\(id)"])
            // A failure is retried in the next round.
            try? await change { registrations, _ in registrations.deregister(service: id) }
        }
    }
}
