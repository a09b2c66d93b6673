import HTTP2
import Logging
import NIOCore
import NIOPosix
import SecureTransport
import Synchronization

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// Holds one connection per endpoint, opened on demand.
actor ConnectionPool {
    private enum Slot {
        case empty
        case dialing(Task<GRPCClientConnection, any Error>)
        case open(GRPCClientConnection, since: ContinuousClock.Instant = .now)
    }

    /// The largest response accepted: half the limit of etcd's own clients.
    private static let maximumMessageBytes = 1 << 30
    /// A frozen member is left after the sum of the first two, with time to resume within 5 s.
    private static let keepaliveIntervalNanoseconds: Int64 = 2_000_000_000
    private static let silenceNanoseconds: Int64 = 1_500_000_000
    private static let keepaliveTimeoutNanoseconds: Int64 = 10_000_000_000
    /// How often an endpoint that responds with UNAVAILABLE is dialed at most.
    private static let redialInterval: Duration = .seconds(1)

    nonisolated let endpoints: [Endpoint]
    /// The reason sent with every write, encoded as a header value.
    nonisolated let reason: String?
    private let logger: Logger?
    private let dialTimeout: Duration
    private let userAgent: String
    nonisolated let credentials: CredentialSource
    /// Created when the first TLS endpoint is dialed.
    private var tls: (settings: KVClientTLS, source: TLSSource)?
    /// The endpoints that were last dialed before the TLS files changed.
    private var outdated: Set<Int> = []
    private var lastRenewal: ContinuousClock.Instant?
    private let eventLoops: any EventLoopGroup
    private var slots: [Slot]
    private var isShutDown = false
    /// The endpoint that requests try first.
    private(set) var preferred = 0
    /// The endpoint of the last logged switch.
    private var announced: Int = 0

    init(_ configuration: KVClientConfiguration, eventLoops: any EventLoopGroup) {
        endpoints = configuration.endpoints
        reason = configuration.reason.map(PercentCoding.header)
        logger = configuration.logger
        dialTimeout = configuration.dialTimeout
        userAgent = configuration.userAgent
        credentials = CredentialSource(configuration)
        self.eventLoops = eventLoops
        slots = Array(repeating: .empty, count: configuration.endpoints.count)
    }

    /// Returns the open connection to an endpoint, or dials a new one.
    ///
    /// - Parameter waitLimit: a shorter limit than the dial timeout for this caller's wait.
    func connection(
        _ index: Int, waitLimit: Duration? = nil
    ) async throws(KVClientError) -> GRPCClientConnection {
        guard !isShutDown else {
            throw KVClientError(.cancelled, cause: "the client is shut down")
        }
        let task: Task<GRPCClientConnection, any Error>
        switch slots[index] {
        case .open(let connection, _) where connection.channel.isActive: return connection
        case .dialing(let running): task = running
        case .open, .empty:
            let endpoint = endpoints[index]
            let material = try material(endpoint)
            outdated.remove(index)
            var configuration = configuration(endpoint, isSecure: material != nil)
            let timeout = TimeAmount(dialTimeout)
            let eventLoops = self.eventLoops
            configuration.findsOtherServer = { [configuration] in
                let probe: GRPCClientConnection? = try? await Self.dial(
                    endpoint, material, configuration, timeout, on: eventLoops)
                await probe?.close()
                return probe != nil
            }
            task = Task { [configuration] in
                try await Self.dial(endpoint, material, configuration, timeout, on: eventLoops)
            }
            slots[index] = .dialing(task)
            // Observe the result here, because all waiters may have given up before the dial fails.
            Task {
                switch await task.result {
                case .success: logger?.debug("connected", metadata: ["endpoint": "\(endpoint)"])
                case .failure(let error):
                    logger?.warning(
                        "cannot connect",
                        metadata: [
                            "endpoint": "\(endpoint)",
                            "error": "\(dialError(error, endpoint).cause)",
                        ])
                    forget(task, index)
                }
            }
        }
        let waitLimit = min(waitLimit ?? dialTimeout, dialTimeout)
        do {
            let connection = try await SharedTaskWait.value(of: task, timeout: waitLimit)
            if case .dialing(task) = slots[index] { slots[index] = .open(connection) }
            if isShutDown { await connection.close() }
            return connection
        } catch is CancellationError {
            throw .cancelledByCaller
        } catch is SharedTaskWait.Expired {
            throw dialError(ChannelError.connectTimeout(TimeAmount(waitLimit)), endpoints[index])
        } catch {
            forget(task, index)
            throw dialError(error, endpoints[index])
        }
    }

    private func forget(_ task: Task<GRPCClientConnection, any Error>, _ index: Int) {
        if case .dialing(task) = slots[index] { slots[index] = .empty }
    }

    /// Removes a connection whose server did not respond, and may be frozen, or cannot serve now.
    /// A new one shows whether it responds, and may reach another member through a load balancer.
    /// Pending requests are allowed to finish.
    func discard(_ connection: GRPCClientConnection, _ index: Int, after error: GRPCCallError) {
        guard [.unavailable, .deadlineExceeded].contains(error.status.code),
            case .open(let current, let since) = slots[index], current === connection
        else { return }
        let isUnavailable: Bool = error.status.code == .unavailable
        guard error.reach != .answered || isUnavailable && .now - since >= Self.redialInterval
        else { return }
        logger?.debug("connection dropped", metadata: ["endpoint": "\(endpoints[index])"])
        slots[index] = .empty
        connection.drain()
    }

    /// Removes a connection that was made with earlier TLS files, whose certificate may name an
    /// earlier user. Returns whether the next request uses a newer connection than it did at `time`.
    func renewCertificate(_ index: Int, usedAt time: ContinuousClock.Instant) -> Bool {
        guard (try? material(endpoints[index])) != nil else { return false }
        if outdated.contains(index), case .open(let connection, _) = slots[index] {
            (slots[index], lastRenewal) = (.empty, .now)
            connection.drain()
        }
        return lastRenewal.map { $0 >= time } ?? false
    }

    /// Makes requests try this endpoint first.
    func prefer(_ index: Int) {
        if index != announced {
            logger?.info("switched endpoint", metadata: ["endpoint": "\(endpoints[index])"])
        }
        (preferred, announced) = (index, index)
    }

    /// Makes requests and watches try another endpoint first, after a failure at this one.
    func avoid(_ index: Int) {
        if index == preferred { preferred = (index + 1) % endpoints.count }
    }

    func shutdown() async {
        isShutDown = true
        for index in slots.indices {
            guard case .open(let connection, _) = slots[index] else { continue }
            slots[index] = .empty
            await connection.close()
        }
    }

    private func configuration(
        _ endpoint: Endpoint, isSecure: Bool
    ) -> GRPCClientConfiguration {
        var limits = HTTP2Limits()
        limits.maximumMessageBytes = Self.maximumMessageBytes
        limits.maximumAssemblyBytes = Self.maximumMessageBytes
        var configuration: GRPCClientConfiguration = GRPCClientConfiguration(
            authority: endpoint.authority, isSecure: isSecure, userAgent: userAgent, limits: limits,
            keepaliveIntervalNanoseconds: Self.keepaliveIntervalNanoseconds,
            keepaliveTimeoutNanoseconds: Self.keepaliveTimeoutNanoseconds)
        configuration.silenceNanoseconds = Self.silenceNanoseconds
        return configuration
    }

    /// The TLS material for an endpoint; nil for plaintext.
    private func material(_ endpoint: Endpoint) throws(KVClientError) -> TLSMaterial? {
        let settings: KVClientTLS = credentials.reload().tls
        guard endpoint.isSecure ?? settings.isConfigured else { return nil }
        var hasChanged: Bool = false
        defer { if hasChanged { outdated = Set(endpoints.indices) } }
        if settings != tls?.settings {
            do throws(TLSFileError) {
                tls = (settings, try TLSSource(settings.options(), isServer: false))
                hasChanged = true
            } catch {
                guard tls != nil else {
                    throw KVClientError(
                        .unreachable, endpoint: endpoint.description, cause: error.cause,
                        remedy: error.remedy)
                }
            }
        }
        tls?.source.changed = { if case .reloaded = $0 { hasChanged = true } }
        return tls?.source.current
    }

    /// Connects and waits for the server's first frame. A request sent to a frozen server would be
    /// executed whenever that server resumes.
    private static func dial(
        _ endpoint: Endpoint, _ material: TLSMaterial?, _ configuration: GRPCClientConfiguration,
        _ timeout: TimeAmount, on eventLoops: any EventLoopGroup
    ) async throws -> GRPCClientConnection {
        let failure = LastFailure()
        let deadline = NIODeadline.now() + timeout
        let connection = try await ClientBootstrap(group: eventLoops)
            .connectTimeout(timeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .connect(host: endpoint.host, port: endpoint.port) { channel in
                channel.eventLoop.makeCompletedFuture {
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
            remedy = "check the TLS files and the endpoint's host name"
        case let end as ClosedBeforeResponse:
            cause = Self.text(end.error)
            remedy =
                end.isSecure
                ? "check the server's log; it may have rejected this client's certificate"
                : "check that kvserver is running there, and use https:// if it serves TLS"
            remedy += ". If it is still starting, /readyz gives the reason"
        default: cause = Self.text(error)
        }
        return KVClientError(
            .unreachable, endpoint: endpoint.description, cause: "cannot connect: \(cause)",
            remedy: remedy)
    }

    private static func text(_ error: any Error) -> String {
        switch error {
        case let error as IOError: String(cString: strerror(error.errnoCode))
        case let error as GRPCCallError: error.status.message
        case ChannelError.connectTimeout(let time):
            "no response within \(time.nanoseconds / 1_000_000) ms"
        default: "\(error)"
        }
    }
}
