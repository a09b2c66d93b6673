import HTTP2
import Logging
import NIOCore

/// What all HTTP/1.1 connections together may hold, and how long each may keep a place for nothing.
///
/// Programs keep connections for later, and some send slowly. Neither may cost others their turn: a
/// body that comes slowly gives way when there are many.
final class HTTPConnections {
    /// Bytes of requests that aren't there as a whole, all connections together.
    static let maxIncomingBytes = 64 << 20
    /// How long a connection may be idle between requests.
    static let idleLimit = TimeAmount.minutes(10)
    /// How long nothing of a request's body may come, and how long nothing of an answer may be taken.
    static let stallLimit = TimeAmount.seconds(60)
    private static let lookInterval = TimeAmount.seconds(10)

    private let loop: any EventLoop
    private let maxIncomingBytes: Int
    private var connections: [ObjectIdentifier: HTTPConnection] = [:]
    private var incomingBytes = 0
    private var isLookScheduled = false

    init(loop: any EventLoop, maxIncomingBytes: Int = HTTPConnections.maxIncomingBytes) {
        self.loop = loop
        self.maxIncomingBytes = maxIncomingBytes
    }

    var now: NIODeadline { loop.now }

    /// Speaks HTTP/1.1 on a connection that has just begun.
    ///
    /// - Parameter drainedBytes: with more than this unsent, an answer waits for its client.
    func serveHTTP1(
        _ router: HTTPRouter, on channel: any Channel, drainedBytes: Int, deadline: SetupDeadline,
        logger: Logger
    ) throws {
        try channel.syncOptions?.setOption(
            .writeBufferWaterMark, value: .init(low: drainedBytes, high: drainedBytes))
        try channel.pipeline.syncOperations.addHandler(GatheredWrites())
        let connection = HTTPConnection(router: router, logger: logger, connections: self)
        deadline.isMet = { [weak connection] in connection?.hasSeenRequest == true }
        try ProtocolSniffer.addHTTP1Handlers(connection, to: channel)
    }

    func add(_ connection: HTTPConnection) {
        connections[ObjectIdentifier(connection)] = connection
        scheduleLook()
    }

    func remove(_ connection: HTTPConnection) {
        connections[ObjectIdentifier(connection)] = nil
    }

    /// A connection holds so many bytes more, or fewer, of a request that is coming.
    func noteIncoming(_ change: Int) {
        incomingBytes += change
        while incomingBytes > maxIncomingBytes {
            let slowest = connections.values.min { $0.incomingSince < $1.incomingSince }
            guard let slowest, slowest.incomingSince != .distantFuture else { return }
            slowest.refuseIncoming(
                .serviceUnavailable,
                """
                requests of \(maxIncomingBytes) bytes are coming, and this one has been for the longest; \
                try again
                """)
        }
    }

    private func scheduleLook() {
        guard !isLookScheduled, !connections.isEmpty else { return }
        isLookScheduled = true
        let guarded = NIOLoopBound(self, eventLoop: loop)
        loop.scheduleTask(in: Self.lookInterval) {
            guarded.value.isLookScheduled = false
            for connection in Array(guarded.value.connections.values) { connection.look() }
            guarded.value.scheduleLook()
        }
    }
}
