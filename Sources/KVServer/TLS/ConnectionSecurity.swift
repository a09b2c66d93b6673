import Logging
import MartletSecureTransport
import MartletSocketTransport

/// The TLS state for all of this member's inbound and outbound connections. Used on its loop only.
///
/// `@unchecked Sendable`: it is created before the loop first uses it.
final class ConnectionSecurity: @unchecked Sendable {
    /// TLS for client and monitoring listeners; nil without a certificate.
    let clients: ListenerSecurity?
    /// The same for `StartupProbes`, which serves only HTTP/1.1.
    let startupProbes: ListenerSecurity?
    /// TLS for peer listeners; nil without a certificate.
    let members: ListenerSecurity?
    let dialer: PeerDialer

    /// Why one of the files would fail the next startup.
    var fileError: TLSFileError? { members?.fileError ?? dialer.fileError ?? clients?.fileError }

    /// Loads the TLS files, so that an unusable file fails the startup.
    init(
        _ settings: TLSSettings, timeouts: PeerTimeouts = PeerTimeouts(), loop: SocketLoop,
        logger: Logger
    ) throws(StartupError) {
        do throws(TLSFileError) {
            clients = try settings.clients.map { (options) throws(TLSFileError) in
                try ListenerSecurity(options, for: .clients, logger: logger)
            }
            startupProbes = try settings.clients.map { (options) throws(TLSFileError) in
                var options = options
                options.protocols = ["http/1.1", "h2"]
                // `clients` logs the same certificates.
                var quiet = logger
                quiet.logLevel = .critical
                return try ListenerSecurity(options, for: .clients, logger: quiet)
            }
            members = try settings.members.map { (options) throws(TLSFileError) in
                try ListenerSecurity(
                    options, for: .members,
                    approval: settings.checksMemberAddresses
                        ? PeerOrigin.approval(on: loop) : nil, timeouts: timeouts, logger: logger)
            }
            let source = try settings.dialing.map { (options) throws(TLSFileError) in
                try TLSSource(options, isServer: false)
            }
            dialer = PeerDialer(loop, tls: source, timeouts: timeouts, logger: logger)
        } catch {
            throw .settings(error.cause, remedy: error.remedy)
        }
    }
}
