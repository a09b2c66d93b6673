import Logging
import MartletHTTP2
import NIOCore

/// Pings idle connections and closes those that do not respond. The pings also keep NAT mappings
/// alive, which expire within minutes on an idle connection. Each check also frees what bursts of
/// streams have left.
final class IdleConnections {
    /// The time between checks.
    static let interval = TimeAmount.seconds(10)
    /// The number of consecutive idle checks after which the client is pinged.
    static let checksBeforePing = 3
    /// The number of consecutive idle checks after which the connection is closed.
    static let checksBeforeClose = 5

    /// A connection's activity as of the last check.
    struct IdleState {
        fileprivate var readCount = 0
        fileprivate var idleChecks = 0
    }

    private let loop: any EventLoop
    private let logger: Logger
    private let sessions: () -> [ClientSession]

    /// Starts checking the connections that `sessions` returns, until the loop stops.
    init(loop: any EventLoop, logger: Logger, sessions: @escaping () -> [ClientSession]) {
        self.loop = loop
        self.logger = logger
        self.sessions = sessions
        scheduleCheck()
    }

    private func scheduleCheck() {
        let guarded = NIOLoopBound(Weak(self), eventLoop: loop)
        loop.scheduleTask(in: Self.interval) { guarded.value.object?.check() }
    }

    private struct Weak {
        weak var object: IdleConnections?
        init(_ object: IdleConnections) { self.object = object }
    }

    private func check() {
        for session in sessions() { check(at: session) }
        scheduleCheck()
    }

    private func check(at session: ClientSession) {
        // A JSON gateway request cannot be pinged. Over HTTP/1.1, TCP keepalive detects a dead
        // client.
        guard let connection = session.connection as? GRPCServerConnection else { return }
        connection.shrinkTables()
        session.shrinkTables()
        // Before the first request, slowly sending the bytes of a frame does not count as activity.
        let isStalled = !connection.hasSeenRequest && connection.hasPartialInput
        guard isStalled || connection.readCount == session.idleState.readCount else {
            session.idleState = IdleState(readCount: connection.readCount)
            return
        }
        session.idleState.idleChecks += 1
        if session.idleState.idleChecks == Self.checksBeforePing { connection.ping() }
        if session.idleState.idleChecks >= Self.checksBeforeClose {
            logger.info(
                "closing an idle connection whose client does not respond to pings",
                metadata: ["from": "\(connection.remoteAddress?.text ?? "?")"])
            connection.close()
        }
    }
}
