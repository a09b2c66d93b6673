import EtcdWire
import KVCore
import MartletHTTP2
import MartletRaftCore
import MartletReplica

/// Handles one kind of unary request that the replica serves.
final class UnaryRequests: RequestHandler {
    private let kind: ClientRequest.Kind
    private let replica: ReplicaLoop
    private let ranges: RangeRequests
    private let requestObserver: RequestObserver

    init(
        _ kind: ClientRequest.Kind, replica: ReplicaLoop, ranges: RangeRequests,
        requestObserver: RequestObserver
    ) {
        self.kind = kind
        self.requestObserver = requestObserver
        self.replica = replica
        self.ranges = ranges
    }

    /// Returns the tag number for a new stream.
    func begin(
        _ method: RPCMethod, _ stream: StreamID, _ head: RequestHead,
        on connection: any ClientConnection
    ) -> UInt64 {
        UnaryStage.begun(timeoutMicroseconds: head.timeoutMicroseconds).number
    }

    /// Submits the request's message to the replica. Further messages on the stream are ignored.
    func received(
        _ message: [UInt8], isLast: Bool, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession
    ) {
        let principal = session.takePrincipal(on: stream)
        let note = session.takeReason(on: stream)
        guard case .begun(let timeout) = UnaryStage(tag.number) else { return }
        if case .member(let change) = kind, let invalid = change.invalidURL(in: message) {
            let detail = "\"\(invalid)\" is not of the form http://HOST:PORT or https://HOST:PORT"
            return session.reject(stream, RequestFailure(.invalidMemberURLs, detail: detail))
        }
        if tag.method == .rangeStream, let request = try? RangeRequest(decoding: message[...]) {
            do throws(EtcdError) {
                try RangeStream.check(request)
            } catch {
                return session.reject(stream, RequestFailure(error))
            }
        }
        let call = UnaryRequestTag(
            stream, tag.method, began: session.connection.lastReadNanoseconds)
        let request = replica.call(
            kind, message, by: principal, account: session.account, from: session.origin,
            note: note,
            timeoutMicroseconds: timeout, for: session, tag: call.bits)
        session.connection.setTag(
            stream, StreamTag(tag.method, UnaryStage.submitted(request).number).bits)
    }

    /// Handles the client's half-close. The request fails if its message has not arrived.
    func ended(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        guard case .begun = UnaryStage(tag.number) else { return }
        session.forget(stream)
        session.finish(stream, .withoutMessage)
    }

    /// Cancels a submitted request, and records its outcome together with its start time.
    func cancel(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) -> Bool {
        guard case .submitted(let request) = UnaryStage(tag.number) else { return false }
        if let (call, context) = replica.cancel(request) ?? ranges.cancel(request) {
            requestObserver.ended(
                UnaryRequestTag(bits: call), GRPCStatus(.canceled), of: session, context)
        }
        return true
    }

    /// Resumes a large response after the client has read nearly all buffered bytes.
    func drained(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        guard case .submitted(let request) = UnaryStage(tag.number) else { return }
        ranges.drained(request)
    }
}

extension MembershipChange.Kind {
    /// Returns the first malformed peer URL in the request, if any.
    fileprivate func invalidURL(in message: [UInt8]) -> String? {
        switch try? MembershipChange(self, decoding: message[...]) {
        case .add(let urls, _), .update(_, let urls):
            urls.first { (try? Endpoint($0, flag: "")) == nil }
        case .remove, .promote, nil: nil
        }
    }
}

/// Tracks the unary requests whose response is a large range that is being streamed.
final class RangeRequests {
    private let streams: RangeStreams
    private struct Call {
        let session: ClientSession
        let tag: UnaryRequestTag
        let context: RequestContext
        let committedRevision: Int64?
    }
    private var calls: [RequestID: Call] = [:]

    init(_ streams: RangeStreams) {
        self.streams = streams
        streams.measured = { [unowned self] in calls[$0]?.session.traffic.sentBytes &+= UInt64($1) }
        streams.buffered = { [unowned self] in calls[$0]?.session.account.measure() }
        streams.ended = { [unowned self] in ended($0, $1) }
    }

    var isIdle: Bool { streams.isIdle }

    func close() { streams.close() }

    func start(
        _ range: PendingRange, for session: ClientSession, _ call: UnaryRequestTag,
        _ context: RequestContext
    ) {
        calls[range.request] = Call(
            session: session, tag: call, context: context,
            committedRevision: range.range.committedRevision)
        // Reserve memory for the chunk that is being read. This also limits the number of open
        // ranges.
        session.account.reserve(RangeStreams.chunkBytes)
        streams.start(
            range.request, range.range, on: range.view, to: call.stream, of: session.connection,
            timeoutMicroseconds: range.timeoutMicroseconds, client: session.account.id,
            asStream: call.method == .rangeStream)
    }

    /// Cancels a range. Returns nil if the request has no open range.
    func cancel(_ request: RequestID) -> (tag: UInt64, past: RequestContext)? {
        guard let call = remove(request) else { return nil }
        streams.cancel(request)
        return (call.tag.bits, call.context)
    }

    func drained(_ request: RequestID) { streams.drained(request) }

    private func remove(_ request: RequestID) -> Call? {
        let call: Call? = calls.removeValue(forKey: request)
        call?.session.account.reserve(-RangeStreams.chunkBytes)
        return call
    }

    /// Ends the request after its range was sent in full or failed.
    private func ended(_ request: RequestID, _ failure: RequestFailure?) {
        guard let call = remove(request) else { return }
        if let failure, let revision = call.committedRevision {
            let error = EtcdError.undeliverable(committedAt: revision, cause: failure.error)
            call.session.fail(call.tag, RequestFailure(error), call.context)
        } else if let failure {
            call.session.fail(call.tag, failure, call.context)
        } else {
            call.session.finish(call.tag, call.context)
        }
        call.session.connection.flush()
        call.session.account.measure()
    }
}

extension RequestHead {
    /// The client's timeout; nil if it set none.
    var timeoutMicroseconds: Microseconds? {
        timeoutNanoseconds.map { Microseconds(max($0 / 1_000, 1)) }
    }
}
