import EtcdWire
import HTTP2
import KVCore
import Logging
import NIOCore
import RaftCore
import Replica

/// Observes client requests. It counts all of them, logs the slow and failed ones, and traces the
/// sampled ones.
///
/// Every request reported as started must be reported as ended exactly once, whatever its outcome.
final class CallJournal {
    let counts: CallCounts
    /// Splits a request's duration into its steps.
    private let steps: (Answer.Wait, _ begin: UInt64, _ end: UInt64) -> [CallStep]
    private let accessLog: AccessLog
    /// Nil if tracing is disabled.
    let tracer: Tracer?
    /// The slow request threshold, in ticks of `UnaryCallTag`.
    private let slowTicks: UInt64

    init(
        counts: CallCounts, slowCall: TimeAmount, tracer: Tracer?, logger: Logger,
        steps: @escaping (Answer.Wait, _ begin: UInt64, _ end: UInt64) -> [CallStep]
    ) {
        self.counts = counts
        self.steps = steps
        self.tracer = tracer
        accessLog = AccessLog(logger: logger)
        slowTicks = UInt64(slowCall.nanoseconds) / UnaryCallTag.tickNanoseconds
    }

    // MARK: - Unary requests submitted to the replica

    /// Records a successful request whose response is sent in this turn.
    func answered(_ call: UnaryCallTag, of session: ClientSession, _ past: CallPast) {
        let ticks = counts.answered(call)
        guard ticks >= slowTicks || !session.spans.isEmpty else { return }
        tell(call, GRPCStatus(.ok), "", of: session, past, isSlow: ticks >= slowTicks)
    }

    /// Records a request that failed, was cancelled, or had its response sent in chunks.
    func ended(
        _ call: UnaryCallTag, _ status: GRPCStatus, detail: String = "", of session: ClientSession,
        _ past: CallPast
    ) {
        let ticks = counts.ended(call, status.code)
        tell(call, status, detail, of: session, past, isSlow: ticks >= slowTicks)
    }

    private func tell(
        _ call: UnaryCallTag, _ status: GRPCStatus, _ detail: String, of session: ClientSession,
        _ past: CallPast, isSlow: Bool
    ) {
        let now = NIODeadline.now().uptimeNanoseconds
        let begin = now - min(call.ticks(until: now) * UnaryCallTag.tickNanoseconds, now)
        let ended = EndedCall(
            method: call.method, code: status.code, message: status.message, detail: detail,
            client: session.connection.remoteAddress?.text, user: past.principal?.provenName,
            request: past.request, begin: begin, end: now, steps: steps(past.wait, begin, now))
        tell(ended, call.stream, of: session, isSlow: isSlow)
    }

    private func tell(
        _ call: EndedCall, _ stream: StreamID, of session: ClientSession?, isSlow: Bool
    ) {
        var call = call
        if let span = session?.takeSpan(of: stream) {
            call.traceID = span.traceID
            tracer?.end(call, span)
        }
        // A cancellation is logged only if the request was slow.
        if isSlow || call.code != .ok && call.code != .canceled { accessLog.note(call) }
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
        guard status.code != .ok && status.code != .canceled || session?.spans.isEmpty == false
        else { return }
        let now = NIODeadline.now().uptimeNanoseconds
        let call = EndedCall(
            method: method, code: status.code, message: status.message, detail: detail,
            client: connection.remoteAddress?.text,
            user: session?.principal(on: stream)?.provenName, begin: now, end: now)
        tell(call, stream, of: session, isSlow: false)
    }
}

extension Principal {
    /// The user name for logs and traces; nil for an invalid token.
    fileprivate var provenName: String? {
        name.isEmpty ? nil : String(decoding: name, as: UTF8.self)
    }
}

extension RequestFailure {
    /// The status for logs and traces, which never show a value.
    var loggedStatus: GRPCStatus { GRPCStatus(error.code, redactedMessage ?? error.message) }
}
