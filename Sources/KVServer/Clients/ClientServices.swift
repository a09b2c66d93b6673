import EtcdWire
import Logging
import MartletHTTP2
import MartletReplica
import MartletSocketTransport
import NIOCore

/// Creates and connects the components that serve clients, and shuts them down.
final class ClientServices {
    let service: EtcdService
    let admission: Admission
    let sessions: ClientSessions
    let downloads: SnapshotDownloads
    let auth: AuthRequests
    private let audit: AccessAudit?
    private let replica: ReplicaLoop
    private let ranges: RangeRequests
    private let passwords: PasswordVerifier
    private let idleConnections: IdleConnections

    init(
        replica: ReplicaLoop, host: HostMonitor, requestObserver: RequestObserver,
        configuration: ServerConfiguration, drainedBytes: Int, logger: Logger
    ) {
        let loop: any EventLoop = replica.loop
        let budget = MemoryBudget(
            limitBytes: configuration.clientMemoryBytes, loop: loop, logger: logger
        ) { replica.submitAfterPolling($0) }
        budget.evictions.isWorkWaiting = {
            replica.status.queuedRequests > 0 || replica.counts.slowWatches > 0
        }
        let outbox = ClientOutbox(
            nodeName: configuration.name, requestObserver: requestObserver)
        let tokens = TokenAuthenticator(
            replica: replica,
            provider: configuration.auth.tokenProvider(clusterID: replica.status.clusterID),
            ttl: configuration.auth.tokenTTL)
        let requireLeader = RequireLeaderPolicy(
            loop: loop,
            electionTimeout: .microseconds(
                Int64(configuration.replica.raft.electionTimeoutMicroseconds)))
        requireLeader.isBehind = { [unowned replica] in replica.lagReason != nil }
        requireLeader.restoreNotice = { [unowned replica] in replica.restoreGate.notice }
        self.replica = replica
        ranges = Self.ranges(of: replica, within: budget, drainedBytes: drainedBytes)
        passwords = PasswordVerifier(loop: loop, cost: configuration.auth.bcryptCost)
        downloads = SnapshotDownloads(
            sendsEtcdFormat: configuration.sendsEtcdSnapshots, budgetBytes: budget.limitBytes,
            logger: logger)
        sessions = ClientSessions(
            budget: budget, usageTable: UsageTable(loop: loop), outbox: outbox, ranges: ranges)
        idleConnections = IdleConnections(loop: loop, logger: logger) { [sessions] in sessions.all }
        admission = Admission(
            tokens: tokens, requireLeader: requireLeader,
            rateLimiter: RateLimiter(configuration.rateLimits, loop: loop),
            certificatesNameUsers: configuration.tls.certificatesNameUsers)
        audit = replica.audit.map { AccessAudit($0, loop: loop) }
        auth = AuthRequests(replica: replica, passwords: passwords, tokens: tokens, audit: audit)
        let details = StatusDetails(
            replica: replica, host: host, sessions: sessions,
            emptyPasswords: EmptyPasswordScan(replica: replica, logger: logger),
            auth: auth, tokenKey: configuration.auth.tokenKey,
            certificatesNameUsers: configuration.tls.certificatesNameUsers)
        service = EtcdService(
            sessions: sessions, admission: admission, outbox: outbox, logger: logger
        ) {
            [ranges, downloads, auth, audit] route -> any RequestHandler in
            switch route {
            case .replica(let kind):
                UnaryRequests(
                    kind, replica: replica, ranges: ranges, requestObserver: requestObserver)
            case .local(let call):
                LocalRequests(call, details: details, outbox: outbox)
            case .auth: DeferredRequests(auth.received)
            case .valueCheck: DeferredRequests { replica.checkValues($0, for: $2) }
            case .keepAlive: KeepAliveStreams(replica: replica, outbox: outbox)
            case .watch: WatchStreams(replica: replica, outbox: outbox, drainedBytes: drainedBytes)
            case .coordination: CoordinationRequests(replica: replica, outbox: outbox)
            case .healthWatch: HealthWatches()
            case .snapshot:
                SnapshotRequests(
                    replica: replica, downloads: downloads, outbox: outbox, audit: audit)
            }
        }
        requireLeader.endStreams = { [unowned self] in
            for session in sessions.all {
                for stream in session.leaderRequiredStreams.sorted() {
                    if let watch = session.watches[stream] {
                        watch.dismiss(.noLeader)
                    } else {
                        service.fail(stream, of: session, RequestFailure(.noLeader))
                    }
                }
            }
            outbox.send()
        }
        replica.outlets = ReplicaLoop.Outlets(
            leaderChanged: { requireLeader.leaderChanged(to: $0) }, turnEnded: { outbox.send() })
    }

    private static func ranges(
        of replica: ReplicaLoop, within budget: MemoryBudget, drainedBytes: Int
    ) -> RangeRequests {
        let streams = RangeStreams(
            loop: replica.loop, drainedBytes: drainedBytes, takeView: { replica.view() })
        streams.hasMemory = { budget.allowsOutput(on: $0) }
        // With values of 1 MiB, these steps take a quarter of the budget.
        streams.stepsInFlight = max(streams.stepsInFlight, budget.limitBytes / (4 << 20))
        return RangeRequests(streams)
    }

    /// Whether no request is open and no byte is unsent.
    var isIdle: Bool {
        replica.pendingRequestCount == 0 && ranges.isIdle && passwords.isIdle
            && !sessions.all.contains { $0.watches.values.contains(where: \.isDismissed) }
            && !sessions.budget.connections.contains(where: Self.isBusy)
    }

    private static func isBusy(_ connection: any BudgetedConnection) -> Bool {
        if (connection.channel as? SocketChannel)?.hasDeliveredAll == false { return true }
        guard let multiplexed = connection as? GRPCServerConnection else { return false }
        return multiplexed.isBusy { tag in
            let method: RPCMethod = StreamTag(bits: tag).method
            return method.mayWaitLong || method == .healthWatch
        }
    }

    /// Rejects new streams, and fails watches, locks and elections, which could stay open forever.
    func stopAccepting() {
        for session in sessions.all {
            for watch in session.watches.values { watch.dismiss(.stopped) }
            for call in session.coordination.values { call.fail(RequestFailure(.stopped)) }
            session.connection.shutDownGracefully()
        }
    }

    func close() {
        for session in sessions.all {
            (session.connection as? GRPCServerConnection)?.refuseNewStreams()
            session.connection.flush()
            session.connection.close()
        }
        ranges.close()
        passwords.close()
        audit?.flush()
    }
}
