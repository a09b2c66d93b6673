import Logging
import MartletHTTP2
import MartletReplica
import MartletSocketTransport
import NIOCore

/// Listens on the client addresses, and routes HTTP/2 to the gRPC services and HTTP/1.1 to the HTTP
/// endpoints.
final class ClientListener {
    private let loop: SocketLoop
    private let services: ClientServices
    private let gateway: Gateway
    private let router: HTTPRouter
    private let connections: HTTPConnections
    let monitoring: MonitoringListener
    private let openFiles: OpenFiles
    private let security: ListenerSecurity?
    private let limits: HTTP2Limits
    private let rotation = ReadRotation()
    private let logger: Logger
    private var servers: [SocketListener] = []

    init(
        replica: ReplicaLoop, host: HostMonitor, journal: RequestObserver, metrics: MemberMetrics,
        configuration: ServerConfiguration, openFiles: OpenFiles, security: ListenerSecurity?,
        loop: SocketLoop, logger: Logger
    ) {
        self.loop = loop
        self.openFiles = openFiles
        self.security = security
        self.logger = logger
        var limits = HTTP2Limits()
        limits.maximumMessageBytes = configuration.maxRequestBytes + Self.messageOverheadBytes
        self.limits = limits
        services = ClientServices(
            replica: replica, host: host, requestObserver: journal, configuration: configuration,
            drainedBytes: limits.drainedBytes, logger: logger)
        gateway = Gateway(
            service: services.service, admission: services.admission,
            maxMessageBytes: limits.maximumMessageBytes,
            drainedBytes: limits.drainedBytes, logger: logger)
        connections = HTTPConnections(loop: loop, budget: services.sessions.budget)
        router = HTTPRouter(
            origins: Origins(
                allowed: configuration.allowedOrigins,
                ownURLs: configuration.advertiseClients
                    + configuration.listenClients.map(\.description)))
        // Health and metrics are served on both the client addresses and --listen-metrics-urls.
        let monitoringRouter = HTTPRouter()
        for router in [router, monitoringRouter] {
            HealthEndpoints(
                replica: replica, host: host, detailsAccess: configuration.healthDetails
            ).register(at: router)
            metrics.register(at: router, services: services)
        }
        monitoring = MonitoringListener(
            router: monitoringRouter, connections: connections, openFiles: openFiles,
            security: security, loop: loop,
            logger: logger)
        if configuration.servesJSON {
            gateway.register(at: router)
            WebUIEndpoints(replica: replica).register(at: router)
        }
    }

    /// A message may be this much larger than the largest request, as in etcd.
    static let messageOverheadBytes = 512 << 10

    /// Binds the client addresses.
    ///
    /// - Throws: The `SocketListener` error for the first address that cannot be bound.
    func listen(on endpoints: [Endpoint]) throws {
        let service = services.service
        servers = try SocketListener.all(
            of: endpoints, backlog: 1_024, openFiles: openFiles, security: security, loop: loop,
            logger: logger
        ) { [connections, gateway, limits, logger, rotation, router] channel in
            let deadline = SetupDeadline(channel, logger: logger)
            try channel.pipeline.syncOperations.addHandler(
                ProtocolSniffer(
                    http2: { channel in
                        // This connection has missed the GOAWAY. Clients wait for SETTINGS, so it
                        // has no request yet whose outcome could be unknown.
                        guard !gateway.isStopping else { throw ChannelError.alreadyClosed }
                        let http = connections.streamServer(router, on: channel, logger: logger)
                        let handler = GRPCServerHandler(
                            service: service, limits: limits, rotation: rotation, plainHTTP: http)
                        // A gRPC client may connect long before its first request, or never send
                        // one. After the preface, `IdleConnections` checks that the client is
                        // alive.
                        deadline.isMet = { [weak handler] in handler?.hasReceivedPreface == true }
                        // A `SocketListener` creates only `SocketChannel`s.
                        try handler.serve(channel as! SocketChannel)
                    },
                    http1: { channel in
                        try connections.serveHTTP1(
                            router, on: channel, drainedBytes: limits.drainedBytes,
                            deadline: deadline, logger: logger)
                    }))
        }
    }

    /// Binds addresses that serve the HTTP endpoints without gRPC.
    func listen(forHTTPOn endpoints: [Endpoint]) throws {
        servers += try SocketListener.all(
            of: endpoints, backlog: 1_024, openFiles: openFiles, security: security, loop: loop,
            logger: logger
        ) { [connections, router, limits, logger] channel in
            try connections.serve(
                router, on: channel, drainedBytes: limits.drainedBytes, logger: logger)
        }
    }

    /// Whether no request is open and no byte is unsent.
    var isIdle: Bool { services.isIdle && connections.isIdle }

    func stopAccepting() {
        for server in servers { server.close() }
        monitoring.close()
        gateway.isStopping = true
        connections.isStopping = true
        services.stopAccepting()
    }

    /// Flushes and closes every connection.
    func close() { services.close() }
}

extension GRPCServerHandler: DirectHandler {
    /// Adds the handler to a channel whose pipeline is empty or contains only TLS.
    func serve(_ channel: SocketChannel) throws {
        // Adding the handler notifies the service, which may read the certificate name.
        certificateName = channel.certificateName
        try channel.pipeline.syncOperations.addHandler(self)
        guard !channel.isSecured else { return }
        channel.read(by: self)
        write { channel.writeDirectly($0) }
    }
}
