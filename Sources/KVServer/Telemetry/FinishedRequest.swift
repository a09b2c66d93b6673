import EtcdWire

/// A finished request, as it appears in logs and traces.
struct FinishedRequest: Sendable {
    var method: RPCMethod
    var code: GRPCStatusCode
    /// The error message sent to the client; empty on success.
    var message = ""
    /// The cause and remedy, if the message does not include them.
    var detail = ""
    /// The client's address and port; nil if the connection has closed.
    var client: String?
    /// The authenticated user, if any.
    var user: String?
    /// The request message, which may be truncated.
    var request: [UInt8] = []
    /// The start and end, in nanoseconds of the system clock.
    var begin: UInt64
    var end: UInt64
    var steps: [RequestStep] = []
    /// The ID of the request's trace, if it was sampled.
    var traceID: TraceID?

    /// Whether the server is at fault. A waiter's deadline only means that another holds the lock.
    var isServerError: Bool {
        let isWaiter: Bool = method == .lock || method == .campaign
        return code.isServerError && !(isWaiter && code == .deadlineExceeded)
    }

    var milliseconds: Double { Self.milliseconds(end > begin ? end - begin : 0) }

    /// Converts nanoseconds to milliseconds, truncated to microsecond precision.
    static func milliseconds(_ nanoseconds: UInt64) -> Double {
        Double(nanoseconds / 1_000) / 1_000
    }
}
