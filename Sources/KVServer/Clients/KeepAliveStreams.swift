import EtcdWire
import HTTP2
import KVCore
import RaftCore
import Replica

/// Serves lease keep-alive streams. Each request gets one response, in the order in which the
/// replica produces them.
final class KeepAliveStreams: RequestHandler {
    private let replica: ReplicaLoop
    private let outbox: ClientOutbox
    @exclusivity(unchecked) private var streams = NumberedRing<KeepAliveStream>(firstNumber: 1)

    init(replica: ReplicaLoop, outbox: ClientOutbox) {
        self.replica = replica
        self.outbox = outbox
    }

    /// Registers a new stream and returns the number for its tag.
    func begin(
        _ method: RPCMethod, _ stream: StreamID, _ head: RequestHead,
        on connection: any ClientConnection
    ) -> UInt64 {
        let session: ClientSession = connection.session
        session.account.renewsLeases = true
        let number = streams.nextNumber
        return streams.append(
            KeepAliveStream(
                stream, of: session, timeoutMicroseconds: head.timeoutMicroseconds, outbox: outbox
            ) { [unowned self] in _ = streams.remove(number) })
    }

    /// Submits a lease renewal to the replica.
    func received(
        _ message: [UInt8], isLast: Bool, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession
    ) {
        guard let renewals = streams[tag.number] else { return }
        renewals.pendingCount += 1
        session.recordRenewal(message)
        replica.call(
            .leaseKeepAlive, message, by: renewals.principal, account: session.account,
            timeoutMicroseconds: renewals.timeoutMicroseconds, for: renewals)
        if isLast { ended(stream, tag, of: session) }
    }

    /// Handles the client's half-close. The stream ends once all pending renewals have a response.
    func ended(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        guard let renewals = streams[tag.number] else { return }
        renewals.isHalfClosed = true
        renewals.finishIfComplete()
    }

    /// Removes a cancelled stream. Responses to its pending renewals are dropped.
    func cancel(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) -> Bool {
        streams.remove(tag.number)?.isFinished = true
        return false
    }
}

/// One lease keep-alive stream.
private final class KeepAliveStream: ReplicaCaller {
    private let stream: StreamID
    private let session: ClientSession
    /// The client's timeout for each renewal; nil if it set none.
    let timeoutMicroseconds: Microseconds?
    private let outbox: ClientOutbox
    private let forget: () -> Void
    var principal: Principal? { session.principal(on: stream) }
    /// The number of renewals that await a response.
    @exclusivity(unchecked) var pendingCount = 0
    @exclusivity(unchecked) var isHalfClosed = false
    @exclusivity(unchecked) var isFinished = false

    init(
        _ stream: StreamID, of session: ClientSession, timeoutMicroseconds: Microseconds?,
        outbox: ClientOutbox, forget: @escaping () -> Void
    ) {
        self.stream = stream
        self.session = session
        self.timeoutMicroseconds = timeoutMicroseconds
        self.outbox = outbox
        self.forget = forget
    }

    func didRespond(_ tag: UInt64, _ message: [UInt8], _ context: RequestContext) {
        guard !isFinished else { return }
        pendingCount -= 1
        session.traffic.sentBytes &+= UInt64(message.count)
        session.connection.sendMessage(stream, message)
        finishIfComplete()
        outbox.add(session)
    }

    /// Ends the stream at the first failed renewal, as etcd does.
    func didFail(_ tag: UInt64, _ failure: RequestFailure, _ context: RequestContext) {
        guard !isFinished else { return }
        session.reject(stream, failure)
        end()
    }

    func finishIfComplete() {
        guard isHalfClosed, pendingCount == 0 else { return }
        end()
        outbox.finish(stream, .ok, on: session.connection)
    }

    private func end() {
        isFinished = true
        forget()
        session.forget(stream)
    }
}
