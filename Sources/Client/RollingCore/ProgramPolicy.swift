/// The options of `kvctl run` that affect its decisions.
package struct ProgramPolicy: Sendable {
    /// Without a minimum uptime, values are cached after this time.
    static let cacheUptime: Duration = .seconds(2)
    /// The grace period of a program that is stuck with a change, once newer values have arrived.
    package static let stuckGrace: Duration = .seconds(2)
    /// A ready program becomes unready after this many failed checks in a row.
    static let failedCheckLimit: Int = 3
    /// A reload gets this multiple of the time that the program took to start.
    private static let reloadFactor: Int = 4
    private static let minimumReloadTimeout: Duration = .seconds(30)
    /// The `reloadSignal` of a program that watches its own files.
    package static let noSignal: Int32 = 0

    var name: String
    package var reloadSignal: Int32?
    package var minimumUptime: Duration
    package var checksReadiness: Bool
    package var checksLiveness: Bool
    /// Whether a registration follows the program's readiness: keys, a readiness probe, or both.
    package var registers: Bool
    package var drain: Duration
    /// The time that a balancer needs to notice a registration.
    package var rejoinTime: Duration
    package var readyTimeout: Duration
    /// Completes the reason of a failure that others will read.
    package var explain: @Sendable (String) -> String = { $0 }

    package init(
        name: String, reloadSignal: Int32? = nil, minimumUptime: Duration = .zero,
        checksReadiness: Bool = false, checksLiveness: Bool = false, registers: Bool = false,
        drain: Duration = .zero, rejoinTime: Duration = .zero, readyTimeout: Duration = .zero
    ) {
        self.name = name
        self.reloadSignal = reloadSignal
        self.minimumUptime = minimumUptime
        self.checksReadiness = checksReadiness
        self.checksLiveness = checksLiveness
        self.registers = registers
        self.drain = drain
        self.rejoinTime = rejoinTime
        self.readyTimeout = readyTimeout
    }

    /// The time to become ready after a reload. A program that hangs loses requests for that long.
    ///
    /// - Parameter start: the time that its start took; nil if that has exceeded `readyTimeout`.
    package func reloadTimeout(afterStartOf start: Duration?) -> Duration {
        min(
            readyTimeout,
            max(Self.minimumReloadTimeout, (start ?? readyTimeout) * Self.reloadFactor))
    }

    /// Whether a turn takes the instance from its balancer.
    var withdrawsInTurn: Bool { registers && reloadSignal == nil }
}
