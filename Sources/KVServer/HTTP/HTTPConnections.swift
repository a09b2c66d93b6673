import Logging
import MartletHTTP1Server
import NIOCore

/// Sets up HTTP connections under the memory budget, and enforces their timeouts.
final class HTTPConnections {
    /// How long a connection may be idle between requests.
    static let idleLimit = TimeAmount.minutes(10)
    /// How long a request body or a response may make no progress.
    static let stallLimit = TimeAmount.seconds(60)
    private static let checkInterval = TimeAmount.seconds(10)

    private let loop: any EventLoop
    let budget: MemoryBudget
    private var connections: [ObjectIdentifier: HTTPConnection] = [:]
    private var isCheckScheduled = false
    var isStopping: Bool = false

    init(loop: any EventLoop, budget: MemoryBudget) {
        self.loop = loop
        self.budget = budget
    }

    var now: NIODeadline { loop.now }

    /// Whether no request is arriving or awaits its response.
    var isIdle: Bool { connections.values.allSatisfy(\.isIdle) }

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
        let account: ClientAccount = try BudgetedSocket.account(for: channel, in: budget)
        try channel.pipeline.syncOperations.addHandler(WriteCoalescer())
        let connection = HTTPConnection(
            router: router, account: account, logger: logger, connections: self)
        deadline.isMet = { [weak connection] in connection?.hasSeenRequest == true }
        try channel.pipeline.syncOperations.addHTTP1Server(connection)
    }

    func add(_ connection: HTTPConnection) {
        connections[ObjectIdentifier(connection)] = connection
        scheduleCheck()
    }

    func remove(_ connection: HTTPConnection) {
        connections[ObjectIdentifier(connection)] = nil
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
