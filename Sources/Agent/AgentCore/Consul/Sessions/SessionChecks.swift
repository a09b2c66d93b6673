import ConsulRecords
import KVClient
import KVDiscovery
import Logging

/// Ends the sessions that name a check of this node, when it turns critical or is deregistered.
///
/// Such a session also ends with this agent, so it cannot outlast the only one who can judge it.
actor SessionChecks {
    /// The status of each check of this node by its ID; nil until they are known after a restart.
    typealias Statuses = @Sendable () async -> [String: ServiceInstance.Status]?

    private static let interval: Duration = .milliseconds(250)
    /// Sessions that have ended otherwise are forgotten at this interval.
    private static let reloadInterval: Duration = .seconds(300)
    private static let retryInterval: Duration = .seconds(2)

    private let sessions: SessionStore
    private let statuses: Statuses
    private let log: Logger
    /// The checks by session ID. A session is added before its creation, whose response can be
    /// lost.
    private var watched: [String: Set<String>] = [:]
    private var creating: Set<String> = []

    init(_ sessions: SessionStore, log: Logger, statuses: @escaping Statuses) {
        (self.sessions, self.statuses, self.log) = (sessions, statuses, log)
    }

    /// Creates a session unless one of its checks is missing or critical.
    nonisolated func create(_ body: SessionBody) async throws(ConsulError) {
        let checks: Set<String> = body.record.localChecks
        guard !checks.isEmpty else { return try await sessions.create(body) }
        guard sessions.isOwn(node: body.record.node) else {
            throw .unsupported(
                "sessions with checks of another node; send the request to its agent")
        }
        guard let current = await statuses() else {
            throw ConsulError(
                .internalServerError, "the agent is loading its checks; retry the request")
        }
        if let problem = Self.problem(of: checks, current) {
            throw ConsulError(.internalServerError, problem)
        }
        try await watchAndCreate(body)
    }

    private func watchAndCreate(_ body: SessionBody) async throws(ConsulError) {
        let id: String = body.record.id
        watched[id] = body.record.localChecks
        creating.insert(id)
        defer { creating.remove(id) }
        try await sessions.create(body)
    }

    private static func problem(
        of checks: Set<String>, _ statuses: [String: ServiceInstance.Status]
    ) -> String? {
        for check in checks.sorted() {
            guard let status = statuses[check] else {
                return "Missing check '\(check)' registration"
            }
            if status == .critical { return "Check '\(check)' is in critical state" }
        }
        return nil
    }

    /// Runs until the task is cancelled.
    func run() async {
        var loaded: ContinuousClock.Instant?
        var pause: Duration = Self.interval
        while (try? await Task.sleep(for: pause)) != nil {
            pause = Self.interval
            do throws(ConsulError) {
                try await endFailed()
                let isDue: Bool =
                    loaded.map { !watched.isEmpty && .now - $0 > Self.reloadInterval } ?? true
                guard isDue, let agent = await sessions.ownAgent else { continue }
                try await ConsulError.onStore { try await load(of: agent) }
                loaded = .now
            } catch {
                // Without permission for sessions, the agent has none.
                if error.status == .forbidden { loaded = .now }
                pause = Self.retryInterval
            }
        }
    }

    private func endFailed() async throws(ConsulError) {
        guard !watched.isEmpty, let current = await statuses() else { return }
        for (id, checks) in watched where !creating.contains(id) {
            guard let problem = Self.problem(of: checks, current) else { continue }
            try await sessions.destroy(id)
            watched[id] = nil
            log.notice("ended a session: \(problem)", metadata: ["session": "\(id)"])
        }
    }

    /// Reads this agent's sessions, including those from before a restart.
    private func load(of agent: String) async throws {
        var ended: Set<String> = Set(watched.keys).subtracting(creating)
        if try await sessions.keys.client.get(ConsulKeys.agent(agent)) != nil {
            var scan: RangeScan = RangeScan(sessions.keys.client, .prefix(ConsulKeys.sessions))
            while let page = try await scan.next() {
                for record in page.map(SessionRecord.init)
                where record.agent == agent && !record.localChecks.isEmpty {
                    watched[record.id] = record.localChecks
                    ended.remove(record.id)
                }
            }
        }
        for id in ended { watched[id] = nil }
    }
}

extension SessionRecord {
    /// The checks that the agent of the session's node runs.
    fileprivate var localChecks: Set<String> {
        Set(nodeChecks + serviceChecks).subtracting([Self.agentCheck])
    }
}
