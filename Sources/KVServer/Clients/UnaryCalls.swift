import EtcdWire
import HTTP2
import KVCore
import RaftCore
import Replica

/// gRPC calls with one message each way that the replica answers.
struct UnaryCalls {
    private let replica: ReplicaLoop
    private let ranges: RangeCalls
    private let journal: CallJournal

    init(replica: ReplicaLoop, ranges: RangeCalls, journal: CallJournal) {
        self.journal = journal
        self.replica = replica
        self.ranges = ranges
    }

    /// A stream begins; returns its tag's number.
    func begin(_ head: RequestHead) -> UInt64 {
        UnaryStage.begun(timeoutMicroseconds: head.timeoutMicroseconds).number
    }

    /// Hands the call's message to the replica. What a client sends behind it isn't looked at.
    func received(
        _ message: [UInt8], _ kind: ClientRequest.Kind, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession
    ) {
        let principal = session.takePrincipal(on: stream)
        let note = session.takeNote(on: stream)
        guard case .begun(let timeout) = UnaryStage(tag.number) else { return }
        guard !session.account.isOverdrawn else { return session.refuse(stream, .overdrawn) }
        if case .member(let change) = kind, let invalid = change.invalidURL(in: message) {
            let detail = "\"\(invalid)\" isn't of the form http://HOST:PORT or https://HOST:PORT"
            return session.refuse(stream, RequestFailure(.invalidMemberURLs, detail: detail))
        }
        let call = UnaryCallTag(
            stream, tag.method, began: session.connection.lastReadNanoseconds)
        let request = replica.call(
            kind, message, by: principal, account: session.account, from: session.origin,
            note: note,
            timeoutMicroseconds: timeout, for: session, tag: call.bits)
        session.connection.setTag(
            stream, StreamTag(tag.method, UnaryStage.called(request).number).bits)
    }

    /// The client has said all. A call is answered by its message; without one there is nothing to
    /// answer.
    func ended(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        guard case .begun = UnaryStage(tag.number) else { return }
        session.forget(stream)
        session.finish(stream, .withoutMessage)
    }

    /// Nobody waits for the answer any more.
    func cancel(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        let status = GRPCStatus(.canceled)
        guard case .called(let request) = UnaryStage(tag.number) else {
            return journal.ended(tag.method, status, stream, on: session.connection)
        }
        if let (call, past) = replica.cancel(request) ?? ranges.cancel(request) {
            journal.ended(UnaryCallTag(bits: call), status, of: session, past)
        }
    }

    /// The client has taken nearly all it was given of an answer.
    func drained(_ tag: StreamTag) {
        guard case .called(let request) = UnaryStage(tag.number) else { return }
        ranges.drained(request)
    }
}

extension MembershipChange.Kind {
    /// A peer URL in a request that nobody could connect to.
    fileprivate func invalidURL(in message: [UInt8]) -> String? {
        switch try? MembershipChange(self, decoding: message[...]) {
        case .add(let urls, _), .update(_, let urls):
            urls.first { (try? Endpoint($0, flag: "")) == nil }
        case .remove, .promote, nil: nil
        }
    }
}

/// Unary calls whose answer is a large range on its way.
final class RangeCalls {
    private let streams: RangeStreams
    private struct Call {
        let session: ClientSession
        let tag: UnaryCallTag
        let past: CallPast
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
        _ range: PendingRange, for session: ClientSession, _ call: UnaryCallTag, _ past: CallPast
    ) {
        calls[range.request] = Call(
            session: session, tag: call, past: past,
            committedRevision: range.range.committedRevision)
        // For the chunk that is being read. This is also what limits the number of open ranges.
        session.account.reserve(RangeStreams.chunkBytes)
        streams.start(
            range.request, range.range, on: range.view, to: call.stream, of: session.connection,
            timeoutMicroseconds: range.timeoutMicroseconds)
    }

    /// Gives a range up; nil if there is none.
    func cancel(_ request: RequestID) -> (tag: UInt64, past: CallPast)? {
        guard let call = remove(request) else { return nil }
        streams.cancel(request)
        return (call.tag.bits, call.past)
    }

    func drained(_ request: RequestID) { streams.drained(request) }

    private func remove(_ request: RequestID) -> Call? {
        let call: Call? = calls.removeValue(forKey: request)
        call?.session.account.reserve(-RangeStreams.chunkBytes)
        return call
    }

    /// A range is given out as a whole, or failed.
    private func ended(_ request: RequestID, _ failure: RequestFailure?) {
        guard let call = remove(request) else { return }
        if let failure, let revision = call.committedRevision {
            let error = EtcdError.undeliverable(committedAt: revision, cause: failure.error)
            call.session.fail(call.tag, RequestFailure(error), call.past)
        } else if let failure {
            call.session.fail(call.tag, failure, call.past)
        } else {
            call.session.finish(call.tag, call.past)
        }
        call.session.connection.flush()
        call.session.account.measure()
    }
}

extension RequestHead {
    /// How long the caller waits; nil if it didn't say.
    var timeoutMicroseconds: Microseconds? {
        timeoutNanoseconds.map { Microseconds(max($0 / 1_000, 1)) }
    }
}
