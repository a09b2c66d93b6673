import HTTP2
import Logging
import NIOCore

/// The memory limit and timeouts shared by all HTTP/1.1 connections.
///
/// Clients keep idle connections open, and some send slowly. Neither may starve other clients, so
/// the oldest incomplete request is rejected when the memory limit is reached.
final class HTTPConnections {
    /// The limit on the bytes of incomplete requests, across all connections.
    static let maxIncomingBytes = 64 << 20
    /// How long a connection may be idle between requests.
    static let idleLimit = TimeAmount.minutes(10)
    /// How long a request body or a response may make no progress.
    static let stallLimit = TimeAmount.seconds(60)
    private static let checkInterval = TimeAmount.seconds(10)

    private let loop: any EventLoop
    private let maxIncomingBytes: Int
    private var connections: [ObjectIdentifier: HTTPConnection] = [:]
    private var incomingBytes = 0
    private var isCheckScheduled = false

    init(loop: any EventLoop, maxIncomingBytes: Int = HTTPConnections.maxIncomingBytes) {
        self.loop = loop
        self.maxIncomingBytes = maxIncomingBytes
    }

    var now: NIODeadline { loop.now }

    /// Sets up HTTP/1.1 on a new connection.
    ///
    /// - Parameter drainedBytes: The number of unsent bytes above which a response waits for its
    ///   client.
    func serveHTTP1(
        _ router: HTTPRouter, on channel: any Channel, drainedBytes: Int, deadline: SetupDeadline,
        logger: Logger
    ) throws {
        try channel.syncOptions?.setOption(
            .writeBufferWaterMark, value: .init(low: drainedBytes, high: drainedBytes))
        try channel.pipeline.syncOperations.addHandler(WriteCoalescer())
        let connection = HTTPConnection(router: router, logger: logger, connections: self)
        deadline.isMet = { [weak connection] in connection?.hasSeenRequest == true }
        try ProtocolSniffer.addHTTP1Handlers(connection, to: channel)
    }

    func add(_ connection: HTTPConnection) {
        connections[ObjectIdentifier(connection)] = connection
        scheduleCheck()
    }

    func remove(_ connection: HTTPConnection) {
        connections[ObjectIdentifier(connection)] = nil
    }

    /// Adjusts the total size of incomplete requests, and rejects the oldest while it exceeds the
    /// limit.
    func chargeIncoming(_ change: Int) {
        incomingBytes += change
        while incomingBytes > maxIncomingBytes {
            let slowest = connections.values.min { $0.incomingSince < $1.incomingSince }
            guard let slowest, slowest.incomingSince != .distantFuture else { return }
            slowest.rejectIncoming(
                .serviceUnavailable,
                """
                incomplete requests exceed \(maxIncomingBytes) bytes in total, and this one is the \
                oldest; retry
                """)
        }
    }

    private func scheduleCheck() {
        guard !isCheckScheduled, !connections.isEmpty else { return }
        isCheckScheduled = true
        let guarded = NIOLoopBound(self, eventLoop: loop)
        loop.scheduleTask(in: Self.checkInterval) {
            guarded.value.isCheckScheduled = false
            for connection in Array(guarded.value.connections.values) { connection.checkTimeouts() }
            guarded.value.scheduleCheck()
        }
    }
}
