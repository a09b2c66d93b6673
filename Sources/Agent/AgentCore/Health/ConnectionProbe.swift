import Glibc
import KVDiscovery
import MartletHTTP1Client
import MartletSecureTransport
import MartletSettings
import NIOCore
import NIOPosix

/// The TCP check, and the connection setup that other probes share.
enum ConnectionProbe {
    static func run(
        host: String, port: Int, _ security: CheckDefinition.TLSSettings?, timeout: Duration,
        on eventLoops: any EventLoopGroup
    ) async -> CheckResult {
        do {
            try await withConnection(host, port, security, timeout, on: eventLoops) { _ in
            } use: { _ in
            }
            return CheckResult(.passing, "connected to \(host) on port \(port)")
        } catch {
            return CheckResult(.critical, ProbeFailure.text(error, timeout))
        }
    }

    /// Opens a connection, with TLS if `security` is set, and closes it after `use`.
    ///
    /// - Parameters:
    ///   - protocols: the ALPN protocols to offer.
    ///   - prepare: adds channel handlers.
    static func withConnection<Prepared: Sendable, Value: Sendable>(
        _ host: String, _ port: Int, _ security: CheckDefinition.TLSSettings?, _ timeout: Duration,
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

/// Describes why a probe got no response.
package enum ProbeFailure {
    static func noResponse(_ timeout: Duration) -> String {
        "no response within \(GoDuration.text(rounding: timeout))"
    }

    package static func text(_ error: any Error, _ timeout: Duration) -> String {
        switch error {
        case let failure as NIOConnectionError:
            failure.connectionErrors.first.map { text($0.error, timeout) }
                ?? "cannot resolve the host name \"\(failure.host)\""
        case let error as IOError: String(cString: strerror(error.errnoCode))
        case HTTP1Failure.noConnection(let cause): text(cause, timeout)
        case ChannelError.connectTimeout, HTTP1Failure.timedOut: noResponse(timeout)
        default: "\(error)"
        }
    }
}
