import Glibc
import KVDiscovery
import NIOCore
import NIOPosix
import SecureTransport

/// Connects to a service.
enum ConnectionProbe {
    static func run(
        host: String, port: Int, _ security: CheckDefinition.Security?, timeout: Duration,
        on eventLoops: any EventLoopGroup
    ) async -> CheckResult {
        do {
            try await withConnection(host, port, security, timeout, on: eventLoops) { _ in
            } use: { _ in
            }
            return CheckResult(.passing, "\(host) takes connections on port \(port)")
        } catch {
            return CheckResult(.critical, ProbeFailure.text(error, timeout))
        }
    }

    /// Opens a connection, over TLS if asked for, and closes it after its use.
    ///
    /// - Parameters:
    ///   - protocols: what is offered in TLS.
    ///   - prepare: adds handlers.
    static func withConnection<Prepared: Sendable, Value: Sendable>(
        _ host: String, _ port: Int, _ security: CheckDefinition.Security?, _ timeout: Duration,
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
                    secured.fail(TLSFailure("the connection ended before it was secure"))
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

/// Why a check had no answer, in words.
enum ProbeFailure {
    /// The check's timeout has passed.
    struct TimedOut: Error {}

    static func noAnswer(_ timeout: Duration) -> String { "no answer within \(timeout)" }

    static func text(_ error: any Error, _ timeout: Duration) -> String {
        switch error {
        case let failure as NIOConnectionError:
            failure.connectionErrors.first.map { text($0.error, timeout) }
                ?? "the host name \"\(failure.host)\" can't be resolved"
        case let error as IOError: String(cString: strerror(error.errnoCode))
        case ChannelError.connectTimeout, is TimedOut: noAnswer(timeout)
        default: "\(error)"
        }
    }
}
