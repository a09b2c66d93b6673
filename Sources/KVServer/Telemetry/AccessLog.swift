import EtcdWire
import Logging
import MartletServiceProcess
import Synchronization

/// Logs each slow or failed request. Lines are formatted and written on a separate thread, which
/// starts with the first one. `LineLogHandler` suppresses and counts repeated lines.
final class AccessLog {
    /// The maximum number of requests waiting to be logged. Further ones are only counted.
    private static let maxWaiting = 256

    private struct Backlog {
        var waiting = 0
        var droppedLines = 0
    }

    private let logger: Logger
    private let backlog = Shared()
    private lazy var thread = WorkThread(makeState: {})

    private final class Shared: Sendable { let state = Mutex(Backlog()) }

    init(logger: Logger) { self.logger = logger }

    func log(_ call: FinishedRequest) {
        guard logger.logLevel <= Self.level(of: call) else { return }
        let hasCapacity = backlog.state.withLock { backlog in
            guard backlog.waiting < Self.maxWaiting else {
                backlog.droppedLines += 1
                return false
            }
            backlog.waiting += 1
            return true
        }
        guard hasCapacity else { return }
        thread.submit { [logger, backlog] _ in
            Self.write(call, to: logger)
            let leftOut = backlog.state.withLock { backlog in
                backlog.waiting -= 1
                defer { if backlog.waiting == 0 { backlog.droppedLines = 0 } }
                return backlog.waiting == 0 ? backlog.droppedLines : 0
            }
            if leftOut > 0 {
                logger.warning(
                    "too many failed or slow requests; some were not logged",
                    metadata: ["count": .stringConvertible(leftOut)])
            }
        }
    }

    /// Returns the log level: warning for slow requests and server problems, info for client
    /// errors.
    private static func level(of call: FinishedRequest) -> Logger.Level {
        switch call.code {
        case .ok, .canceled, .resourceExhausted: .warning
        case let code: call.isServerError && code != .unimplemented ? .warning : .info
        }
    }

    private static func write(_ call: FinishedRequest, to logger: Logger) {
        var fields: Logger.Metadata = [
            "method": "\(call.method.path.dropFirst())", "code": "\(call.code.name)",
            "tookMs": .stringConvertible(call.milliseconds),
        ]
        fields["from"] = call.client.map { "\($0)" }
        fields["user"] = call.user.map { "\($0)" }
        let request = RequestSummary.text(of: call.method, call.request)
        if !request.isEmpty { fields["request"] = "\(request)" }
        if !call.detail.isEmpty { fields["detail"] = "\(call.detail)" }
        fields["trace"] = call.traceID.map { "\($0)" }
        fields["step"] = call.steps.longest.map { "\($0.rawValue)" }
        for step in call.steps {
            fields["\(step.kind.rawValue)Ms"] = .stringConvertible(
                FinishedRequest.milliseconds(step.nanoseconds))
        }
        logger.log(level: level(of: call), "\(text(call))", metadata: fields)
    }

    private static func text(_ call: FinishedRequest) -> String {
        switch call.code {
        case .ok: "slow request"
        case .canceled: "slow request cancelled by the client"
        default: "request failed: \(call.message)"
        }
    }
}
