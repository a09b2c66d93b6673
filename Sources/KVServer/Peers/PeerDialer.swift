import Logging
import MartletSecureTransport
import MartletSocketTransport
import NIOCore

/// Opens connections to other members, using TLS for `https://` URLs.
///
/// `@unchecked Sendable`: used on its loop only.
final class PeerDialer: @unchecked Sendable {
    let loop: SocketLoop
    let timeouts: PeerTimeouts
    private let tls: TLSSource?
    private let logger: Logger?
    /// The last TLS failure for each endpoint, so that retries do not log it again.
    private var failures: [Endpoint: String] = [:]
    /// Hosts whose failed resolution has been logged.
    private var unresolvedHosts: Set<String> = []

    /// - Parameter tls: The certificate and CAs for peer connections; nil if none are configured.
    init(
        _ loop: SocketLoop, tls: TLSSource? = nil, timeouts: PeerTimeouts = PeerTimeouts(),
        logger: Logger? = nil
    ) {
        self.timeouts = timeouts
        self.loop = loop
        self.tls = tls
        self.logger = logger
        tls?.changed = { change in logger?.logCertificates(change, for: "connecting to members") }
    }

    /// Connects to a peer. Call this on the loop; the callbacks receive the frames there.
    ///
    /// - Parameter ackTimeout: How long sent bytes may stay unacknowledged by the peer's kernel,
    ///   which detects a peer that has vanished. The timeout also applies while the peer's receive
    ///   buffer is full, so the peer must be able to drain it within this time.
    func connect(
        to endpoint: Endpoint, ackTimeout: TimeAmount? = nil,
        _ callbacks: PeerFrameHandler.Callbacks
    ) -> EventLoopFuture<SocketChannel> {
        if endpoint.isSecure, tls == nil {
            let failure = TLSFailure(
                "this member has no peer certificate; set --peer-cert-file and --peer-key-file"
            )
            logFailure(failure, endpoint)
            return loop.makeFailedFuture(failure)
        }
        return SocketConnector.connect(
            host: endpoint.host, port: endpoint.port, timeout: timeouts.connect,
            ackTimeout: ackTimeout ?? timeouts.acknowledgement, loop: loop
        ) { [self] channel in
            if endpoint.isSecure, let tls { try secure(channel, tls, endpoint, callbacks) }
            try channel.pipeline.syncOperations.addHandler(PeerFrameHandler(callbacks))
        }.always { [self] in logResolutionFailure(of: endpoint, $0) }
    }

    private func logResolutionFailure(
        of endpoint: Endpoint, _ result: Result<SocketChannel, any Error>
    ) {
        guard case .failure(let error as ConnectError) = result, let reason = error.resolution
        else {
            unresolvedHosts.remove(endpoint.host)
            return
        }
        guard unresolvedHosts.insert(endpoint.host).inserted else { return }
        logger?.warning("cannot resolve a member's host name: \(reason); check DNS or /etc/hosts")
    }

    /// The result of `exchange`.
    enum Exchange: Sendable {
        case response([UInt8])
        /// The peer closed the connection without a valid frame.
        case closed
        case certificateRejected(reason: String)
        /// The connection failed or the response timed out.
        case unreachable
    }

    /// Sends one frame on a new connection and waits for one in return. Callable from any thread.
    func exchange(_ request: [UInt8], with endpoint: Endpoint) -> EventLoopFuture<Exchange> {
        loop.flatSubmit { [self] in
            let result = loop.makePromise(of: Exchange.self)
            var limit: Scheduled<Void>?
            let callbacks = PeerFrameHandler.Callbacks(
                active: { [self] channel in
                    channel.writeAndFlush(PeerFraming.frame(request), promise: nil)
                    limit = loop.scheduleTask(in: timeouts.response(isSecure: endpoint.isSecure)) {
                        result.succeed(.unreachable)
                        channel.close(promise: nil)
                    }
                },
                frame: { channel, frame in
                    result.succeed(.response(frame))
                    channel.close(promise: nil)
                },
                malformed: { _, _ in result.succeed(.closed) },
                inactive: { _ in
                    limit?.cancel()
                    result.succeed(.closed)
                },
                certificateRejected: { result.succeed(.certificateRejected(reason: $0)) })
            connect(to: endpoint, callbacks).whenFailure { _ in result.succeed(.unreachable) }
            return result.futureResult
        }
    }

    private func secure(
        _ channel: SocketChannel, _ tls: TLSSource, _ endpoint: Endpoint,
        _ callbacks: PeerFrameHandler.Callbacks
    ) throws {
        channel.secure()
        try addTLSClient(
            tls.current, host: endpoint.host, to: channel, limit: timeouts.handshake
        ) { [self] result in
            switch result {
            case .success: failures[endpoint] = nil
            case .failure(let failure):
                logFailure(failure, endpoint)
                if failure.isRejection { callbacks.certificateRejected(failure.description) }
            }
        }
    }

    var material: TLSMaterial? { tls?.current }
    var fileError: TLSFileError? { tls?.fileError }

    private func logFailure(_ failure: TLSFailure, _ endpoint: Endpoint) {
        guard failures[endpoint] != failure.description else { return }
        failures[endpoint] = failure.description
        logger?.error(
            "cannot connect to a member over TLS: \(failure)", metadata: ["endpoint": "\(endpoint)"]
        )
    }
}
