import Logging
import MartletSocketTransport
import NIOCore

/// Closes an accepted connection that does not complete its setup in time, at any stage: the first
/// byte, the TLS handshake, the HTTP/2 preface or the first request's headers.
///
/// Received bytes do not extend the deadline. `isMet` is evaluated once, when the deadline passes,
/// so it adds no cost to requests.
final class SetupDeadline {
    /// The time allowed after the connection is accepted.
    static let limit = TimeAmount.seconds(20)

    /// Returns whether the setup is complete. It is set once the protocol is known.
    var isMet: () -> Bool = { false }

    init(_ channel: any Channel, logger: Logger) {
        let timer = channel.eventLoop.assumeIsolated().scheduleTask(in: Self.limit) {
            guard !self.isMet() else { return }
            logger.info(
                "closing a connection that sent no request in time",
                metadata: ["from": "\(channel.remoteAddress?.text ?? "?")"])
            // An orderly TLS shutdown would wait for the silent client again.
            guard let socket = channel as? SocketChannel else { return channel.close(promise: nil) }
            socket.abort()
        }
        channel.closeFuture.whenComplete { _ in timer.cancel() }
    }
}
