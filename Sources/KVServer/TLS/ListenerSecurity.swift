import Logging
import MartletCertificates
import MartletSecureTransport
import MartletSocketTransport
import NIOCore

/// Adds TLS to this member's client or peer listeners. Used on its loop only.
final class ListenerSecurity {
    /// The kind of party that connects to the listener.
    enum Audience: String {
        case clients
        case members

        var one: String {
            switch self {
            case .clients: "a client"
            case .members: "a member"
            }
        }
    }

    private let source: TLSSource
    private let audience: Audience
    private let handshakeLimit: TimeAmount
    private let approval: TLSServerGate.Approval?
    private let logger: Logger

    /// - Parameter approval: A final check for a certificate that passed all other verification.
    ///
    /// - Throws: `TLSFileError` if a TLS file is unusable.
    init(
        _ options: TLSOptions, for others: Audience, approval: TLSServerGate.Approval? = nil,
        timeouts: PeerTimeouts = PeerTimeouts(), logger: Logger
    ) throws(TLSFileError) {
        source = try TLSSource(options, isServer: true)
        self.audience = others
        handshakeLimit = max(.seconds(10), timeouts.handshake)
        self.approval = approval
        self.logger = logger
        source.changed = { change in logger.logCertificates(change, for: others.rawValue) }
        logger.logCertificates(.reloaded(source.current), for: others.rawValue)
    }

    var material: TLSMaterial { source.current }
    var fileError: TLSFileError? { source.fileError }

    /// Wraps a channel initializer with TLS. An `https://` endpoint requires TLS. An `http://`
    /// endpoint accepts both TLS and plaintext, so that a cluster can migrate without downtime.
    func adding(
        _ addHandlers: @escaping (SocketChannel) throws -> Void, at endpoint: Endpoint
    ) -> (SocketChannel) throws -> Void {
        { [self] channel in
            let gate = TLSServerGate(
                source, admitsPlain: !endpoint.isSecure, handshakeLimit: handshakeLimit,
                approval: approval
            ) { [weak channel, logger, audience] event in
                switch event {
                case .began: channel?.secure()
                case .secure(let facts): channel?.certificateName = facts?.subject.commonName
                case .failed(let failure):
                    logger.warning(
                        "closing \(audience.one) connection: \(failure)",
                        metadata: ["from": "\(channel?.remoteAddress?.text ?? "?")"])
                }
            }
            try channel.pipeline.syncOperations.addHandler(gate)
            try addHandlers(channel)
        }
    }
}

extension Logger {
    /// Logs the outcome of loading or reloading certificates.
    func logCertificates(_ change: TLSSource.Reload, for others: String) {
        switch change {
        case .reloaded(let material):
            var metadata: Logger.Metadata = ["for": "\(others)"]
            if let certificate = material.certificate {
                metadata["certificate"] = "\(certificate.title)"
                metadata["until"] = "\(CalendarTime(seconds: certificate.notAfter).text)"
            }
            info("loaded TLS certificates", metadata: metadata)
            if let rejection = material.ownCertificateProblem { warning("\(rejection)") }
        case .unusable(let error):
            self.error(
                "cannot load the changed TLS certificates; keeping the previous ones: \(error)")
        }
    }
}
