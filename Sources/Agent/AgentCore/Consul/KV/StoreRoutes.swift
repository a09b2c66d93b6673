import KVClient
import KVRollouts
import Logging
import MartletTextDecoding
import NIOHTTP1

/// The routes whose state is all in the store: keys, transactions and sessions.
struct StoreRoutes: Sendable {
    private let probe: ContactProbe
    private let queries: KVQueries
    private let keys: KVRoutes
    private let transactions: TxnRoute
    private let sessions: SessionRoutes
    private let sweeper: SessionSweeper

    init(
        _ client: KVClient, _ settings: AgentSettings, _ access: ConsulAccess,
        monitor: HealthMonitor, registrar: Registrar, publisher: StatusPublisher, log: Logger
    ) {
        let node: String = settings.machine.node
        let own = [settings.instances.prefix, settings.storedPrefix, settings.recordsPrefix]
        let exposed = ExposedKeys(
            allowed: access.keyPrefixes, hidden: access.hiddenPrefixes + own.compactMap { $0 })
        let store = KVStore(client: client, exposed: exposed, registrar: registrar)
        let sessionStore = SessionStore(store, node: node, instances: settings.instances)
        let readableKey: [UInt8] = Array(settings.instances.prefix.utf8)
        probe = ContactProbe(read: { (timeout) throws(KVClientError) in
            try await client.confirmLeader(reading: readableKey, timeout: timeout)
        })
        queries = KVQueries(
            store, as: access.servesRollouts ? publisher : nil, probe: probe, log: log)
        keys = KVRoutes(sessions: sessionStore, queries: queries)
        transactions = TxnRoute(sessions: sessionStore)
        sessions = SessionRoutes(
            sessions: sessionStore,
            checks: SessionChecks(sessionStore, monitor: monitor, registrar: registrar, log: log),
            queries: queries
        )
        sweeper = SessionSweeper(sessions: sessionStore, log: log)
    }

    /// Runs until the task is cancelled.
    func run() async {
        await withTaskGroup { group in
            group.addTask { await queries.run() }
            group.addTask { await sessions.checks.run() }
            group.addTask { await sweeper.run() }
        }
    }

    /// Whether a request may run on the event loop: a renewal, or a read that does not block. Blocking
    /// queries wake in crowds.
    static func isBrief(_ head: HTTPRequestHead) -> Bool {
        let uri: String.UTF8View = head.uri.utf8
        guard head.method == .GET else { return uri.starts(with: "/v1/session/renew/".utf8) }
        return (uri.starts(with: "/v1/kv/".utf8) || uri.starts(with: "/v1/session/".utf8))
            && URLQuery(uri: head.uri)["index"] == nil
    }

    /// Nil if the path is none of these routes.
    func respond(to request: ConsulRequest) async throws(ConsulError) -> HTTPReply? {
        guard let response = try await route(request) else { return nil }
        // After an outage, a client takes an acknowledged write as proof that it can read again.
        if request.head.method != .GET, response.status == .ok { await probe.awaitContact() }
        return response
    }

    private func route(_ request: ConsulRequest) async throws(ConsulError) -> HTTPReply? {
        if request.path.starts(with: "kv/".utf8) {
            return try await keys.respond(to: request, key: Array(request.path.dropFirst(3)))
        }
        let path = String(decoding: request.path, as: UTF8.self)
        if path == "txn" { return try await transactions.respond(to: request) }
        guard let rest = path.suffix(after: "session/") else { return nil }
        return try await sessions.respond(to: request, path: rest)
    }
}

extension ConsulError {
    /// Runs requests to the store, and translates their errors.
    static func onStore<Value>(
        isolation: isolated (any Actor)? = #isolation, _ call: () async throws -> Value
    ) async throws(ConsulError) -> Value {
        do {
            return try await call()
        } catch let error as KVClientError {
            throw ConsulError(store: error)
        } catch {
            throw error as? ConsulError ?? ConsulError(.internalServerError, "\(error)")
        }
    }
}
