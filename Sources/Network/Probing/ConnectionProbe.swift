import MartletSecureTransport
import NIOCore
import NIOPosix

/// Opens the connections of kvagent's health checks and of kvctl's probes.
package enum ConnectionProbe {
    /// The TLS settings of a check.
    package struct TLSSettings: Hashable, Sendable {
        /// Whether any certificate is accepted.
        package var skipsVerification: Bool
        /// The name to verify the certificate against; nil for the host name.
        package var serverName: String?

        package init(skipsVerification: Bool = false, serverName: String? = nil) {
            self.skipsVerification = skipsVerification
            self.serverName = serverName
        }
    }

    /// Opens a connection, with TLS if `security` is set, and closes it after `use`.
    ///
    /// - Parameters:
    ///   - protocols: the ALPN protocols to offer.
    ///   - prepare: adds channel handlers.
    package static func withConnection<Prepared: Sendable, Value: Sendable>(
        _ host: String, _ port: Int, _ security: TLSSettings?, _ timeout: Duration,
        on eventLoops: any EventLoopGroup, protocols: [String] = [],
        _ prepare: @escaping @Sendable (any Channel) throws -> Prepared,
        use: (Prepared) async throws -> Value
    ) async throws -> Value {
        let material = try security.map { security in
            var options = TLSOptions()
            options.protocols = protocols
            options.verifiesPeer = !security.skipsVerification
            return try TLSSource(options, isServer: false).current
        }
        let limit = TimeAmount(timeout)
        @Sendable func initialize(
            _ channel: any Channel
        ) -> EventLoopFuture<(any Channel, EventLoopFuture<Void>, Prepared)> {
            channel.eventLoop.makeCompletedFuture {
                let secured = channel.eventLoop.makePromise(of: Void.self)
                channel.closeFuture.whenComplete { _ in
                    secured.fail(TLSFailure("the connection closed during the TLS handshake"))
                }
                if let material {
                    try addTLSClient(
                        material, host: security?.serverName ?? host, to: channel, limit: limit
                    ) { outcome in
                        switch outcome {
                        case .success: secured.succeed()
                        case .failure(let failure): secured.fail(failure)
                        }
                    }
                } else {
                    secured.succeed()
                }
                return (channel, secured.futureResult, try prepare(channel))
            }
        }
        let bootstrap = ClientBootstrap(group: eventLoops).connectTimeout(limit)
        // An address needs no resolver, whose threads may all be waiting for a name server.
        let (channel, secured, prepared) =
            if let address = try? SocketAddress(ipAddress: host, port: port) {
                try await bootstrap.connect(to: address, channelInitializer: initialize)
            } else {
                try await bootstrap.connect(host: host, port: port, channelInitializer: initialize)
            }
        // Closing TLS waits for the other side, which must not delay the result.
        defer { channel.close(promise: nil) }
        try await secured.get()
        return try await use(prepared)
    }
}
