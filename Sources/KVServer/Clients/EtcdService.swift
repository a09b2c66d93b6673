import EtcdWire
import HTTP2
import KVCore
import Logging
import NIOCore
import RaftCore
import Replica

/// Dispatches each gRPC or JSON gateway stream to its handler. One instance serves all connections
/// of the event loop.
final class EtcdService: GRPCService {
    private let replica: ReplicaLoop
    private let host: HostMonitor
    private let logger: Logger
    private let rateLimiter: RateLimiter?
    private let drainedBytes: Int
    private let certificatesNameUsers: Bool
    private let outbox: ClientOutbox
    private let ranges: RangeRequests
    private let unaryRequests: UnaryRequests
    private let keepAlives: KeepAliveStreams
    private let passwords: PasswordVerifier
    private let tokens: TokenAuthenticator
    private let authRequests: AuthRequests
    private let emptyPasswords: EmptyPasswordScan
    private var requireLeader: RequireLeaderPolicy!
    private var idleConnections: IdleConnections!
    private var sessions: [ObjectIdentifier: ClientSession] = [:]
    let downloads: SnapshotDownloads
    let budget: MemoryBudget
    private let usageTable: UsageTable
    private let requestObserver: RequestObserver
    /// The traffic of closed connections.
    private var closedConnectionTraffic = ClientTraffic()

    init(
        replica: ReplicaLoop, host: HostMonitor, requestObserver: RequestObserver,
        configuration: ServerConfiguration, rateLimiter: HTTP2Limits, logger: Logger
    ) {
        self.replica = replica
        self.host = host
        self.logger = logger
        drainedBytes = rateLimiter.drainedBytes
        budget = MemoryBudget(
            limitBytes: configuration.clientMemoryBytes, loop: replica.loop, logger: logger
        ) { replica.submit($0) }
        downloads = SnapshotDownloads(
            sendsEtcdFormat: configuration.sendsEtcdSnapshots, budgetBytes: budget.limitBytes,
            logger: logger)
        usageTable = UsageTable(loop: replica.loop)
        self.rateLimiter = RateLimiter(configuration.rateLimits, loop: replica.loop)
        certificatesNameUsers = configuration.tls.certificatesNameUsers
        self.requestObserver = requestObserver
        outbox = ClientOutbox(nodeName: configuration.name, requestObserver: requestObserver)
        let streams: RangeStreams = RangeStreams(
            loop: replica.loop, drainedBytes: rateLimiter.drainedBytes, takeView: { replica.view() }
        )
        streams.hasMemory = { [budget] in budget.allowsOutput }
        // With values of 1 MiB, these steps take a quarter of the budget.
        streams.stepsInFlight = max(streams.stepsInFlight, budget.limitBytes / (4 << 20))
        ranges = RangeRequests(streams)
        unaryRequests = UnaryRequests(
            replica: replica, ranges: ranges, requestObserver: requestObserver)
        keepAlives = KeepAliveStreams(replica: replica, outbox: outbox)
        passwords = PasswordVerifier(loop: replica.loop, cost: configuration.auth.bcryptCost)
        tokens = TokenAuthenticator(
            replica: replica, provider: configuration.auth.tokenProvider,
            ttl: configuration.auth.tokenTTL)
        authRequests = AuthRequests(replica: replica, passwords: passwords, tokens: tokens)
        emptyPasswords = EmptyPasswordScan(replica: replica, logger: logger)
        requireLeader = RequireLeaderPolicy(
            loop: replica.loop,
            electionTimeout: .microseconds(
                Int64(configuration.replica.raft.electionTimeoutMicroseconds))
        ) { [unowned self] in failLeaderRequiredStreams() }
        idleConnections = IdleConnections(loop: replica.loop, logger: logger) { [unowned self] in
            Array(sessions.values)
        }
    }

    /// Whether every accepted request has received its response.
    var isIdle: Bool { replica.pendingRequestCount == 0 && ranges.isIdle && passwords.isIdle }

    /// Sends the responses from one turn of the replica.
    func turnEnded() { outbox.send() }

    // MARK: - Connections

    func connectionOpened(_ connection: some ClientConnection) {
        let session = ClientSession(
            connection, by: certificatePrincipal(of: connection), budget: budget,
            usageTable: usageTable,
            outbox: outbox, ranges: ranges)
        sessions[ObjectIdentifier(connection)] = session
        connection.attachment = session
    }

    /// Returns the user named by the client's certificate. As in etcd, certificates do not
    /// authenticate gateway requests, because a browser presents its certificate for requests from
    /// any web page.
    private func certificatePrincipal(of connection: some ClientConnection) -> Principal? {
        guard certificatesNameUsers, connection is GRPCServerConnection,
            let name = connection.certificateName, !name.isEmpty
        else { return nil }
        // User names cannot be this long, and a log entry could not hold an arbitrarily long name.
        guard name.utf8.count <= AuthState.maximumNameBytes else { return .invalidToken }
        return Principal(name: Array(name.utf8), authRevision: .max)
    }

    private func session(of connection: any ClientConnection) -> ClientSession {
        guard let session = connection.attachment as? ClientSession else {
            preconditionFailure("an open connection must have a session")
        }
        return session
    }

    func connectionFailed(_ connection: GRPCServerConnection, _ error: HTTP2ConnectionError) {
        logger.warning(
            "closing a client connection: \(error.reason)",
            metadata: ["from": "\(connection.remoteAddress?.text ?? "?")"])
    }

    func connectionClosed(_ connection: some ClientConnection) {
        closedConnectionTraffic.add(connection)
        sessions.removeValue(forKey: ObjectIdentifier(connection))?.close()
    }

    var watchStreamCount: Int { sessions.values.reduce(0) { $0 + $1.watches.count } }

    /// The number of open gRPC connections.
    var connectionCount: Int {
        sessions.values.count { $0.connection is GRPCServerConnection }
    }

    /// Total gRPC traffic since the member started.
    var traffic: ClientTraffic {
        sessions.values.reduce(into: closedConnectionTraffic) { $0.add($1.connection) }
    }

    // MARK: - Streams

    func requestStarted(
        _ stream: StreamID, _ head: RequestHead, on connection: some ClientConnection
    ) -> UInt64 {
        guard let method = head.method else {
            connection.finish(stream, .unknownMethod(path: head.path))
            return 0
        }
        requestObserver.started(method, stream, head, on: connection)
        guard let call = RequestRoute(method) else {
            requestObserver.ended(method, .unimplemented(method), stream, on: connection)
            connection.finish(stream, .unimplemented(method))
            return 0
        }
        if head.requiresLeader, requireLeader.rejectsNewStreams {
            requestObserver.ended(method, GRPCStatus(.noLeader), stream, on: connection)
            outbox.sendError(stream, RequestFailure(.noLeader), on: connection)
            return 0
        }
        if let token = head.token {
            let session = session(of: connection)
            session.record(tokens.principal(of: token, last: &session.lastToken), on: stream)
        }
        if let rateLimiter {
            let session = session(of: connection)
            if let rejection = rateLimiter.rejection(
                of: method, on: connection, by: session.principal(on: stream))
            {
                requestObserver.ended(method, GRPCStatus(rejection.error), stream, on: connection)
                session.forget(stream)
                outbox.sendError(stream, rejection, on: connection)
                return 0
            }
        }
        if let reason = head.reason {
            guard reason.utf8.count <= EntryExtras.maximumReasonBytes else {
                let rejection = RequestFailure(.reasonTooLong(reason.utf8.count))
                requestObserver.ended(method, GRPCStatus(rejection.error), stream, on: connection)
                session(of: connection).forget(stream)
                outbox.sendError(stream, rejection, on: connection)
                return 0
            }
            session(of: connection).record(reason: reason, on: stream)
        }
        let number: UInt64
        switch call {
        case .replica: number = unaryRequests.begin(head)
        case .keepAlive:
            session(of: connection).account.renewsLeases = true
            number = keepAlives.begin(stream, head, of: session(of: connection))
        case .watch:
            let session = session(of: connection)
            let watch = WatchStream(
                stream, of: session, replica: replica, outbox: outbox, drainedBytes: drainedBytes)
            session.watches[stream] = watch
            number = watch.id
        case .coordination:
            let session = session(of: connection)
            session.coordination[stream] = CoordinationRequest(
                method, stream, head, of: session, replica: replica, outbox: outbox)
            number = 0
        case .local, .auth, .valueCheck, .healthWatch, .snapshot: number = 0
        }
        if head.requiresLeader, method.mayWaitLong {
            session(of: connection).leaderRequiredStreams.insert(stream)
        }
        return StreamTag(method, number).bits
    }

    func messageReceived(
        _ stream: StreamID, tag: UInt64, _ message: [UInt8], isLast: Bool,
        on connection: some ClientConnection
    ) {
        let tag = StreamTag(bits: tag)
        let session = session(of: connection)
        session.traffic.requests &+= 1
        session.traffic.receivedBytes &+= UInt64(message.count)
        switch RequestRoute(tag.method) {
        case .replica(let kind): unaryRequests.received(message, kind, on: stream, tag, of: session)
        case .keepAlive where !session.account.rejectsRenewals:
            keepAlives.received(message, tag.number)
            if isLast { keepAlives.ended(tag.number) }
        case _ where session.account.isOverdrawn:
            cancelWork(stream, tag, of: session)
            session.forget(stream)
            session.reject(stream, .overdrawn)
        case .watch: session.watches[stream]?.received(message)
        case .coordination: session.coordination[stream]?.received(message)
        case .auth:
            authRequests.received(
                message, tag.method, DeferredRequest(stream, tag.method, of: session))
        case .valueCheck:
            replica.checkValues(message, for: DeferredRequest(stream, tag.method, of: session))
        case .local(let call):
            respond(tag.method, by: call, message, on: stream, of: connection)
        case .healthWatch: watchHealth(message, on: stream, of: connection)
        case .snapshot: sendSnapshot(on: stream, of: connection)
        case .keepAlive, nil: break
        }
    }

    /// Handles the end of the client's side of a stream.
    func requestEnded(_ stream: StreamID, tag: UInt64, on connection: some ClientConnection) {
        let tag = StreamTag(bits: tag)
        switch RequestRoute(tag.method) {
        case .replica: unaryRequests.ended(stream, tag, of: session(of: connection))
        case .keepAlive: keepAlives.ended(tag.number)
        // A watch continues after the client half-closes its stream.
        case .watch, .healthWatch: break
        case .coordination: session(of: connection).coordination[stream]?.ended()
        // This has no effect if the response was already sent.
        case .local: session(of: connection).finish(stream, .withoutMessage)
        case .auth, .valueCheck: DeferredRequest.ended(stream, tag, of: session(of: connection))
        case .snapshot, nil: break
        }
    }

    func streamCancelled(_ stream: StreamID, tag: UInt64, on connection: some ClientConnection) {
        let session = session(of: connection)
        let tag = StreamTag(bits: tag)
        cancelWork(stream, tag, of: session)
        switch RequestRoute(tag.method) {
        // `UnaryRequests.cancel` records these requests, together with their start time.
        case .replica: break
        case .keepAlive, .watch, .coordination, .local, .auth, .valueCheck, .healthWatch, .snapshot,
            nil:
            requestObserver.ended(tag.method, GRPCStatus(.canceled), stream, on: connection)
        }
        session.forget(stream)
    }

    /// Cancels the pending work of a stream.
    private func cancelWork(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        switch RequestRoute(tag.method) {
        case .replica: unaryRequests.cancel(stream, tag, of: session)
        case .keepAlive: keepAlives.cancel(tag.number)
        case .watch: replica.closeWatch(tag.number)
        case .coordination: session.coordination[stream]?.cancel()
        case .auth, .valueCheck: session.jobs[stream]?.cancel()
        case .local, .healthWatch, .snapshot, nil: break
        }
    }

    func streamDrained(_ stream: StreamID, tag: UInt64, on connection: some ClientConnection) {
        let session = session(of: connection)
        session.account.measure()
        let tag = StreamTag(bits: tag)
        switch RequestRoute(tag.method) {
        case .replica: unaryRequests.drained(tag)
        case .watch: session.watches[stream]?.drained()
        case .coordination: session.coordination[stream]?.drained()
        case .keepAlive, .local, .auth, .valueCheck, .healthWatch, .snapshot, nil: break
        }
    }

    func readBatchComplete(on connection: GRPCServerConnection) {
        let account: ClientAccount = session(of: connection).account
        if account.partialBytes != connection.partialMessageBytes { account.measure() }
    }

    // MARK: - Requests served without the replica

    private func respond(
        _ method: RPCMethod, by call: LocalRequest, _ message: [UInt8], on stream: StreamID,
        of connection: any ClientConnection
    ) {
        let session = session(of: connection)
        defer { session.forget(stream) }
        do throws(EtcdError) {
            let principal = session.principal(on: stream)
            let wantsClients: Bool = call == .status && MemberDetails.asksForClients(message[...])
            if let needsRoot = wantsClients ? true : call.needsRoot,
                let rejection = replica.authorizationError(of: principal, needsRoot: needsRoot)
            {
                throw rejection
            }
            let response = try call.response(
                message, from: replica.status,
                details: details(for: principal, withClients: wantsClients))
            requestObserver.ended(method, .ok, stream, on: connection)
            connection.sendUnary(stream, response)
        } catch {
            outbox.finish(stream, GRPCStatus(error), on: connection)
        }
    }

    /// Builds the extra status fields. Only root may see which users have an empty password.
    private func details(for principal: Principal?, withClients: Bool) -> MemberDetails {
        var details = host.report
        if withClients {
            budget.measureAll()
            details.clients = usageTable.report(
                open: sessions.values.map { session in
                    let watches: Int = session.watches.values.reduce(0) {
                        $0 + replica.watcherCount(on: $1.id)
                    }
                    return (session.updatedUsageRow(), watches, session.account.heldBytes)
                })
        }
        details.clientMemoryLimitBytes = UInt64(budget.limitBytes)
        details.clientMemoryBytes = UInt64(budget.usedBytes)
        details.memoryBudgetBytes = MemoryLimit.current.dataBytes(beside: budget.limitBytes)
        let status: MemberStatus = replica.status
        details.isDiskStalled = status.isDiskStalled
        details.clusterVersion = UInt64(status.clusterVersion)
        details.clusterVersionLimit = replica.clusterVersionLimit.map(UInt64.init)
        host.addClusterDetails(&details)
        if replica.authorizationError(of: principal, needsRoot: true) == nil {
            details.emptyPasswordUsers = emptyPasswords.users
        }
        return details
    }

    /// Sends the health status once, because it does not change while the connection is open.
    private func watchHealth(
        _ message: [UInt8], on stream: StreamID, of connection: any ClientConnection
    ) {
        do throws(EtcdError) {
            let isKnown = try HealthStatus.isKnown(service: message)
            let health: HealthStatus = isKnown ? .serving : .serviceUnknown
            connection.sendMessage(stream, health.message)
        } catch {
            outbox.finish(stream, GRPCStatus(error), on: connection)
        }
    }

    private func sendSnapshot(on stream: StreamID, of connection: any ClientConnection) {
        let session = session(of: connection)
        defer { session.forget(stream) }
        if let rejection = replica.authorizationError(
            of: session.principal(on: stream), needsRoot: true)
        {
            return outbox.reject(stream, RequestFailure(rejection), on: connection)
        }
        let download: SnapshotDownload = SnapshotDownload(
            replica: replica, connection: connection, stream: stream, outbox: outbox,
            account: session.account, queue: downloads)
        guard !downloads.add(download) else { return }
        let detail: String =
            "\(SnapshotDownloads.maxWaiting) snapshot downloads are already queued; retry later"
        outbox.reject(stream, RequestFailure(.tooManyRequests, detail: detail), on: connection)
    }

    // MARK: - Leadership

    func leaderChanged(_ leader: MemberID?) { requireLeader.leaderChanged(to: leader) }

    private func failLeaderRequiredStreams() {
        for session in sessions.values {
            for stream in session.leaderRequiredStreams.sorted() {
                session.connection.tag(of: stream).map {
                    cancelWork(stream, StreamTag(bits: $0), of: session)
                }
                session.forget(stream)
                session.reject(stream, RequestFailure(.noLeader))
            }
        }
        outbox.send()
    }

    // MARK: - Shutdown

    /// Rejects new streams, and fails watches, locks and elections, which could stay open forever.
    func stopAccepting() {
        for session in sessions.values {
            for watch in session.watches.values { watch.fail(RequestFailure(.stopped)) }
            for call in session.coordination.values { call.fail(RequestFailure(.stopped)) }
            session.connection.shutDownGracefully()
        }
    }

    func closeAll() {
        for session in sessions.values {
            session.connection.flush()
            session.connection.close()
        }
        ranges.close()
        passwords.close()
    }
}

extension EtcdError {
    fileprivate static func reasonTooLong(_ count: Int) -> EtcdError {
        EtcdError(
            code: .invalidArgument,
            message: """
                martlet: the reason has \(count) bytes, but the limit is \
                \(EntryExtras.maximumReasonBytes); shorten it or link to the details
                """)
    }
}
