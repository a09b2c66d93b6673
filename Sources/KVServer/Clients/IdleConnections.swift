import HTTP2
import Logging
import NIOCore

/// Says something on connections that have been silent: it keeps them known to whatever stands between
/// (a NAT forgets a silent one within minutes), and a client that vanished doesn't answer.
final class IdleConnections {
    /// How often it looks.
    static let interval = TimeAmount.seconds(10)
    /// Looks in a row that find a connection silent before the client is asked for a sign of life.
    static let looksBeforePing = 3
    /// Looks in a row after which the connection is closed.
    static let looksBeforeClose = 5

    /// What one connection was like when it was last looked at.
    struct Silence {
        fileprivate var readCount = 0
        fileprivate var looks = 0
    }

    private let loop: any EventLoop
    private let logger: Logger
    private let sessions: () -> [ClientSession]

    /// Looks at what `sessions` returns, until the loop ends.
    init(loop: any EventLoop, logger: Logger, sessions: @escaping () -> [ClientSession]) {
        self.loop = loop
        self.logger = logger
        self.sessions = sessions
        scheduleLook()
    }

    private func scheduleLook() {
        let guarded = NIOLoopBound(Weak(self), eventLoop: loop)
        loop.scheduleTask(in: Self.interval) { guarded.value.object?.look() }
    }

    private struct Weak {
        weak var object: IdleConnections?
        init(_ object: IdleConnections) { self.object = object }
    }

    private func look() {
        for session in sessions() { look(at: session) }
        scheduleLook()
    }

    private func look(at session: ClientSession) {
        // A call of the JSON gateway can't be asked: over HTTP/1.1 the kernel looks for its client.
        guard let connection = session.connection as? GRPCServerConnection else { return }
        // Before the first request, trickling the bytes of a frame is no sign of life.
        let isStalled = !connection.hasSeenRequest && connection.hasPartialInput
        guard isStalled || connection.readCount == session.silence.readCount else {
            session.silence = Silence(readCount: connection.readCount)
            return
        }
        session.silence.looks += 1
        if session.silence.looks == Self.looksBeforePing { connection.ping() }
        if session.silence.looks >= Self.looksBeforeClose {
            logger.info(
                "closing a connection whose client doesn't answer",
                metadata: ["from": "\(connection.remoteAddress?.text ?? "?")"])
            connection.close()
        }
    }
}
