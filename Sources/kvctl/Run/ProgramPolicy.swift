/// The options of `kvctl run` that affect its decisions.
struct ProgramPolicy: Sendable {
    /// Without a minimum uptime, values are cached after this time.
    static let cacheUptime: Duration = .seconds(2)
    /// The grace period of a program that is stuck with a change, once newer values have arrived.
    static let stuckGrace: Duration = .seconds(2)
    /// A program that is not ready after this long may have the wrong check, or need newer values.
    static let startupPatience: Duration = .seconds(10)
    /// A ready program becomes unready after this many failed checks in a row.
    static let failedCheckLimit: Int = 3

    var name: String
    var reloadSignal: Int32?
    var minimumUptime: Duration = .zero
    var checksReadiness: Bool = false
    /// Whether the registration follows the program's readiness.
    var registers: Bool = false
    var drain: Duration = .zero
    var readyTimeout: Duration = .zero
}
