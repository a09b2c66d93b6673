import Logging
import MartletHTTP2
import MartletSecureTransport
import NIOCore
import NIOPosix
import Synchronization

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// Holds one connection per endpoint, opened on demand.
///
/// It is no actor, because a renewal would queue behind callers that wait for a cooperative thread.
final class ConnectionPool: Sendable {
    private enum Slot {
        case empty
        case dialing(Task<GRPCClientConnection, any Error>)
        case open(GRPCClientConnection, since: ContinuousClock.Instant = .now)
    }

    private struct State {
        var slots: [Int: Slot] = [:]
        /// The cluster that has last responded on each slot's connection.
        var clusters: [Int: UInt64] = [:]
        /// The version of the TLS files with which each endpoint was last dialed.
        var tlsVersions: [Int: Int] = [:]
        var lastRenewal: ContinuousClock.Instant?
        var preferred: Int = 0
        /// The endpoint of the last logged switch.
        var announced: Int = 0

        /// The slot, which is empty if its connection has closed.
        func usableSlot(_ index: Int) -> Slot {
            let slot: Slot = slots[index] ?? .empty
            guard case .open(let connection, _) = slot else { return slot }
            return connection.channel.isActive ? slot : .empty
        }

        func connection(_ index: Int) -> GRPCClientConnection? {
            guard case .open(let connection, _) = usableSlot(index) else { return nil }
            return connection
        }
    }

    /// The largest response accepted: half the limit of etcd's own clients.
    private static let maximumMessageBytes = 1 << 30
    /// A frozen member is left after the sum of the first two, with time to resume within 5 s.
    private static let keepaliveIntervalNanoseconds: Int64 = 2_000_000_000
    private static let silenceNanoseconds: Int64 = 1_500_000_000
    private static let keepaliveTimeoutNanoseconds: Int64 = 10_000_000_000
    /// How often an endpoint that responds with UNAVAILABLE or DEADLINE_EXCEEDED is dialed at most.
    private static let redialInterval: Duration = .seconds(1)

    let affinity: Mutex<ClusterAffinity> = Mutex(ClusterAffinity())
    /// The reason sent with every write, encoded as a header value.
    let reason: String?
    let author: String?
    private let logger: Logger?
    private let dialTimeout: Duration
    private let userAgent: String
    let credentials: CredentialSource
    private let tlsFiles: Mutex<ClientTLSFiles> = Mutex(ClientTLSFiles())
    private let eventLoops: any EventLoopGroup
    private let channels: OpenChannels = .init()
    /// Opens when the client is shut down.
    let shutDown: Latch = .init()
    private let state: Mutex<State> = Mutex(State())

    init(_ configuration: KVClientConfiguration, eventLoops: any EventLoopGroup) {
        reason = configuration.reason.map(PercentCoding.encode)
        author = configuration.author
        logger = configuration.logger
        dialTimeout = configuration.dialTimeout
        userAgent = configuration.userAgent
        credentials = CredentialSource(configuration)
        self.eventLoops = eventLoops
    }

    /// Includes those that the profile no longer lists.
    var endpoints: [Endpoint] { credentials.roster.withLock { $0.all } }

    /// The endpoints in use, in the order in which requests try them.
    var order: [Int] {
        let active: [Int] = credentials.roster.withLock { $0.active }
        let first: Int = active.firstIndex(of: state.withLock { $0.preferred }) ?? 0
        return first == 0 ? active : Array(active[first...] + active[..<first])
    }

    /// The endpoint that requests try first.
    var preferred: Int { order[0] }

    /// The cluster behind an endpoint's open connection; nil until it has responded.
    ///
    /// - Parameter connection: the connection that this must be.
    func cluster(at index: Int, on connection: GRPCClientConnection? = nil) -> UInt64? {
        state.withLock { state in
            guard let open = state.connection(index) else { return nil }
            if let connection, connection !== open { return nil }
            return state.clusters[index]
        }
    }

    func isInCluster(_ index: Int, on connection: GRPCClientConnection? = nil) -> Bool {
        let cluster: UInt64? = cluster(at: index, on: connection)
        return affinity.withLock { $0.admits(cluster) }
    }

    func record(cluster: UInt64, at index: Int, on connection: GRPCClientConnection) {
        state.withLock { if $0.connection(index) === connection { $0.clusters[index] = cluster } }
    }

    /// Records that the client's cluster has served a request.
    func served(
        by cluster: UInt64, at index: Int, provesQuorum: Bool, sentAt: ContinuousClock.Instant
    ) {
        affinity.withLock {
            $0.served(by: cluster, at: index, provesQuorum: provesQuorum, sentAt: sentAt)
        }
        credentials.roster.withLock { $0.served(at: index, provesQuorum: provesQuorum) }
    }

    /// Returns the open connection to an endpoint, or dials a new one.
    ///
    /// - Parameter waitLimit: a shorter limit than the dial timeout for this caller's wait.
    func connection(
        _ index: Int, waitLimit: Duration? = nil
    ) async throws(KVClientError) -> GRPCClientConnection {
        guard !shutDown.isOpen else { throw .clientShutDown }
        let task: Task<GRPCClientConnection, any Error>
        switch try occupiedSlot(index) {
        case .open(let connection, _): return connection
        case .dialing(let running): task = running
        case .empty: preconditionFailure("an empty slot must have been dialed")
        }
        let waitLimit = min(waitLimit ?? dialTimeout, dialTimeout)
        do {
            return try await SharedTaskWait.value(of: task, timeout: waitLimit)
        } catch is CancellationError {
            throw .cancelledByCaller
        } catch is SharedTaskWait.Expired {
            throw dialError(ChannelError.connectTimeout(TimeAmount(waitLimit)), endpoints[index])
        } catch {
            throw shutDown.isOpen ? .clientShutDown : dialError(error, endpoints[index])
        }
    }

    /// Starts dialing if the slot is empty.
    private func occupiedSlot(_ index: Int) throws(KVClientError) -> Slot {
        let slot = state.withLock { $0.usableSlot(index) }
        guard case .empty = slot else { return slot }
        // Reading files must not hold up the requests to other endpoints.
        let tls = try currentTLS(index)
        guard order.contains(index) else {
            throw KVClientError(
                .unreachable, endpoint: endpoints[index].description,
                cause: "the connection profile no longer lists this endpoint")
        }
        return state.withLock { state in
            let present: Slot = state.usableSlot(index)
            guard case .empty = present else { return present }
            state.tlsVersions[index] = tls?.number
            state.clusters[index] = nil
            let dialing: Slot = .dialing(
                Task(executorPreference: DedicatedExecutor.requests) {
                    try await self.fillSlot(index, tls?.material)
                })
            state.slots[index] = dialing
            return dialing
        }
    }

    /// Records the result itself, because all waiters may have given up before the dial ends.
    private func fillSlot(_ index: Int, _ material: TLSMaterial?) async throws
        -> GRPCClientConnection
    {
        let endpoint = endpoints[index]
        let timeout = TimeAmount(dialTimeout)
        var configuration = configuration(endpoint, isSecure: material != nil)
        configuration.findsOtherServer = { [configuration, eventLoops, channels] in
            let probe = try? await Self.dial(
                endpoint, material, configuration, timeout, on: eventLoops, channels)
            await probe?.close()
            return probe != nil
        }
        configuration.confirmsServer = { [weak self] time in
            guard let self, let cluster = cluster(at: index) else { return }
            affinity.withLock { $0.confirm(cluster, at: index, time: time) }
        }
        do {
            let connection = try await Self.dial(
                endpoint, material, configuration, timeout, on: eventLoops, channels)
            state.withLock { $0.slots[index] = .open(connection) }
            logger?.debug("connected", metadata: ["endpoint": "\(endpoint)"])
            return connection
        } catch {
            state.withLock { $0.slots[index] = .empty }
            guard !shutDown.isOpen else { throw error }
            let cause = dialError(error, endpoint).cause
            logger?.warning(
                "cannot connect", metadata: ["endpoint": "\(endpoint)", "error": "\(cause)"])
            throw error
        }
    }

    /// Removes a connection whose server did not respond, and may be frozen, or cannot serve now.
    /// A new one shows whether it responds, and may reach another member through a load balancer.
    /// Pending requests are allowed to finish.
    func discard(_ connection: GRPCClientConnection, _ index: Int, after error: GRPCCallError) {
        guard [.unavailable, .deadlineExceeded].contains(error.status.code) else { return }
        let isRemoved = state.withLock { state in
            guard case .open(let current, let since) = state.slots[index], current === connection
            else { return false }
            let mayRedial: Bool = .now - since >= Self.redialInterval
            guard error.reach != .answered || mayRedial else { return false }
            state.slots[index] = .empty
            return true
        }
        guard isRemoved else { return }
        logger?.debug("connection dropped", metadata: ["endpoint": "\(endpoints[index])"])
        connection.drain()
    }

    /// Makes the next request dial again. Pending requests are allowed to finish.
    func disconnect(_ index: Int) {
        state.withLock { state in
            guard let connection = state.connection(index) else { return }
            state.slots[index] = .empty
            connection.drain()
        }
    }

    /// Removes a connection that was made with earlier TLS files, whose certificate may name an
    /// earlier user. Returns whether the next request uses a newer connection than it did at `time`.
    func renewCertificate(_ index: Int, usedAt time: ContinuousClock.Instant) -> Bool {
        guard let tls = try? currentTLS(index) else { return false }
        return state.withLock { state in
            let isOutdated = state.tlsVersions[index, default: 0] < tls.number
            if isOutdated, case .open(let connection, _) = state.slots[index] {
                state.slots[index] = .empty
                state.lastRenewal = .now
                connection.drain()
            }
            return state.lastRenewal.map { $0 >= time } ?? false
        }
    }

    /// Makes requests try this endpoint first.
    func prefer(_ index: Int) {
        let announced = state.withLock { state in
            state.preferred = index
            return Swift.exchange(&state.announced, with: index)
        }
        if index != announced {
            logger?.info("switched endpoint", metadata: ["endpoint": "\(endpoints[index])"])
        }
    }

    /// Makes requests and watches try another endpoint first, after a failure at this one.
    func avoid(_ index: Int) {
        affinity.withLock { $0.failed(now: .now) }
        let order: [Int] = order
        guard order[0] == index, let next = order.first(where: { $0 != index }) else { return }
        state.withLock { $0.preferred = next }
    }

    func shutdown() async {
        shutDown.open()
        await channels.closeAll()
    }

    private func configuration(
        _ endpoint: Endpoint, isSecure: Bool
    ) -> GRPCClientConfiguration {
        var limits = HTTP2Limits()
        limits.maximumMessageBytes = Self.maximumMessageBytes
        limits.maximumAssemblyBytes = Self.maximumMessageBytes
        var configuration = GRPCClientConfiguration(
            authority: endpoint.authority, isSecure: isSecure, userAgent: userAgent, limits: limits,
            keepaliveIntervalNanoseconds: Self.keepaliveIntervalNanoseconds,
            keepaliveTimeoutNanoseconds: Self.keepaliveTimeoutNanoseconds)
        configuration.silenceNanoseconds = Self.silenceNanoseconds
        return configuration
    }

    /// The TLS material for an endpoint; nil for plaintext.
    private func currentTLS(_ index: Int) throws(KVClientError) -> ClientTLSFiles.Version? {
        let endpoint: Endpoint = endpoints[index]
        let settings: KVClientTLS = credentials.reload(for: index).tls
        guard endpoint.usesTLS(with: settings) else { return nil }
        do throws(TLSFileError) {
            return try tlsFiles.withLock { (files) throws(TLSFileError) in try files.read(settings)
            }
        } catch {
            throw KVClientError(
                .unreachable, endpoint: endpoint.description, cause: error.cause,
                remedy: error.remedy)
        }
    }

    /// Connects and waits for the server's first frame. A request sent to a frozen server would be
    /// executed whenever that server resumes.
    private static func dial(
        _ endpoint: Endpoint, _ material: TLSMaterial?, _ configuration: GRPCClientConfiguration,
        _ timeout: TimeAmount, on eventLoops: any EventLoopGroup, _ channels: OpenChannels
    ) async throws -> GRPCClientConnection {
        let failure = LastFailure()
        let deadline = NIODeadline.now() + timeout
        let connection = try await ClientBootstrap(group: eventLoops)
            .connectTimeout(timeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .connect(host: endpoint.host, port: endpoint.port) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channels.add(channel)
                    if let material {
                        try addTLSClient(
                            material, host: endpoint.host, to: channel, limit: timeout
                        ) { failure.note($0) }
                    }
                    return try GRPCClientConnection.add(to: channel, configuration: configuration)
                }
            }
        let timer = connection.channel.eventLoop.scheduleTask(deadline: deadline) {
            connection.channel.close(promise: nil)
        }
        defer { timer.cancel() }
        do {
            try await connection.answered.get()
        } catch {
            if let failure = failure.latest { throw failure }
            guard NIODeadline.now() < deadline else { throw ChannelError.connectTimeout(timeout) }
            throw ClosedBeforeResponse(isSecure: material != nil, error: error)
        }
        return connection
    }

    /// The TLS failure, which is reported instead of the connection error that follows it.
    private final class LastFailure: Sendable {
        private let failure = Mutex<TLSFailure?>(nil)

        var latest: TLSFailure? { failure.withLock { $0 } }

        func note<Success>(_ result: Result<Success, TLSFailure>) {
            if case .failure(let reason) = result { failure.withLock { $0 = reason } }
        }
    }

    /// The server closed the connection before sending anything.
    private struct ClosedBeforeResponse: Error {
        var isSecure: Bool
        var error: any Error
    }

    private func dialError(_ error: any Error, _ endpoint: Endpoint) -> KVClientError {
        let cause: String
        var remedy = "check that kvserver is running there"
        switch error {
        case let failure as NIOConnectionError:
            // Prefer any other error to an address family that this host does not support.
            let relevant = failure.connectionErrors.first {
                ![EAFNOSUPPORT, EADDRNOTAVAIL].contains(($0.error as? IOError)?.errnoCode)
            }
            if let first = relevant ?? failure.connectionErrors.first {
                cause = Self.text(first.error)
            } else {
                cause = "cannot resolve the host name \"\(failure.host)\""
                remedy = "check the endpoint"
            }
        case let failure as TLSFailure:
            cause = failure.description
            remedy =
                "check the TLS files and the endpoint's host name, or use http:// if the server has no TLS"
        case let end as ClosedBeforeResponse:
            cause = Self.text(end.error)
            remedy =
                end.isSecure
                ? "check the server's log; it may have rejected this client's certificate"
                : "check that kvserver is running there, and use https:// if it serves TLS"
            remedy += ". If it is still starting, /readyz gives the reason"
        default: cause = Self.text(error)
        }
        let isUpgradeRefused: Bool = endpoint.isUpgraded && !(error is NIOConnectionError)
        var failure = KVClientError(
            .unreachable, endpoint: endpoint.description,
            cause: "cannot connect\(endpoint.isUpgraded ? " with TLS" : ""): \(cause)",
            remedy: isUpgradeRefused
                ? "a client that uses TLS sends no plaintext to an advertised URL; give that member "
                    + "a certificate, or list its http:// URL in the endpoints" : remedy)
        if case ChannelError.connectTimeout = error { failure.isDialTimeout = true }
        return failure
    }

    private static func text(_ error: any Error) -> String {
        switch error {
        case let error as IOError: String(cString: strerror(error.errnoCode))
        case let error as GRPCCallError: error.status.message
        case ChannelError.connectTimeout(let time):
            "no response within \(time.nanoseconds / 1_000_000) ms"
        case is ChannelError: "the connection is closed"
        default: "\(error)"
        }
    }
}
