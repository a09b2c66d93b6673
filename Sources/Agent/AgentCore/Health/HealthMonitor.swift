import FoundationEssentials
import KVDiscovery
import Logging
import TextDecoding

/// Runs the health checks of all services on this node, and publishes the resulting instances.
///
/// Each check has its own task, so a blocked check delays no other, and its runs never overlap.
package actor HealthMonitor {
    package typealias QualifiedID = ServiceDefinition.QualifiedID

    private struct Watched {
        var health: ServiceHealth
        var tasks: [CheckDefinition: Task<Void, Never>] = [:]
        /// When each TTL check was last updated, by check ID.
        var reports: [String: ContinuousClock.Instant] = [:]
    }

    /// The maximum delay before a check's first run.
    private static let maxInitialDelay = Duration.seconds(1)

    /// The node is watched like a service, under a name that no service can have.
    private static let nodePlace = QualifiedID(service: "", id: "")

    private let machine: ServiceDefinition.Machine
    private let runner: CheckRunner
    private let clients: ClientBudget?
    private let log: Logger
    private let publish: Publish
    private let publishNode: PublishNode
    private var publishedNode: [ServiceInstance.Check]?
    private var services: [QualifiedID: Watched] = [:]
    /// The TTL checks, by their IDs and their legacy IDs.
    private var ttlChecks: [ExactText: [(place: QualifiedID, check: CheckDefinition)]] = [:]
    /// The services, by their names and by their IDs in Consul's API.
    private var placesByName: [String: Set<QualifiedID>] = [:]
    /// From then on, the instances can differ from the published ones without a new status.
    private var nextDeregistration: ContinuousClock.Instant?
    private var published: (instances: [ServiceInstance], areAll: Bool)?
    /// How completely the definitions are loaded. Nothing is published until all sources have been
    /// read, so the registrations from before a restart stay in place.
    private var coverage = LoadProgress.partial
    private var earlier: [ServiceInstance] = []
    private var ttlStates: TTLStates
    private var pendingSave: Task<Void, Never>?
    private var failureObserver: (@Sendable (Set<String>) async -> Void)?
    /// The IDs of the checks that were not critical after the last change.
    private var healthyChecks: Set<String> = []
    /// The calls of `failureObserver` that have not returned.
    private var failureNotices: Set<Task<Void, Never>> = []

    /// Receives the instances to register whenever one changes, and whether the list is complete.
    package typealias Publish =
        @Sendable (_ instances: [ServiceInstance], _ areAll: Bool) async -> Void

    /// Receives the node's checks whenever one changes.
    package typealias PublishNode = @Sendable ([ServiceInstance.Check]) async -> Void

    /// A monitor without services. It reserves the descriptors for its checks from `clients`.
    package init(
        _ machine: ServiceDefinition.Machine, _ runner: CheckRunner, clients: ClientBudget? = nil,
        stateFile: TTLStateFile? = nil, log: Logger, publish: @escaping Publish,
        publishNode: @escaping PublishNode = { _ in }
    ) {
        ttlStates = TTLStates(stateFile)
        self.machine = machine
        self.runner = runner
        self.clients = clients
        self.log = log
        self.publish = publish
        self.publishNode = publishNode
    }

    /// The health of all services, for `kvagent status`.
    package var state: [(place: QualifiedID, health: ServiceHealth)] {
        services.filter { $0.key != Self.nodePlace }.sorted { $0.key < $1.key }
            .map { ($0.key, $0.value.health) }
    }

    /// The health of the services with this name or ID; of all for nil.
    func health(of name: String?) -> [ServiceHealth] {
        guard let name else { return state.map(\.health) }
        return (placesByName[name] ?? []).sorted().compactMap { services[$0]?.health }
    }

    /// The node's own checks, with their latest output.
    var nodeChecks: [ServiceInstance.Check] { services[Self.nodePlace]?.health.latestResults ?? [] }

    /// The status of each check by its ID; nil until the definitions have been read.
    var checkStatuses: [String: ServiceInstance.Status]? {
        coverage > .partial ? knownStatuses : nil
    }

    private var currentlyHealthy: Set<String> {
        Set(knownStatuses.filter { $0.value != .critical }.keys)
    }

    private var knownStatuses: [String: ServiceInstance.Status] {
        let checks = services.values.flatMap { zip($0.health.definition.checks, $0.health.checks) }
        return Dictionary(checks.map { ($0.id, $1.status) }, uniquingKeysWith: max)
    }

    /// Passes on the IDs of checks that turn critical or are removed, however briefly. Nothing is
    /// published until the observer returns.
    func observeFailures(_ observer: @escaping @Sendable (Set<String>) async -> Void) {
        failureObserver = observer
        healthyChecks = currentlyHealthy
    }

    /// Cancels all checks.
    package func stop() {
        for service in services.values { for task in service.tasks.values { task.cancel() } }
        (services, ttlChecks) = ([:], [:])
        saveTTLStates()
    }

    // MARK: - Services

    /// Adopts the check statuses that were registered before the agent's restart. They apply until
    /// the first results.
    package func restore(_ instances: [ServiceInstance]) async {
        earlier = instances
        for place in services.keys { takeOver(place) }
        shareNodeHealth()
        await publishIfChanged()
    }

    private func takeOver(_ place: QualifiedID) {
        guard
            let index = earlier.firstIndex(where: {
                QualifiedID(service: $0.service, id: $0.id) == place
            })
        else { return }
        let checks: [ServiceInstance.Check] = earlier.remove(at: index).checks
        restore(checks, of: place)
        let nodeIDs: Set<String> = Set(nodeChecks.map(\.id))
        restore(checks.filter { nodeIDs.contains($0.id) }, of: Self.nodePlace)
    }

    private func restore(_ checks: [ServiceInstance.Check], of place: QualifiedID) {
        services[place]?.health.restore(checks)
        // Released versions kept the state of TTL checks only in the store.
        for (index, check) in ownChecks(of: place)
        where services[place]?.health.checks[index].last == nil {
            noteTTLState(of: check, of: place)
        }
    }

    /// The checks that run for a service or for the node, with their positions in its definition.
    private func ownChecks(of place: QualifiedID) -> [(offset: Int, element: CheckDefinition)] {
        (services[place]?.health.definition.checks ?? []).enumerated().filter {
            !$0.element.isOfNode || place == Self.nodePlace
        }
    }

    private func shareNodeHealth() {
        guard let node = services[Self.nodePlace]?.health, !node.checks.isEmpty else { return }
        for place in services.keys { services[place]?.health.adopt(from: node) }
    }

    /// Replaces the services. Unchanged checks keep running.
    ///
    /// - Parameter node: the node's checks and maintenance mode, which the services have too.
    package func watch(
        _ serviceDefinitions: [ServiceDefinition], _ coverage: LoadProgress,
        node: ServiceDefinition = ServiceDefinition(name: "", id: "")
    ) async {
        precondition(node.qualifiedID == Self.nodePlace)
        self.coverage = coverage
        // No service runs its copy of a node's check, so the node must have each of them.
        var node: ServiceDefinition = node
        for check in serviceDefinitions.flatMap(\.checks)
        where check.isOfNode && !node.checks.contains(check) {
            node.checks.append(check)
        }
        clients?.reserve(
            for: node.checks + serviceDefinitions.flatMap(\.checks).filter { !$0.isOfNode })
        let now = ContinuousClock.now
        let definitions = [node] + serviceDefinitions
        let places = definitions.map(\.qualifiedID)
        let wanted = Set(places)
        for (place, service) in services where !wanted.contains(place) {
            for task in service.tasks.values { task.cancel() }
            services[place] = nil
            for check in service.health.definition.checks where check.ttl != nil {
                ttlStates[TTLStateFile.key(check, of: place)] = nil
            }
            log.notice("a service definition was removed", metadata: place.metadata)
        }
        for (place, definition) in zip(places, definitions) {
            if services[place] == nil {
                services[place] = Watched(health: ServiceHealth(definition, at: now))
            } else {
                services[place]?.health.update(definition, at: now)
            }
            startChecks(of: place)
            takeOver(place)
        }
        (ttlChecks, placesByName) = ([:], [:])
        for service in serviceDefinitions {
            for name in [service.name, service.consulID] {
                placesByName[name, default: []].insert(service.qualifiedID)
            }
        }
        for place in services.keys {
            for (_, check) in ownChecks(of: place) where check.ttl != nil {
                for id in Set([check.id, check.legacyID]) {
                    ttlChecks[id.exact, default: []].append((place, check))
                }
            }
        }
        shareNodeHealth()
        if coverage == .complete { ttlStates.keep(ttlKeys) }
        scheduleSave()
        await publishIfChanged()
    }

    private func startChecks(of place: QualifiedID) {
        let wanted = Set(ownChecks(of: place).map(\.element))
        for (check, task) in services[place]?.tasks ?? [:] where !wanted.contains(check) {
            task.cancel()
            services[place]?.tasks[check] = nil
        }
        for check in wanted where services[place]?.tasks[check] == nil {
            for warning in check.warnings { log.warning("\(warning)", metadata: place.metadata) }
            resume(check, of: place)
            services[place]?.tasks[check] = Task { await self.run(check, of: place) }
        }
    }

    // MARK: - The state of TTL checks

    private var ttlKeys: Set<ExactText> {
        Set(
            services.flatMap { place, service in
                service.health.definition.checks.filter { $0.ttl != nil }
                    .map { TTLStateFile.key($0, of: place) }
            })
    }

    /// Gives a TTL check its saved state, which takes precedence over its record in the store.
    private func resume(_ check: CheckDefinition, of place: QualifiedID) {
        guard let ttl = check.ttl, let health = services[place]?.health,
            let index = health.definition.checks.firstIndex(of: check)
        else { return }
        guard let saved = ttlStates.resume(TTLStateFile.key(check, of: place)) else {
            return noteTTLState(of: check, of: place)
        }
        _ = services[place]?.health.record(
            saved.result(ttl: ttl, at: Date()), ofCheck: index, at: .now)
    }

    /// Notes the current state of a TTL check whose TTL starts now.
    private func noteTTLState(of check: CheckDefinition, of place: QualifiedID) {
        guard check.ttl != nil, let health = services[place]?.health,
            let index = health.definition.checks.firstIndex(of: check)
        else { return }
        let state: CheckHealth = health.checks[index]
        ttlStates[TTLStateFile.key(check, of: place)] = TTLStateFile.State(
            result: CheckResult(state.status, state.last?.reason ?? state.reason), updated: Date())
        scheduleSave()
    }

    private func scheduleSave() {
        guard ttlStates.isDirty, pendingSave == nil else { return }
        pendingSave = Task {
            guard (try? await Task.sleep(for: TTLStateFile.writeDelay)) != nil else { return }
            saveTTLStates()
        }
    }

    private func saveTTLStates() {
        pendingSave.take()?.cancel()
        ttlStates.save(log)
    }

    /// Restarts the TTL and the deregistration timer of checks that were registered again.
    func noteRegistration(ofChecks ids: Set<String>) {
        nextDeregistration = .now
        for place in services.keys {
            for (index, check) in ownChecks(of: place) where ids.contains(check.id) {
                services[place]?.health.noteRegistration(ofCheck: index, at: .now)
                services[place]?.reports[check.legacyID] = .now
                noteTTLState(of: check, of: place)
            }
        }
    }

    // MARK: - Checks

    private func run(_ check: CheckDefinition, of place: QualifiedID) async {
        if let ttl = check.ttl { return await awaitReports(check, of: place, within: ttl) }
        // The first run starts after a short delay. Later runs are spread over the interval, so
        // that the checks do not all run at once.
        var pause = Self.random(upTo: min(check.interval, Self.maxInitialDelay))
        var isSpread = false
        while true {
            try? await Task.sleep(for: pause)
            guard !Task.isCancelled else { return }
            let start = ContinuousClock.now
            let result = await runner.run(check)
            guard !Task.isCancelled else { return }
            await record(result, check, of: place)
            if isSpread {
                pause = max(check.interval - (.now - start), .zero)
            } else {
                isSpread = true
                pause = Self.random(upTo: check.interval)
            }
        }
    }

    private static func random(upTo limit: Duration) -> Duration {
        limit * Double.random(in: 0...1)
    }

    private func awaitReports(
        _ check: CheckDefinition, of place: QualifiedID, within limit: Duration
    ) async {
        var since = ContinuousClock.now
        while true {
            try? await Task.sleep(until: since + limit, clock: .continuous)
            guard !Task.isCancelled else { return }
            if let report = services[place]?.reports[check.legacyID], report > since {
                since = report
                continue
            }
            since = .now
            await record(.expired, check, of: place)
        }
    }

    /// The outcome of a TTL check update.
    package enum ReportOutcome: Equatable, Sendable {
        case accepted
        case unknown
        /// Several TTL checks match; these are their IDs.
        case ambiguous([String])
    }

    /// Records a result for the one TTL check that `id` names.
    package func report(_ result: CheckResult, check id: String) async -> ReportOutcome {
        var matches: [(place: QualifiedID, check: CheckDefinition)] = ttlChecks[id.exact] ?? []
        let copies = matches.filter { $0.check.isShared && $0.check.id == id }
        matches.removeAll { $0.check.isShared }
        for (place, check) in copies {
            services[place]?.reports[check.legacyID] = .now
            await record(result, check, of: place, isReport: true)
        }
        if !copies.isEmpty, matches.isEmpty { return .accepted }
        let candidates = [
            matches.filter { $0.check.id == id }, matches.filter { $0.check.legacyID == id },
        ]
        guard let (place, check) = candidates.first(where: { $0.count == 1 })?.first else {
            return matches.isEmpty ? .unknown : .ambiguous(matches.map(\.check.id).sorted())
        }
        services[place]?.reports[check.legacyID] = .now
        await record(result, check, of: place, isReport: true)
        return .accepted
    }

    private func record(
        _ result: CheckResult, _ check: CheckDefinition, of place: QualifiedID,
        isReport: Bool = false
    ) async {
        // Discard the result if the check's definition changed during the run.
        guard var health = services[place]?.health,
            let index = health.definition.checks.firstIndex(of: check)
        else { return }
        let before: ServiceHealth = health
        let hasChanged = health.record(result, ofCheck: index, at: .now)
        services[place]?.health = health
        if place == Self.nodePlace { shareNodeHealth() }
        if hasChanged || isReport { noteTTLState(of: check, of: place) }
        // An expiry can wait, because it follows from the saved time.
        if hasChanged, isReport { saveTTLStates() }
        if hasChanged {
            let now = health.checks[index]
            let subject = place == Self.nodePlace ? "the node" : "\(place.service)/\(place.id)"
            log.log(
                level: now.status == .passing ? .notice : .warning,
                "\(subject) is \(now.status.rawValue)",
                metadata: ["check": "\(check.name)", "reason": "\(now.reason)"])
        }
        // Most results repeat the last one, and must not cost a pass over all services.
        guard
            health.results != before.results
                || health.deregistrationTime != before.deregistrationTime
                || nextDeregistration.map({ $0 <= .now }) == true || !failureNotices.isEmpty
        else { return }
        await publishIfChanged()
    }

    private func announceFailures() async {
        if let failureObserver {
            let healthy: Set<String> = currentlyHealthy
            let failed: Set<String> = healthyChecks.subtracting(healthy)
            healthyChecks = healthy
            if !failed.isEmpty { failureNotices.insert(Task { await failureObserver(failed) }) }
        }
        while let notice = failureNotices.first {
            await notice.value
            failureNotices.remove(notice)
        }
    }

    private func publishIfChanged() async {
        await announceFailures()
        if coverage > .partial, let node = services[Self.nodePlace]?.health {
            let checks: [ServiceInstance.Check] = node.results + node.definition.maintenanceChecks
            if checks != publishedNode {
                publishedNode = checks
                await publishNode(checks)
                await announceFailures()
            }
        }
        let now = ContinuousClock.now
        let instances = state.compactMap { $0.health.instance(on: machine, at: now) }
        nextDeregistration = services.values.compactMap(\.health.deregistrationTime).filter {
            $0 > now
        }.min()
        let areAll = coverage == .complete
        guard coverage > .partial, published.map({ $0 != (instances, areAll) }) ?? true else {
            return
        }
        published = (instances, areAll)
        await publish(instances, areAll)
    }
}

extension HealthMonitor.QualifiedID {
    fileprivate var metadata: Logger.Metadata { ["service": "\(service)", "id": "\(id)"] }
}
