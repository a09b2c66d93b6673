import EtcdWire
import KVCore
import MartletHTTP2
import MartletRaftCore
import MartletReplica

/// Serves lease keep-alive streams. Each request gets one response, in the order in which the
/// replica produces them.
///
/// Clients repeat a renewal that has no response yet, which multiplies the load just when a member
/// is slow. A backlogged member therefore lets the repetitions wait, and runs them as one.
final class KeepAliveStreams: RequestHandler {
    private static let manyStreams: Int = 512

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
                stream, of: session, timeoutMicroseconds: head.timeoutMicroseconds,
                replica: replica, outbox: outbox
            ) { [unowned self] in _ = streams.remove(number) })
    }

    /// Submits a lease renewal to the replica.
    func received(
        _ message: [UInt8], isLast: Bool, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession
    ) {
        guard let renewals = streams[tag.number] else { return }
        session.recordRenewal(message)
        replica.collectsRenewals = streams.count >= Self.manyStreams
        renewals.renew(message)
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
    /// The member's pending requests from which repetitions are merged, and from which a stream
    /// may have only `modestCount` pending.
    private static let backlogCount: Int = 8_192
    private static let overloadCount: Int = 131_072
    private static let modestCount: Int = 32
    /// Merged renewals are not charged to the memory budget, so their responses need a bound.
    private static let maxMergedCount: UInt64 = 1_024

    private let replica: ReplicaLoop
    /// For the messages that were submitted during a backlog: how often each has been repeated.
    private var repetitions: [[UInt8]: UInt64] = [:]
    private var mergedCount: UInt64 = 0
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
        replica: ReplicaLoop, outbox: ClientOutbox, forget: @escaping () -> Void
    ) {
        self.replica = replica
        self.stream = stream
        self.session = session
        self.timeoutMicroseconds = timeoutMicroseconds
        self.outbox = outbox
        self.forget = forget
    }

    func renew(_ message: [UInt8]) {
        let backlog: Int = replica.pendingRequestCount
        // A longer message has more than a lease ID, and `RequestContext` might truncate it.
        if backlog >= Self.backlogCount, message.count <= 16, mergedCount < Self.maxMergedCount {
            let earlier: UInt64? = repetitions[message]
            repetitions[message] = earlier.map { $0 + 1 } ?? 0
            if earlier != nil { return mergedCount += 1 }
        }
        guard backlog < Self.overloadCount || pendingCount < Self.modestCount else {
            let detail: String = "too many lease renewals are pending; use fewer or longer leases"
            session.reject(stream, RequestFailure(.tooManyRequests, detail: detail))
            return end()
        }
        submit(message, merging: 0)
    }

    private func submit(_ message: [UInt8], merging count: UInt64) {
        pendingCount += 1
        replica.call(
            .leaseKeepAlive, message, by: principal, account: session.account,
            timeoutMicroseconds: timeoutMicroseconds, for: self, tag: count)
    }

    /// - Parameter tag: The number of repetitions that the request stood for, if any.
    func didRespond(_ tag: UInt64, _ message: [UInt8], _ context: RequestContext) {
        guard !isFinished else { return }
        pendingCount -= 1
        mergedCount -= tag
        for _ in 0..<max(1, tag) {
            session.traffic.sentBytes &+= UInt64(message.count)
            session.connection.sendMessage(stream, message)
        }
        // They need a read round that begins after they arrived.
        if !repetitions.isEmpty, let count = repetitions.removeValue(forKey: context.request),
            count > 0
        {
            submit(context.request, merging: count)
        }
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
