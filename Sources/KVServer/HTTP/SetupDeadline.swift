import Logging
import NIOCore
import SocketTransport

/// Closes an accepted connection that is not in use in time, whatever stage it is in: waiting for the
/// first byte, the TLS handshake, the HTTP/2 preface or the first request's headers.
///
/// Received bytes do not extend the deadline. The protocol's handler is asked once, when the deadline
/// passes, so requests pay nothing for it.
final class SetupDeadline {
    /// From the accept.
    static let limit = TimeAmount.seconds(20)

    /// Whether the connection may stay. Set when its protocol is known.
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
