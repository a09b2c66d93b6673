import FoundationEssentials
import KVDiscovery
import Logging
import MartletTextDecoding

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
    private let notePass: NotePass
    private var publishedNode: [ServiceInstance.Check]?
    private var services: [QualifiedID: Watched] = [:]
    /// The TTL checks, by their IDs and their legacy IDs.
    private var ttlChecks: [ExactText: [(place: QualifiedID, check: CheckDefinition)]] = [:]
    /// The services, by their names and by their IDs in Consul's API.
    private var placesByName: [String: Set<QualifiedID>] = [:]
    /// From then on, the instances can differ from the published ones without a new status.
    private var nextDeregistration: ContinuousClock.Instant?
    private var published: [QualifiedID: ServiceInstance] = [:]
    private var publishedCoverage: LoadProgress = .partial
    /// The services whose instances may differ from the published ones.
    private var outdated: Set<QualifiedID> = []
    private var checkIndex = CheckIndex()
    private var reservedDescriptors: Int = 0
    /// How completely the definitions are loaded. Nothing is published until all sources have been
    /// read, so the registrations from before a restart stay in place.
    private var coverage = LoadProgress.partial
    private var earlier: [ServiceInstance] = []
    private var ttlStates: TTLStates
    private var pendingSave: Task<Void, Never>?
    private var failureObserver: (@Sendable (Set<String>) async -> Void)?
    /// The calls of `failureObserver` that have not returned.
    private var failureNotices: Set<Task<Void, Never>> = []

    /// Receives the instances that have changed, with nil for those that are gone, and whether all
    /// definitions are loaded.
    package typealias Publish =
        @Sendable (_ changes: [QualifiedID: ServiceInstance?], _ areAll: Bool) -> Void

    /// Receives the node's checks whenever one changes.
    package typealias PublishNode = @Sendable ([ServiceInstance.Check]) -> Void

    /// Receives `ServiceHealth.passedAt` after each result, also if no status has changed.
    package typealias NotePass = @Sendable (QualifiedID, ContinuousClock.Instant) -> Void

    /// A monitor without services. It reserves the descriptors for its checks from `clients`.
    package init(
        _ machine: ServiceDefinition.Machine, _ runner: CheckRunner, clients: ClientBudget? = nil,
        stateFile: TTLStateFile? = nil, log: Logger, publish: @escaping Publish,
        publishNode: @escaping PublishNode = { _ in },
        notePass: @escaping NotePass = { _, _ in }
    ) {
        ttlStates = TTLStates(stateFile)
        self.machine = machine
        self.runner = runner
        self.clients = clients
        self.log = log
        self.publish = publish
        self.publishNode = publishNode
        self.notePass = notePass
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

    private var knownStatuses: [String: ServiceInstance.Status] {
        let checks = services.values.flatMap { zip($0.health.definition.checks, $0.health.checks) }
        return Dictionary(checks.map { ($0.id, $1.status) }, uniquingKeysWith: max)
    }

    /// Passes on the IDs of checks that turn critical or are removed, however briefly. Nothing is
    /// published until the observer returns.
    func observeFailures(_ observer: @escaping @Sendable (Set<String>) async -> Void) {
        failureObserver = observer
    }

    /// Cancels all checks.
    package func stop() {
        for service in services.values { for task in service.tasks.values { task.cancel() } }
        services = [:]
        ttlChecks = [:]
        outdated = []
        saveTTLStates()
    }

    // MARK: - Services

    /// Adopts the check statuses that were registered before the agent's restart. They apply until
    /// the first results.
    package func restore(_ instances: [ServiceInstance]) async {
        earlier = instances
        for place in services.keys { takeOver(place) }
        for place in services.keys { noteChange(of: place) }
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

    /// Follows every change of a service's or the node's definition or health.
    private func noteChange(of place: QualifiedID) {
        let node: ServiceHealth? = services[Self.nodePlace]?.health
        let affected: [QualifiedID] = place == Self.nodePlace ? Array(services.keys) : [place]
        for other in affected where other != Self.nodePlace {
            if let node { services[other]?.health.adopt(from: node) }
            outdated.insert(other)
        }
        let states: [CheckHealth] = services[place]?.health.checks ?? []
        checkIndex.set(
            ownChecks(of: place).map { ($1.id, states[$0].status == .critical) }, of: place)
    }

    /// Replaces the services. Unchanged checks keep running.
    ///
    /// - Parameters:
    ///   - node: the node's checks and maintenance mode, which the services have too.
    ///   - replaced: the only services to remove if they are no longer defined; nil for all.
    package func watch(
        _ serviceDefinitions: [ServiceDefinition], _ coverage: LoadProgress,
        node: ServiceDefinition = ServiceDefinition(name: "", id: ""),
        replacing replaced: [QualifiedID]? = nil
    ) async {
        precondition(node.qualifiedID == Self.nodePlace)
        self.coverage = coverage
        // No service runs its copy of a node's check, so the node must have each of them.
        var node: ServiceDefinition = node
        for check in serviceDefinitions.flatMap(\.checks)
        where check.isOfNode && !node.checks.contains(check) {
            node.checks.append(check)
        }
        let definitions: [ServiceDefinition] = [node] + serviceDefinitions
        let wanted: Set<QualifiedID> = Set(definitions.map(\.qualifiedID))
        for place in replaced ?? Array(services.keys) where !wanted.contains(place) {
            define(nil, at: place)
            log.notice("a service definition was removed", metadata: place.metadata)
        }
        let inherited: Int = earlier.count
        for definition in definitions { define(definition, at: definition.qualifiedID) }
        // An instance from before the restart also has the statuses of the node's checks.
        if earlier.count < inherited { noteChange(of: Self.nodePlace) }
        clients?.reserve(forChecks: reservedDescriptors)
        if coverage == .complete, replaced == nil { ttlStates.keep(ttlKeys) }
        scheduleSave()
        await publishIfChanged()
    }

    private func define(_ definition: ServiceDefinition?, at place: QualifiedID) {
        let old: ServiceDefinition? = services[place]?.health.definition
        guard definition != old else { return }
        setIndexed(false, place)
        let kept: [ExactText] = Self.ttlKeys(of: definition)
        for key in Self.ttlKeys(of: old) where !kept.contains(key) { ttlStates[key] = nil }
        if let definition {
            services[place]?.health.update(definition, at: .now)
            if old == nil { services[place] = Watched(health: ServiceHealth(definition, at: .now)) }
            startChecks(of: place)
            takeOver(place)
            setIndexed(true, place)
        } else {
            for (_, task) in services.removeValue(forKey: place)?.tasks ?? [:] { task.cancel() }
        }
        noteChange(of: place)
    }

    /// Adds a service to the lookups and the reserved descriptors, or removes it from them.
    private func setIndexed(_ isIndexed: Bool, _ place: QualifiedID) {
        guard let definition = services[place]?.health.definition else { return }
        for name in [definition.name, definition.consulID] where place != Self.nodePlace {
            placesByName[name]?.remove(place)
            if isIndexed { placesByName[name, default: []].insert(place) }
            if placesByName[name]?.isEmpty == true { placesByName[name] = nil }
        }
        for (_, check) in ownChecks(of: place) {
            reservedDescriptors +=
                DescriptorShares.descriptors(for: check.probe) * (isIndexed ? 1 : -1)
            if check.ttl != nil {
                let id: ExactText = check.id.exact
                if isIndexed {
                    ttlChecks[id, default: []].append((place, check))
                } else {
                    ttlChecks[id]?.removeAll { $0.place == place }
                    if ttlChecks[id]?.isEmpty == true { ttlChecks[id] = nil }
                }
            }
        }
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
        Set(services.values.flatMap { Self.ttlKeys(of: $0.health.definition) })
    }

    private static func ttlKeys(of definition: ServiceDefinition?) -> [ExactText] {
        guard let definition else { return [] }
        return definition.checks.filter { $0.ttl != nil }
            .map { TTLStateFile.key($0, of: definition.qualifiedID) }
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
        for place in Set(ids.flatMap(checkIndex.places)) {
            defer { noteChange(of: place) }
            for (index, check) in ownChecks(of: place) where ids.contains(check.id) {
                services[place]?.health.noteRegistration(ofCheck: index, at: .now)
                services[place]?.reports[check.stableID] = .now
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
            var result = await runner.run(check)
            result.startedAt = start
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
            if let report = services[place]?.reports[check.stableID], report > since {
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
        let copies = matches.filter(\.check.isShared)
        matches.removeAll { $0.check.isShared }
        for (place, check) in copies {
            services[place]?.reports[check.stableID] = .now
            await record(result, check, of: place, isReport: true)
        }
        if !copies.isEmpty, matches.isEmpty { return .accepted }
        guard matches.count == 1, let (place, check) = matches.first else {
            return matches.isEmpty ? .unknown : .ambiguous(matches.map(\.check.id).sorted())
        }
        services[place]?.reports[check.stableID] = .now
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
        if health.results != before.results
            || health.deregistrationTime != before.deregistrationTime
        {
            noteChange(of: place)
        } else if place == Self.nodePlace {
            // The status shows the latest output with each service.
            for other in Array(services.keys) { services[other]?.health.adopt(from: health) }
        }
        if let time = health.passedAt { notePass(place, time) }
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
        await publishIfChanged()
    }

    private func announceFailures() async {
        let failed: Set<String> = checkIndex.takeFailures()
        if let failureObserver, !failed.isEmpty {
            failureNotices.insert(Task { await failureObserver(failed) })
        }
        while let notice = failureNotices.first {
            await notice.value
            failureNotices.remove(notice)
        }
    }

    private func publishIfChanged() async {
        await announceFailures()
        guard coverage > .partial, let node = services[Self.nodePlace]?.health else { return }
        let checks: [ServiceInstance.Check] = node.results + node.definition.maintenanceChecks
        if checks != publishedNode {
            publishedNode = checks
            publishNode(checks)
        }
        let now = ContinuousClock.now
        if let time = nextDeregistration, time <= now {
            outdated.formUnion(services.keys)
            nextDeregistration = nil
        }
        var changes: [QualifiedID: ServiceInstance?] = [:]
        for place in exchange(&outdated, with: []) where place != Self.nodePlace {
            let health: ServiceHealth? = services[place]?.health
            if let time = health?.deregistrationTime, time > now {
                nextDeregistration = min(time, nextDeregistration ?? time)
            }
            let instance: ServiceInstance? = health?.instance(on: machine, at: now)
            if instance != published[place] { changes.updateValue(instance, forKey: place) }
            published[place] = instance
        }
        guard !changes.isEmpty || coverage != publishedCoverage else { return }
        publishedCoverage = coverage
        publish(changes, coverage == .complete)
    }
}

extension HealthMonitor.QualifiedID {
    fileprivate var metadata: Logger.Metadata { ["service": "\(service)", "id": "\(id)"] }
}
