import KVClient
import KVDiscovery
import Logging
import MartletConsulRecords

/// Ends the sessions that name a check of this node, when it turns critical or is deregistered.
///
/// Only this agent runs those checks, so such a session also ends with the agent's lease. A session
/// is watched before it is created, so a failure during the creation is not missed. A failure is
/// remembered until the store confirms the session's end, even if the check recovers during an
/// outage. After a restart or a restore, the agent reads its sessions from the store again, because
/// nobody would watch them otherwise.
actor SessionChecks {
    private static let interval: Duration = .milliseconds(250)
    /// Sessions that have ended otherwise are forgotten at this interval.
    private static let reloadInterval: Duration = .seconds(300)
    private static let retryInterval: Duration = .seconds(2)
    /// The longest time that the report of a failed check waits for its sessions to end.
    private static let endWait: Duration = .seconds(2)
    private static let maxConcurrentEnds: Int = 32

    private let sessions: SessionStore
    private let monitor: HealthMonitor
    private let registrar: Registrar
    private let log: Logger
    /// The checks by session ID. A session is added before its creation, whose response can be
    /// lost.
    private var watched: [String: Set<String>] = [:]
    private var creating: Set<String> = []
    /// The failed check of each session that must end, even if that check has recovered.
    private var failed: [String: String] = [:]
    /// The checks that failed before the sessions of the agent's previous run were known; nil
    /// afterwards.
    private var earlyFailures: Set<String>? = []

    init(_ sessions: SessionStore, monitor: HealthMonitor, registrar: Registrar, log: Logger) {
        self.sessions = sessions
        self.monitor = monitor
        self.registrar = registrar
        self.log = log
    }

    /// The status of each check of this node by its ID; nil until they are known after a restart.
    private var statuses: [String: ServiceInstance.Status]? {
        get async { registrar.hasReadPrevious ? await monitor.checkStatuses : nil }
    }

    // MARK: - Creation

    /// Creates a session unless one of its checks is missing or critical.
    nonisolated func create(_ body: SessionBody) async throws(ConsulError) {
        guard !body.record.localChecks.isEmpty else { return try await sessions.create(body) }
        guard sessions.isOwn(node: body.record.node) else {
            throw .unsupported(
                "sessions with checks of another node; use its agent, if it has one")
        }
        try await watchAndCreate(body)
    }

    private func watchAndCreate(_ body: SessionBody) async throws(ConsulError) {
        let id = body.record.id
        let checks = body.record.localChecks
        // Watching first leaves no time in which a failure could be missed.
        watched[id] = checks
        creating.insert(id)
        defer { creating.remove(id) }
        if let problem = Self.problem(of: checks, await statuses) {
            watched[id] = nil
            failed[id] = nil
            throw ConsulError(.internalServerError, problem)
        }
        try await sessions.create(body)
        guard let check = failed[id] else { return }
        await end(id)
        throw ConsulError(.internalServerError, "Check '\(check)' is in critical state")
    }

    private static func problem(
        of checks: Set<String>, _ statuses: [String: ServiceInstance.Status]?
    ) -> String? {
        guard let statuses else { return "the agent is loading its checks; retry the request" }
        for check in checks.sorted() {
            guard let status = statuses[check] else {
                return "Missing check '\(check)' registration"
            }
            if status == .critical { return "Check '\(check)' is in critical state" }
        }
        return nil
    }

    // MARK: - Failures

    /// Runs until the task is cancelled.
    func run() async {
        await monitor.observeFailures { await self.handleFailure(of: $0) }
        var nextLoad: ContinuousClock.Instant = .now
        var comparisonCount: Int = 0
        var denials: Backoff = .afterUsualRejection
        var pause: Duration = Self.interval
        while (try? await Task.sleep(for: pause)) != nil {
            await endFailed()
            pause = failed.isEmpty ? Self.interval : Self.retryInterval
            // The count rises after a restore, among other causes, and a restore can revive
            // sessions.
            let count: Int = registrar.status.comparisonCount
            if count != comparisonCount {
                comparisonCount = count
                nextLoad = .now
            }
            guard .now >= nextLoad, let agent = sessions.ownAgent, await statuses != nil
            else {
                continue
            }
            do throws(ConsulError) {
                try await ConsulError.onStore { try await load(of: agent) }
                nextLoad = .now + Self.reloadInterval
                denials = .afterUsualRejection
            } catch {
                // Many agents never get the permission for sessions, but it may also come back.
                if error.status == .forbidden {
                    nextLoad = .now + denials.next()
                    earlyFailures = nil
                }
                pause = Self.retryInterval
            }
        }
    }

    private func handleFailure(of checks: Set<String>) async {
        earlyFailures?.formUnion(checks)
        var endsAny: Bool = false
        for (id, own) in watched {
            guard let check = own.intersection(checks).min() else { continue }
            failed[id] = check
            endsAny = true
        }
        if endsAny { _ = await withTimeout(Self.endWait) { await self.endFailed() } }
    }

    /// Gives up after the first batch with an error. `run` retries.
    private func endFailed() async {
        var ids: ArraySlice<String> = failed.keys.filter { !creating.contains($0) }[...]
        while !ids.isEmpty {
            let batch: ArraySlice<String> = ids.prefix(Self.maxConcurrentEnds)
            await withTaskGroup { group in
                for id in batch { group.addTask { await self.end(id) } }
            }
            guard batch.allSatisfy({ failed[$0] == nil }) else { return }
            ids = ids.dropFirst(batch.count)
        }
    }

    private func end(_ id: String) async {
        guard (try? await sessions.destroy(id)) != nil else { return }
        watched[id] = nil
        guard let check = failed.removeValue(forKey: id) else { return }
        log.notice(
            "ended a session because its check is critical or was deregistered",
            metadata: ["session": "\(id)", "check": "\(check)"])
    }

    /// Reads this agent's sessions, including those from before a restart.
    private func load(of agent: String) async throws {
        let known: Set<String> = Set(watched.keys).subtracting(creating)
        var stored: [String: Set<String>] = [:]
        if try await sessions.keys.client.get(ConsulKeys.agent(agent)) != nil {
            var scan = RangeScan(sessions.keys.client, .prefix(ConsulKeys.sessions))
            while let page = try await scan.next() {
                for record in page.map(SessionRecord.init)
                where record.agent == agent && !record.localChecks.isEmpty {
                    stored[record.id] = record.localChecks
                }
            }
        }
        for id in known where stored[id] == nil { watched[id] = nil }
        let found: [String: Set<String>] = stored.filter { watched[$0.key] == nil }
        watched.merge(found) { $1 }
        let early: Set<String> = earlyFailures.take() ?? []
        guard let current = await statuses else { return }
        for (id, checks) in found where failed[id] == nil {
            failed[id] = checks.filter {
                early.contains($0) || current[$0, default: .critical] == .critical
            }.min()
        }
    }
}

extension SessionRecord {
    /// The checks that the agent of the session's node runs.
    fileprivate var localChecks: Set<String> {
        Set(nodeChecks + serviceChecks).subtracting([Self.agentCheck])
    }
}
