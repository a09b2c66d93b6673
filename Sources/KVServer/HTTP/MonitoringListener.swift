import Logging
import MartletSocketTransport
import NIOCore

/// Serves metrics and health on separate addresses (`--listen-metrics-urls`), so that monitoring
/// needs no access to the data.
final class MonitoringListener {
    /// The number of unsent bytes above which a response waits for its client.
    private static let drainedBytes = 32 << 10

    private let loop: SocketLoop
    private let router: HTTPRouter
    private let connections: HTTPConnections
    private let openFiles: OpenFiles
    private let security: ListenerSecurity?
    private let logger: Logger
    private var servers: [SocketListener] = []

    init(
        router: HTTPRouter, connections: HTTPConnections, openFiles: OpenFiles,
        security: ListenerSecurity?, loop: SocketLoop,
        logger: Logger
    ) {
        self.loop = loop
        self.router = router
        self.openFiles = openFiles
        self.security = security
        self.logger = logger
        self.connections = connections
    }

    /// Binds the addresses.
    ///
    /// - Throws: The `SocketListener` error for the first address that cannot be bound.
    func listen(on endpoints: [Endpoint]) throws {
        let router = router
        let connections = connections
        let logger = logger
        servers = try SocketListener.all(
            of: endpoints, backlog: 128, openFiles: openFiles, security: security, loop: loop,
            logger: logger
        ) { channel in
            try connections.serve(
                router, on: channel, drainedBytes: Self.drainedBytes, logger: logger)
        }
    }

    func close() { for server in servers { server.close() } }
}
