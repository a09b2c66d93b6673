import EtcdWire
import KVCore
import Logging
import MartletHTTP2
import MartletRaftCore
import MartletReplica
import NIOCore

/// Observes client requests. It counts all of them, logs the slow and failed ones, and traces the
/// sampled ones.
///
/// Every request reported as started must be reported as ended exactly once, whatever its outcome.
final class RequestObserver {
    let counts: RequestCounts
    /// Splits a request's duration into its steps.
    private let steps: (ClientResponse.Wait, _ begin: UInt64, _ end: UInt64) -> [RequestStep]
    private let accessLog: AccessLog
    /// Nil if tracing is disabled.
    let tracer: Tracer?
    /// The slow request threshold, in ticks of `UnaryRequestTag`.
    private let slowTicks: UInt64

    init(
        counts: RequestCounts, slowCall: TimeAmount, tracer: Tracer?, logger: Logger,
        steps: @escaping (ClientResponse.Wait, _ begin: UInt64, _ end: UInt64) -> [RequestStep]
    ) {
        self.counts = counts
        self.steps = steps
        self.tracer = tracer
        accessLog = AccessLog(logger: logger)
        slowTicks = UInt64(slowCall.nanoseconds) / UnaryRequestTag.tickNanoseconds
    }

    // MARK: - Unary requests submitted to the replica

    /// Records a successful request whose response is sent in this turn.
    func responded(_ call: UnaryRequestTag, of session: ClientSession, _ context: RequestContext) {
        let ticks = counts.responded(call)
        guard ticks >= slowTicks || !session.spans.isEmpty else { return }
        report(call, GRPCStatus(.ok), "", of: session, context, isSlow: ticks >= slowTicks)
    }

    /// Records a request that failed, was cancelled, or was answered in chunks or outside a turn.
    func ended(
        _ call: UnaryRequestTag, _ status: GRPCStatus, detail: String = "",
        of session: ClientSession,
        _ context: RequestContext
    ) {
        let ticks = counts.ended(call, status.code)
        report(call, status, detail, of: session, context, isSlow: ticks >= slowTicks)
    }

    private func report(
        _ call: UnaryRequestTag, _ status: GRPCStatus, _ detail: String, of session: ClientSession,
        _ context: RequestContext, isSlow: Bool
    ) {
        let now = NIODeadline.now().uptimeNanoseconds
        let begin = now - min(call.ticks(until: now) * UnaryRequestTag.tickNanoseconds, now)
        let ended = FinishedRequest(
            method: call.method, code: status.code, message: status.message, detail: detail,
            client: session.connection.remoteAddress?.text,
            user: context.principal?.authenticatedName,
            request: context.request, begin: begin, end: now, steps: steps(context.wait, begin, now)
        )
        report(ended, call.stream, of: session, isSlow: isSlow)
    }

    private func report(
        _ call: FinishedRequest, _ stream: StreamID, of session: ClientSession?, isSlow: Bool
    ) {
        var call = call
        if let span = session?.takeSpan(of: stream) {
            call.traceID = span.traceID
            tracer?.end(call, span)
        }
        // A cancellation is logged only if the request was slow.
        let hasFailed: Bool = call.code != .ok && call.code != .canceled
        if isSlow || hasFailed { accessLog.log(call) }
    }

    // MARK: - Other requests

    /// Records the start of a request. Streams are not traced, because most last as long as their
    /// client.
    func started(
        _ method: RPCMethod, _ stream: StreamID, _ head: RequestHead,
        on connection: any ClientConnection
    ) {
        counts.started(method)
        if let tracer, !method.isClientStreaming, !method.isServerStreaming,
            let session = connection.attachment as? ClientSession,
            let span = tracer.begin(parent: head.fields.first(name: "traceparent"))
        {
            session.spans[stream] = span
        }
    }

    /// Records the end of a stream, or of a request that never reached the replica.
    func ended(
        _ method: RPCMethod, _ status: GRPCStatus, detail: String = "", _ stream: StreamID,
        on connection: any ClientConnection
    ) {
        counts.ended(method, status.code)
        let session = connection.attachment as? ClientSession
        let hasFailed: Bool = status.code != .ok && status.code != .canceled
        let isTraced: Bool = session?.spans.isEmpty == false
        guard hasFailed || isTraced else { return }
        let now = NIODeadline.now().uptimeNanoseconds
        let call = FinishedRequest(
            method: method, code: status.code, message: status.message, detail: detail,
            client: connection.remoteAddress?.text,
            user: session?.principal(on: stream)?.authenticatedName, begin: now, end: now)
        report(call, stream, of: session, isSlow: false)
    }
}

extension Principal {
    /// The user name for logs and traces; nil for an invalid token.
    fileprivate var authenticatedName: String? {
        name.isEmpty ? nil : String(decoding: name, as: UTF8.self)
    }
}

extension RequestFailure {
    /// The status for logs and traces, which never show a value.
    var loggedStatus: GRPCStatus { GRPCStatus(error.code, redactedMessage ?? error.message) }
}
